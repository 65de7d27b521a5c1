//! Looks at the first bytes of a stream without taking them from it.

use std::io::{self, Chain, Cursor, Read};

/// A whole stream, whose first bytes are in memory.
pub(crate) type Peeked<R> = Chain<Cursor<Vec<u8>>, R>;

/// Reads `bytes` ahead, or all if there are fewer. One read would not do: a pipe may give a byte at a time.
pub(crate) fn peek<R: Read>(mut input: R, bytes: usize) -> io::Result<Peeked<R>> {
    let mut head = Vec::new();
    input.by_ref().take(bytes as u64).read_to_end(&mut head)?;
    Ok(Cursor::new(head).chain(input))
}

/// The bytes that were read ahead.
pub(crate) fn head<R>(input: &Peeked<R>) -> &[u8] {
    input.get_ref().0.get_ref()
}
