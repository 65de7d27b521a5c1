//! `KEYRANGE prefix [FROM key] [TO key] [DELIMITER text] [REV] [COUNT count]`: the keys of one hash tag in the order of their bytes.
//!
//! The reply is the key to go on from or nil, the keys, and the common prefixes. `FROM` is the first key in and `TO` the first key out, in the
//! direction of the walk. Keys of one tag lie side by side, so a page is one seek, and one more for each common prefix.

use super::{Keys, Run, Spec, Split};
use crate::{
    ErrorReply, Failure, Reply, View,
    format::record,
    limits,
    protocol::{number, slot::hash_tag},
};
use bytes::Bytes;
use std::ops::ControlFlow;

/// The row of KEYRANGE.
pub static SPEC: Spec = Spec {
    name: "keyrange",
    arity: -2,
    flags: &["readonly"],
    keys: Keys::ONE,
    run: Run::Keyed { evaluate, split: Split::Refuse },
    group: "generic",
    since: "7.2.0",
    summary: "Lists the keys of one hash tag in order. Only in Strata.",
    subcommands: &[],
};

const COUNT_DEFAULT: usize = 100;

#[derive(Default)]
struct Options<'a> {
    from: Option<&'a [u8]>,
    to: Option<&'a [u8]>,
    /// Empty for none.
    delimiter: &'a [u8],
    is_reversed: bool,
    count: usize,
}

impl Options<'_> {
    fn parse(words: &[Bytes]) -> Result<Options<'_>, ErrorReply> {
        const LONG_DELIMITER: ErrorReply = ErrorReply::fixed("ERR DELIMITER may have at most 64 bytes");
        const BAD_COUNT: ErrorReply = ErrorReply::fixed("ERR COUNT must be between 1 and 10000");
        let (mut options, mut words) = (Options { count: COUNT_DEFAULT, ..Options::default() }, words.iter());
        while let Some(word) = words.next() {
            let mut operand = || words.next().map(|operand| &operand[..]).ok_or(ErrorReply::SYNTAX);
            match word.to_ascii_lowercase().as_slice() {
                b"from" => options.from = Some(operand()?),
                b"to" => options.to = Some(operand()?),
                b"delimiter" => {
                    options.delimiter = Some(operand()?).filter(|text| text.len() <= limits::DELIMITER_BYTES_MAX).ok_or(LONG_DELIMITER)?
                }
                b"rev" => options.is_reversed = true,
                b"count" => {
                    let count = number::parse_integer(operand()?).and_then(|count| usize::try_from(count).ok());
                    options.count = count.filter(|count| (1..=limits::KEYRANGE_COUNT_MAX).contains(count)).ok_or(BAD_COUNT)?;
                }
                _ => return Err(ErrorReply::SYNTAX),
            }
        }
        Ok(options)
    }

    fn find_delimiter(&self, text: &[u8]) -> Option<usize> {
        (!self.delimiter.is_empty()).then(|| text.windows(self.delimiter.len()).position(|window| window == self.delimiter))?
    }

    /// The lowest key to visit, and the first one above all of them.
    fn bounds(&self, prefix: &[u8]) -> (Vec<u8>, Vec<u8>) {
        let (low, high, suffix) = if self.is_reversed { (self.to, self.from, &[0][..]) } else { (self.from, self.to, &[][..]) };
        let [low, high] = [low, high].map(|bound| bound.map(|bound| [bound, suffix].concat()).into_iter());
        (low.fold(prefix.to_vec(), Ord::max), high.fold(after_all_with(prefix), Ord::min))
    }
}

/// The first key above all that have this prefix. Its braces are bytes that can grow.
fn after_all_with(prefix: &[u8]) -> Vec<u8> {
    let last = prefix.iter().rposition(|byte| *byte < u8::MAX).expect("the prefix has a hash tag");
    [&prefix[..last], &[prefix[last] + 1]].concat()
}

