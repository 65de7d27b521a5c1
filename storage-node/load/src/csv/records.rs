//! The records of a CSV file. `csv_core` splits them, and accepts any quoting; a quote that is left open would swallow rows, so it is refused here.

use super::{Quotes, Separator};
use crate::encoding::MARK;
use csv_core::{ReadFieldResult, Reader, ReaderBuilder};
use std::{io::BufRead, ops::Range};

/// Maximum size of a record, in bytes: it is in memory as a whole, as a request is on a node.
const RECORD_BYTES_MAX: usize = strata_kv::limits::REQUEST_BYTES_MAX;

/// Maximum number of fields in a record.
const FIELDS_MAX: usize = 1 << 16;

const QUOTE_REMEDY: &str =
    "correct the quotes, or give --quotes backslash for a file of Spark, or --quotes none if quotes are ordinary characters";

/// Reads one record after the other.
pub(super) struct Records<R> {
    input: R,
    parser: Reader,
    separator: Separator,
    quotes: Quotes,
    /// The current field as it is written.
    raw: Vec<u8>,
    /// The text of all fields, followed by room for more.
    text: Vec<u8>,
    /// Where each field is in the text, and whether it had quotes.
    fields: Vec<(Range<usize>, bool)>,
    lines: Lines,
    /// The line in which the current record begins.
    pub(super) line: u64,
}

/// Counts line ends of all three kinds.
struct Lines {
    next: u64,
    previous: u8,
}

impl Lines {
    fn pass(&mut self, bytes: &[u8]) {
        for byte in bytes.iter().copied() {
            self.next += u64::from(byte == b'\r' || (byte == b'\n' && self.previous != b'\r'));
            self.previous = byte;
        }
    }
}

impl<R: BufRead> Records<R> {
    /// Reads `input`, which begins with line number `line`.
    pub(super) fn new(input: R, separator: Separator, quotes: Quotes, line: u64) -> Records<R> {
        let mut parser = ReaderBuilder::new();
        parser.delimiter(separator.byte).quoting(quotes != Quotes::None).escape((quotes == Quotes::Backslash).then_some(b'\\'));
        let (raw, text, fields, lines) = (Vec::new(), Vec::new(), Vec::new(), Lines { next: line, previous: 0 });
        Records { input, parser: parser.build(), separator, quotes, raw, text, fields, lines, line }
    }

    /// The fields of the current record.
    pub(super) fn fields(&self) -> impl ExactSizeIterator<Item = &[u8]> {
        self.fields.iter().map(|(range, _)| &self.text[range.clone()])
    }

    /// A field of the current record, and whether it had quotes.
    pub(super) fn field(&self, position: usize) -> (&[u8], bool) {
        let (range, is_quoted) = &self.fields[position];
        (&self.text[range.clone()], *is_quoted)
    }

    /// Moves on to the next record, and says whether there is one.
    pub(super) fn read(&mut self) -> Result<bool, String> {
        self.fields.clear();
        while let Some(end @ (b'\r' | b'\n')) = self.peek()? {
            self.lines.pass(&[end]);
            self.input.consume(1);
        }
        self.line = self.lines.next;
        if self.peek()?.is_none() {
            return Ok(false);
        }
        while !self.read_field()? {
            if self.fields.len() == FIELDS_MAX {
                return Err(format!("the row has more than {FIELDS_MAX} fields: check the line ends of the file"));
            }
            if self.separator.has_space {
                self.skip_space()?;
            }
        }
        Ok(true)
    }

    fn peek(&mut self) -> Result<Option<u8>, String> {
        self.input.fill_buf().map(|input| input.first().copied()).map_err(|error| format!("cannot read: {error}"))
    }

    fn skip_space(&mut self) -> Result<(), String> {
        match self.peek()? {
            Some(b' ') => self.input.consume(1),
            Some(byte) if byte != self.separator.byte && !matches!(byte, b'\r' | b'\n' | b'"') => {
                let byte = self.separator.byte.escape_ascii();
                return Err(format!(
                    "no space follows a `{byte}` here, but one does in the header: give --separator '{byte}' if spaces are part of the values"
                ));
            }
            _ => {}
        }
        Ok(())
    }

    /// Reads a field, and says whether it ends its record.
    fn read_field(&mut self) -> Result<bool, String> {
        let begin = self.fields.last().map_or(0, |(range, _)| range.end);
        let mut end = begin;
        self.raw.clear();
        let (is_last, has_terminator) = loop {
            if end == self.text.len() {
                if end >= RECORD_BYTES_MAX {
                    return Err(format!("the row has {RECORD_BYTES_MAX} bytes or more, so a quote may be left open: {QUOTE_REMEDY}"));
                }
                self.text.resize((end * 2).max(256), 0);
            }
            let input = self.input.fill_buf().map_err(|error| format!("cannot read: {error}"))?;
            let (result, read, written) = self.parser.read_field(input, &mut self.text[end..]);
            self.raw.extend_from_slice(&input[..read]);
            self.input.consume(read);
            end += written;
            match result {
                ReadFieldResult::InputEmpty | ReadFieldResult::OutputFull => {}
                ReadFieldResult::Field { record_end } => break (record_end, read > 0),
                ReadFieldResult::End => break (true, false),
            }
        };
        self.lines.pass(&self.raw);
        let written = &self.raw[..self.raw.len() - usize::from(has_terminator)];
        let is_quoted = self.quotes != Quotes::None && written.starts_with(b"\"");
        if is_quoted && !ends_with_closing_quote(&written[1..], self.quotes) {
            return Err(format!("field {} begins with a quote that does not close at its end: {QUOTE_REMEDY}", self.fields.len() + 1));
        }
        // Files that were joined have a byte-order mark where each began. It hides a quote from the parser.
        self.fields.push(match self.text[begin..end].strip_prefix(MARK).filter(|_| self.fields.is_empty() && !is_quoted) {
            Some([b'"', inner @ .., b'"']) if self.quotes != Quotes::None && !inner.contains(&b'"') => {
                (end - 1 - inner.len()..end - 1, true)
            }
            Some([b'"', ..]) if self.quotes != Quotes::None => {
                return Err("a byte-order mark stands before a quote: name the files that were joined one by one".to_owned());
            }
            Some(rest) => (end - rest.len()..end, false),
            None => (begin..end, is_quoted),
        });
        Ok(is_last)
    }
}

/// Whether the first quote that is not escaped is the last byte.
fn ends_with_closing_quote(mut rest: &[u8], quotes: Quotes) -> bool {
    loop {
        rest = match rest {
            [b'"'] => return true,
            [b'"', b'"', rest @ ..] => rest,
            [b'\\', _, rest @ ..] if quotes == Quotes::Backslash => rest,
            [] | [b'"', ..] => return false,
            [_, rest @ ..] => rest,
        };
    }
}
