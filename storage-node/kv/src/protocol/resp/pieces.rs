//! Encodes a large reply piece by piece, so that it is never in memory twice.

use super::{Protocol, Reply, put_number};
use bytes::BytesMut;
use std::slice;

/// Where [`Pieces::fill`] has stopped.
#[derive(Debug, PartialEq, Eq)]
pub enum Piece<'a> {
    /// The buffer is full.
    Full,
    /// The buffer ends with the head of a long string. These bytes and a line end must be sent behind it.
    Bulk(&'a [u8]),
    /// The reply is complete.
    End,
}

#[derive(Debug)]
enum Rest<'a> {
    Items(slice::Iter<'a, Reply>),
    Pairs { pairs: slice::Iter<'a, (Reply, Reply)>, are_arrays: bool },
}

/// What is left to encode of a reply. The bytes are those of [`Reply::encode`].
#[derive(Debug)]
pub struct Pieces<'a> {
    protocol: Protocol,
    /// The innermost is last.
    open: Vec<Rest<'a>>,
    /// What comes before them: the whole reply, or the second half of a pair.
    next: Option<&'a Reply>,
}

impl<'a> Pieces<'a> {
    /// Begins a reply.
    pub fn new(reply: &'a Reply, protocol: Protocol) -> Pieces<'a> {
        Pieces { protocol, open: Vec::new(), next: Some(reply) }
    }

    /// Appends until `out` has `piece_bytes`. Strings of half that length are not copied.
    pub fn fill(&mut self, out: &mut BytesMut, piece_bytes: usize) -> Piece<'a> {
        let resp3 = self.protocol == Protocol::Resp3;
        while out.len() < piece_bytes {
            let Some(reply) = self.advance(out) else { return Piece::End };
            let (head, rest) = match reply {
                Reply::Bulk(bytes) if bytes.len() >= piece_bytes / 2 => {
                    put_number(out, b'$', bytes.len() as i64);
                    return Piece::Bulk(bytes);
                }
                Reply::Sequence(items) => (None, Rest::Items(items.iter())),
                Reply::Push(items) if resp3 => (Some((b'>', items.len())), Rest::Items(items.iter())),
                Reply::Set(items) if resp3 => (Some((b'~', items.len())), Rest::Items(items.iter())),
                Reply::Array(items) | Reply::Push(items) | Reply::Set(items) => (Some((b'*', items.len())), Rest::Items(items.iter())),
                Reply::Map(pairs) | Reply::Pairs(pairs) | Reply::Named(pairs) => {
                    let are_arrays = matches!((reply, resp3), (Reply::Pairs(_), true) | (Reply::Named(_), false));
                    let head = match (are_arrays, resp3) {
                        (true, _) => (b'*', pairs.len()),
                        (false, true) => (b'%', pairs.len()),
                        (false, false) => (b'*', 2 * pairs.len()),
                    };
                    (Some(head), Rest::Pairs { pairs: pairs.iter(), are_arrays })
                }
                _ => {
                    reply.encode(self.protocol, out);
                    continue;
                }
            };
            if let Some((mark, count)) = head {
                put_number(out, mark, count as i64);
            }
            self.open.extend(self.next.take().map(|second| Rest::Items(slice::from_ref(second).iter())));
            self.open.push(rest);
        }
        Piece::Full
    }

    fn advance(&mut self, out: &mut BytesMut) -> Option<&'a Reply> {
        let mut found = self.next.take();
        while found.is_none() {
            match self.open.last_mut()? {
                Rest::Items(items) => found = items.next(),
                Rest::Pairs { pairs, are_arrays } => {
                    (found, self.next) = pairs.next().map(|(first, second)| (first, second)).unzip();
                    if found.is_some() && *are_arrays {
                        put_number(out, b'*', 2);
                    }
                }
            }
            if found.is_none() {
                self.open.pop();
            }
        }
        found
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pieces_of_any_size_add_up_to_the_whole_encoding() {
        let mut items = vec![Reply::bulk("x".repeat(40)), Reply::Null, Reply::Double(1.5), Reply::Array(Vec::new())];
        for _ in 0..2 {
            let pairs: Vec<_> = items.iter().cloned().zip(items.iter().rev().cloned()).collect();
            let lists = [Reply::Array, Reply::Set, Reply::Push, Reply::Sequence].map(|kind| kind(items.clone()));
            items.extend(lists.into_iter().chain([Reply::Map, Reply::Pairs, Reply::Named].map(|kind| kind(pairs.clone()))));
        }
        let reply = Reply::Array(items);
        for (protocol, size) in [1, 30, 100].into_iter().flat_map(|size| [(Protocol::Resp2, size), (Protocol::Resp3, size)]) {
            let (mut whole, mut sent, mut pieces) = (BytesMut::new(), Vec::new(), Pieces::new(&reply, protocol));
            reply.encode(protocol, &mut whole);
            loop {
                let mut out = BytesMut::new();
                let piece = pieces.fill(&mut out, size);
                assert!(out.len() < 2 * size + 16);
                sent.extend_from_slice(&out);
                match piece {
                    Piece::Full => {}
                    Piece::Bulk(bytes) => sent.extend(bytes.iter().chain(b"\r\n")),
                    Piece::End => break,
                }
            }
            assert_eq!(sent, whole.to_vec());
        }
    }
}