#[derive(Default)]
struct Page {
    next: Option<Bytes>,
    keys: Vec<Reply>,
    prefixes: Vec<Reply>,
    bytes: usize,
    expired: usize,
    /// The keys that the user may not read: all of them, and those since the last one that it may.
    hidden: usize,
    hidden_in_row: usize,
    /// The common prefix whose other keys are to be skipped.
    skipped: Option<Bytes>,
}

impl Page {
    fn memory_bytes(&self) -> usize {
        self.bytes + (self.keys.len() + self.prefixes.len()) * size_of::<Reply>()
    }

    fn hide(&mut self) -> ControlFlow<()> {
        (self.hidden, self.hidden_in_row) = (self.hidden + 1, self.hidden_in_row + 1);
        if self.hidden_in_row > limits::KEYRANGE_HIDDEN_MAX { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    }

    /// Takes a key that the user may read. The delimiter counts behind its first `prefix_bytes`.
    fn visit(&mut self, key: Bytes, is_live: bool, prefix_bytes: usize, options: &Options<'_>) -> ControlFlow<()> {
        self.hidden_in_row = 0;
        let is_full = self.keys.len() + self.prefixes.len() >= options.count || self.bytes >= limits::KEYRANGE_BYTES_MAX;
        if is_full || self.expired + self.hidden >= limits::KEYRANGE_COUNT_MAX {
            self.next = Some(key);
            return ControlFlow::Break(());
        }
        self.bytes += key.len();
        match options.find_delimiter(&key[prefix_bytes..]) {
            _ if !is_live => self.expired += 1,
            None => self.keys.push(Reply::Bulk(key)),
            Some(at) => {
                let common = self.skipped.insert(key.slice(..prefix_bytes + at + options.delimiter.len()));
                self.prefixes.push(Reply::Bulk(common.clone()));
                return ControlFlow::Break(());
            }
        }
        ControlFlow::Continue(())
    }
}

fn evaluate(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    const NO_TAG: ErrorReply = ErrorReply::fixed("NOTAG only keys of one hash tag have an order: give a prefix such as {photos}/");
    const HIDDEN: ErrorReply = ErrorReply::fixed("NOPERM the range has over 100000 keys in a row that this user may not read: narrow it");
    let (prefix, options) = (&arguments[1], Options::parse(&arguments[2..])?);
    if hash_tag(prefix).len() == prefix.len() {
        return Err(NO_TAG.into());
    }
    let meta_key = view.keyspace().meta_key(prefix);
    let encode = |key: &[u8]| [&meta_key[..meta_key.len() - prefix.len()], key].concat();
    let may_read =
        |key: &Bytes| view.rights.as_ref().is_none_or(|rights| rights.check(SPEC.name, &[Bytes::new(), key.clone()], view.level()).is_ok());

    let ((mut low, mut high), mut page) = (options.bounds(prefix), Page::default());
    while low < high {
        view.scan_keys_between((&encode(&low), &encode(&high)), options.is_reversed, &mut |encoded, head| {
            if !view.may_keep(page.memory_bytes()) {
                return ControlFlow::Break(());
            }
            let key = Bytes::copy_from_slice(record::user_key(encoded).unwrap_or_default());
            if may_read(&key) { page.visit(key, head.is_some(), prefix.len(), &options) } else { page.hide() }
        })?;
        if !view.may_keep(page.memory_bytes()) {
            return Err(ErrorReply::REPLY_TOO_LARGE.into());
        }
        match page.skipped.take() {
            Some(common) if options.is_reversed => high = common.to_vec(),
            Some(common) => low = after_all_with(&common),
            None => break,
        }
    }
    if page.hidden_in_row > limits::KEYRANGE_HIDDEN_MAX {
        return Err(HIDDEN.into());
    }
    Ok(Reply::Array(vec![page.next.map_or(Reply::Null, Reply::Bulk), Reply::Array(page.keys), Reply::Array(page.prefixes)]))
}
