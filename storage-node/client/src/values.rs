//! Reads the values of many keys in bounded memory: small ones whole and many at once, the others one by one in pieces.

use crate::{
    Result,
    key::{Content, Key},
    limits::{DUMPED_BYTES_MAX, SCANNED_KEYS},
    plain::{self, Piece, Walk},
    server::Server,
    wire::{Reply, Request},
};
use std::ops::ControlFlow;
use strata_kv::format::rdb::Value;

/// Takes the pieces of a value, and says whether it wants more.
pub type TakePiece<'a> = dyn FnMut(Piece) -> Result<ControlFlow<()>> + 'a;

/// Reads from one server, and learns how many of its values fit into one pipeline.
pub struct Values {
    is_plain: bool,
    page_keys: usize,
}

impl Values {
    /// It reads by DUMP, unless the server has no faithful one or plain commands are wanted.
    pub fn new(server: &mut Server, is_plain_wanted: bool) -> Result<Values> {
        Ok(Values { is_plain: is_plain_wanted || !server.has_faithful_dump()?, page_keys: 1 })
    }

    /// Visits all keys in order, a page at a time. A key has no content if that must be read in [`pieces`].
    pub fn read(
        &mut self,
        server: &mut Server,
        mut keys: &[Key],
        mut visit: impl FnMut(&mut Server, &[Key], Vec<Option<Content>>) -> Result<()>,
    ) -> Result<()> {
        while !keys.is_empty() {
            let asked = &keys[..keys.len().min(self.page_keys)];
            let (contents, bytes) = if self.is_plain { by_plain_reads(server, asked)? } else { by_dump(server, asked)? };
            let fitting = DUMPED_BYTES_MAX / 2 * contents.len() as u64 / bytes.max(1);
            self.page_keys = (fitting as usize).clamp(1, SCANNED_KEYS.min(2 * self.page_keys));
            visit(server, keys.split_off(..contents.len()).expect("each content has a key"), contents)?;
        }
        Ok(())
    }
}

/// The contents of the first keys, at least of one, and their size in bytes.
fn by_dump(server: &mut Server, keys: &[Key]) -> Result<(Vec<Option<Content>>, u64)> {
    let requests: Vec<Request> = keys.iter().flat_map(|key| server.reads_of(key)).collect();
    let (each, mut contents, mut bytes) = (requests.len() / keys.len(), Vec::with_capacity(keys.len()), 0);
    for (key, replies) in keys.iter().zip(server.ask_each_within(&requests, each, DUMPED_BYTES_MAX)?.chunks(each)) {
        let Reply::Bytes(payload) = &replies[0] else {
            match &replies[0] {
                // It may fit at the head of the next page.
                Reply::Skipped if bytes > 0 => return Ok((contents, DUMPED_BYTES_MAX)),
                Reply::Null => contents.push(Some(Content::Absent)),
                _ => contents.push(None),
            }
            continue;
        };
        let content = server.content_of(key, replies)?;
        // A sparse bitmap is far larger than its DUMP.
        bytes += string_bytes(&content).max(payload.len() as u64);
        contents.push(Some(content).filter(|content| !matches!(content, Content::Unsupported(_))));
        if bytes > DUMPED_BYTES_MAX {
            break;
        }
    }
    Ok((contents, bytes))
}

fn by_plain_reads(server: &mut Server, keys: &[Key]) -> Result<(Vec<Option<Content>>, u64)> {
    let heads = plain::heads(server, keys)?;
    let (mut walk, mut contents, mut bytes) = (Walk::new(keys, &heads), vec![None; keys.len()], 0);
    let mut read = 0;
    while bytes < DUMPED_BYTES_MAX
        && let Some(pieces) = walk.next(server)?
    {
        for Piece { nth, content, is_last, .. } in pieces {
            walk.skip(nth);
            (read, bytes) = (read.max(nth + 1), bytes + string_bytes(&content));
            contents[nth] = is_last.then_some(content);
        }
    }
    contents.truncate(read);
    Ok((contents, bytes))
}

fn string_bytes(content: &Content) -> u64 {
    if let Content::Present(Value::String(string), _) = content { string.len() as u64 } else { 0 }
}

/// Why a list or a long string is not returned. Its pieces are taken by position, so they fit together only if nobody writes meanwhile.
pub const CHANGES: &str = "it changes while it is read; a scratch copy would stand still";

/// Reads one key by plain commands. If it ends before all its pieces were read, the last piece says that it is absent.
pub fn pieces(server: &mut Server, key: &Key, take: &mut TakePiece<'_>) -> Result<()> {
    let (keys, on) = (std::slice::from_ref(key), |name| Request::new(name).on(key.database));
    server.ask_all(&[on("UNWATCH"), key.request("WATCH")])?;
    let (breaks, heads) = (server.breaks, plain::heads(server, keys)?);
    let mut walk = Walk::new(keys, &heads);
    while let Some(pieces) = walk.next(server)? {
        for mut piece in pieces {
            if let (true, Content::Present(value, _)) = (piece.is_last, &piece.content) {
                let is_unchanged = matches!(server.send(&[on("MULTI"), key.request("EXISTS"), on("EXEC")])?[2], Reply::Array(_));
                // The scan of a collection that has expired just ends.
                if server.ask(key.request("EXISTS"))? == Reply::Integer(0) {
                    piece.content = Content::Absent;
                } else if matches!(value, Value::List(_) | Value::String(_)) && !(is_unchanged && server.breaks == breaks) {
                    piece.content = Content::Unsupported(CHANGES.to_owned());
                }
            }
            if take(piece)?.is_break() {
                return Ok(());
            }
        }
    }
    Ok(())
}
