//! Cuts a stream into its JSON objects: one a line, indented, or in an array. Only strings and braces are looked at; `serde_json` checks the rest.

use crate::{encoding::MARK, row::Place};
use std::io::BufRead;

/// Maximum size of an object, in bytes: it is in memory as a whole, as a request is on a node, and needs room for escapes.
const OBJECT_BYTES_MAX: usize = 2 * strata_kv::limits::REQUEST_BYTES_MAX;

/// The objects of a stream.
pub(super) struct Objects<R> {
    input: R,
    scanner: Scanner,
}

#[derive(Default)]
struct Scanner {
    /// The current object, as far as it was read.
    object: Vec<u8>,
    /// Braces that are open.
    depth: usize,
    is_in_string: bool,
    is_escaped: bool,
    is_in_array: bool,
    /// Objects that were begun.
    count: u64,
    /// Line ends so far, and those before the current object.
    lines: u64,
    lines_before: u64,
}

impl<R: BufRead> Objects<R> {
    pub(super) fn new(input: R) -> Objects<R> {
        Objects { input, scanner: Scanner::default() }
    }

    /// Where the current object begins. An array is often one line.
    pub(super) fn place(&self) -> Place {
        if self.scanner.is_in_array { Place::Row(self.scanner.count.max(1)) } else { Place::Line(self.scanner.lines_before + 1) }
    }

    /// The next object; none at the end.
    pub(super) fn read(&mut self) -> Result<Option<&[u8]>, String> {
        self.scanner.object.clear();
        loop {
            let input = self.input.fill_buf().map_err(|error| format!("cannot read: {error}"))?;
            if input.is_empty() {
                let is_whole = self.scanner.depth == 0 && !self.scanner.is_in_array;
                return if is_whole { Ok(None) } else { Err("the file ends inside an object or an array: copy it again".to_owned()) };
            }
            let (length, end) = (input.len(), self.scanner.scan(input)?);
            self.input.consume(end.unwrap_or(length));
            if self.scanner.object.len() > OBJECT_BYTES_MAX {
                return Err(format!("the object has more than {OBJECT_BYTES_MAX} bytes: write one object for each row"));
            }
            if end.is_some() {
                return Ok(Some(&self.scanner.object));
            }
        }
    }
}

impl Scanner {
    /// Takes bytes up to the end of an object, and says how many that were; none if it took all and found no end.
    fn scan(&mut self, input: &[u8]) -> Result<Option<usize>, String> {
        let mut at = 0;
        while let Some(byte) = input.get(at).copied() {
            if self.is_in_string {
                at += self.take_string(&input[at..])?;
                continue;
            }
            at += 1;
            self.lines += u64::from(byte == b'\n');
            if self.depth == 0 {
                self.take_between(byte)?;
            } else if self.take_inside(byte)? {
                return Ok(Some(at));
            }
        }
        Ok(None)
    }

    fn take_between(&mut self, byte: u8) -> Result<(), String> {
        self.lines_before = self.lines;
        match byte {
            b'{' => {
                self.object.push(byte);
                (self.depth, self.count) = (1, self.count + 1);
            }
            b'[' if !self.is_in_array => self.is_in_array = true,
            b']' if self.is_in_array => self.is_in_array = false,
            // `cat` leaves the byte-order marks of later files here.
            _ if byte == b',' || byte.is_ascii_whitespace() || MARK.contains(&byte) => {}
            _ => return Err(format!("expected a JSON object, and found `{}`: write one object for each row", byte.escape_ascii())),
        }
        Ok(())
    }

    /// Whether the byte ends the object.
    fn take_inside(&mut self, byte: u8) -> Result<bool, String> {
        match byte {
            b'"' => self.is_in_string = true,
            b'{' if !matches!(self.object.trim_ascii_end().last(), Some(b':' | b',' | b'[')) => {
                return Err("the object is not closed before the next one begins: complete it".to_owned());
            }
            b'{' => self.depth += 1,
            b'}' => self.depth -= 1,
            _ => {}
        }
        self.object.push(byte);
        // It is no JSON, but Python and DuckDB write it for a missing number.
        if byte == b'N' && self.object.ends_with(b"NaN") {
            self.object.truncate(self.object.len() - 3);
            self.object.extend(b"null");
        }
        Ok(self.depth == 0)
    }

    /// Takes bytes of a string up to its next quote or backslash, and says how many that were.
    fn take_string(&mut self, input: &[u8]) -> Result<usize, String> {
        let was_escaped = std::mem::take(&mut self.is_escaped);
        let special = if was_escaped { Some(0) } else { input.iter().position(|byte| matches!(byte, b'"' | b'\\' | b'\n')) };
        match special.map(|at| input[at]) {
            Some(b'\n') => return Err("a string is not closed in its line: complete it, and write a line end in it as \\n".to_owned()),
            Some(b'"') if !was_escaped => self.is_in_string = false,
            Some(b'\\') if !was_escaped => self.is_escaped = true,
            _ => {}
        }
        let length = special.map_or(input.len(), |at| at + 1);
        self.object.extend_from_slice(&input[..length]);
        Ok(length)
    }
}
