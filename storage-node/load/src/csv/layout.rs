//! Finds the separator and the first record of a CSV file.
//!
//! The header is the first line that has the key column, under whichever separator gives it one. Lines above it are skipped only if they cannot be rows.

use super::{CsvOptions, Separator, records::Records};
use crate::{
    columns::is_alike,
    row::{InputError, Place},
};

/// How much of a file is searched, in bytes.
pub(super) const HEAD_BYTES: usize = 1 << 20;

/// Maximum number of lines that are searched for the header, without empty ones.
const LINES_MAX: usize = 100;

/// Lines below the header that must not look like another one.
const RIVALS_MAX: usize = 3;

/// The separators that are tried. Hive's is the byte 1.
const SEPARATORS: &[u8] = b",;\t|\x01";

/// Where the table of a file begins.
#[derive(Clone, Copy)]
pub(super) struct Layout {
    pub(super) separator: Separator,
    /// The offset and the line of the header, or of the first row if there is no header.
    pub(super) offset: usize,
    pub(super) line: u64,
    /// Lines above it that were found to be a title.
    pub(super) title_lines: u64,
}

#[derive(Clone, Copy)]
struct Line<'a> {
    number: u64,
    offset: usize,
    text: &'a [u8],
}

struct Search<'a> {
    head: &'a [u8],
    options: &'a CsvOptions,
    key: &'a str,
    /// That of the flag, or of Excel's first line.
    separator: Option<Separator>,
}

/// The layout of a file that begins with `head`; none if it is empty.
pub(super) fn find(head: &[u8], options: &CsvOptions, key: &str) -> Result<Option<Layout>, InputError> {
    let mut lines = lines(head).peekable();
    let hint = lines.peek().and_then(|line| excel_separator(line.text));
    let skipped = usize::from(options.skip_lines.unwrap_or(0)).max(hint.is_some().into());
    let is_blank = |line: &Line<'_>| line.text.iter().all(|byte| b" \"".contains(byte) || SEPARATORS.contains(byte));
    let lines: Vec<Line<'_>> = lines.skip(skipped).filter(|line| !is_blank(line)).take(LINES_MAX).collect();
    let search = Search { head, options, key, separator: options.separator.or(hint) };
    match lines.first() {
        None if head.len() < HEAD_BYTES => Ok(None),
        None => Err(InputError { place: Place::Byte(0), message: format!("the first {HEAD_BYTES} bytes have no row: remove them") }),
        Some(first) if !options.column_names.is_empty() => search.without_header(*first).map(Some),
        Some(_) if options.skip_lines.is_some() => search.with_header(&lines[..1]).map(Some),
        Some(_) => search.with_header(&lines).map(Some),
    }
}

fn lines(head: &[u8]) -> impl Iterator<Item = Line<'_>> {
    let (mut number, mut next) = (0, 0);
    std::iter::from_fn(move || {
        let rest = head.get(next..).filter(|rest| !rest.is_empty())?;
        let length = rest.iter().position(|byte| matches!(byte, b'\r' | b'\n')).unwrap_or(rest.len());
        let line = Line { number: number + 1, offset: next, text: &rest[..length] };
        (number, next) = (number + 1, next + length + if rest[length..].starts_with(b"\r\n") { 2 } else { 1 });
        Some(line)
    })
}

/// The separator in a line such as `sep=;`. Excel pads that line with separators when it saves the file again.
fn excel_separator(line: &[u8]) -> Option<Separator> {
    let (word, [byte, rest @ ..]) = line.strip_prefix(b"\"").unwrap_or(line).split_at_checked(4)? else { return None };
    let is_hint = word.eq_ignore_ascii_case(b"sep=") && rest.iter().all(|other| other == byte || b"\" ".contains(other));
    (is_hint && byte.is_ascii() && *byte != b'"').then_some(Separator { byte: *byte, has_space: false })
}

impl Line<'_> {
    fn layout(self, separator: Separator, title_lines: usize) -> Layout {
        Layout { separator, offset: self.offset, line: self.number, title_lines: title_lines as u64 }
    }

    fn mistake(self, message: String) -> InputError {
        InputError { place: Place::Line(self.number), message }
    }
}

impl Search<'_> {
    /// The fields of the record that begins in a line; none if its quotes or spaces do not fit the separator.
    fn fields(&self, line: Line<'_>, separator: Separator) -> Option<Vec<String>> {
        let mut records = Records::new(&self.head[line.offset..], separator, self.options.quotes, line.number);
        records.read().ok()?;
        Some(records.fields().map(|field| String::from_utf8_lossy(field).into_owned()).collect())
    }

    /// The ways to split a line into several fields.
    fn splits(&self, line: Line<'_>) -> Vec<(Separator, Vec<String>)> {
        let unquoted = || line.text.split(|byte| *byte == b'"').step_by(2);
        let split = |byte: u8| {
            let may_have_space = self.options.separator.is_none() && self.options.column_names.is_empty() && !b"\t ".contains(&byte);
            let has_space = may_have_space && unquoted().any(|text| text.windows(2).any(|pair| pair == [byte, b' ']));
            let plain = self.separator.unwrap_or(Separator { byte, has_space: false });
            let mut separators = has_space.then_some(Separator { byte, has_space }).into_iter().chain([plain]);
            separators.find_map(|separator| Some((separator, self.fields(line, separator)?)))
        };
        let bytes = self.separator.map_or(SEPARATORS.to_vec(), |separator| vec![separator.byte]);
        // A quoted field may go on in the next line, and the first separator with it.
        let occurs = |byte: &u8| line.text.contains(byte) || line.text.starts_with(b"\"");
        bytes.into_iter().filter(occurs).filter_map(split).filter(|(_, fields)| fields.len() > 1).collect()
    }

    /// The ways to read a line as the header.
    fn headers(&self, line: Line<'_>) -> Vec<(Separator, Vec<String>)> {
        let mut splits = self.splits(line);
        splits.retain(|(_, fields)| filled(fields) > 1 && fields.iter().any(|name| is_alike(name, self.key)));
        splits
    }

    fn default_separator(&self) -> Separator {
        self.separator.unwrap_or(Separator { byte: b',', has_space: false })
    }

    fn without_header(&self, first: Line<'_>) -> Result<Layout, InputError> {
        let (splits, count) = (self.splits(first), self.options.column_names.len());
        let fitting: Vec<Separator> = splits.iter().filter(|(_, fields)| fields.len() == count).map(|(separator, _)| *separator).collect();
        match fitting[..] {
            [separator] => Ok(first.layout(separator, 0)),
            [one, other, ..] => Err(two_separators(first, one, other)),
            // The reader will say how many fields the row has.
            [] => Ok(first.layout(splits.first().filter(|_| count > 1).map_or(self.default_separator(), |(separator, _)| *separator), 0)),
        }
    }

    fn with_header(&self, lines: &[Line<'_>]) -> Result<Layout, InputError> {
        let Some((nth, headers)) = lines.iter().map(|line| self.headers(*line)).enumerate().find(|(_, headers)| !headers.is_empty()) else {
            return Ok(self.likeliest_header(lines));
        };
        let (line, (separator, names)) = (lines[nth], &headers[0]);
        if let Some((other, _)) = headers.get(1) {
            return Err(two_separators(line, *separator, *other));
        }
        if separator.has_space && self.options.separator.is_none() && names.iter().any(|name| name.trim() != name && name.trim() != "") {
            let remedy = format!("remove them, or give --separator '{}' if they are part of the values", separator.byte.escape_ascii());
            return Err(line.mistake(format!("the columns are aligned with spaces: {remedy}")));
        }
        let is_title = |above: &Line<'_>| {
            let has_closed_quotes = above.text.iter().filter(|byte| **byte == b'"').count().is_multiple_of(2);
            let fields = self.fields(*above, Separator { has_space: false, ..*separator });
            above.text.starts_with(b"#") || (has_closed_quotes && fields.is_none_or(|fields| filled(&fields) < filled(names)))
        };
        if let Some(above) = lines[..nth].iter().find(|above| !is_title(above)) {
            return Err(above.mistake(format!(
                "it looks like a row, but the column {:?} is only named in line {}: give --skip-lines {} if that is the header, or name the \
                 columns with --key-column or --column-names",
                self.key,
                line.number,
                line.number - 1
            )));
        }
        let is_rival = |below: &&Line<'_>| self.headers(**below).iter().any(|(_, other)| other != names);
        // A name in quotes may go on in the next lines.
        let header_lines = 1 + names.iter().map(|name| name.matches('\n').count()).sum::<usize>();
        if let Some(rival) = lines[nth..].iter().skip(header_lines).take(RIVALS_MAX).find(is_rival) {
            let (one, other) = (line.number, rival.number);
            let remedy = format!("give --skip-lines {} or --skip-lines {}", one - 1, other - 1);
            return Err(line.mistake(format!("line {one} or line {other} may be the header, since both name the key column: {remedy}")));
        }
        Ok(line.layout(*separator, nth))
    }

    /// Where no line names the key beside another column: the key is the only column, or is a partition, or the reader will refuse this header.
    fn likeliest_header(&self, lines: &[Line<'_>]) -> Layout {
        let widest = self.splits(lines[0]).into_iter().max_by_key(|(_, fields)| fields.len());
        lines[0].layout(widest.map_or(self.default_separator(), |(separator, _)| separator), 0)
    }
}

fn filled(fields: &[String]) -> usize {
    fields.iter().filter(|field| !field.trim().is_empty()).count()
}

fn two_separators(line: Line<'_>, one: Separator, other: Separator) -> InputError {
    let (one, other) = (one.byte.escape_ascii(), other.byte.escape_ascii());
    line.mistake(format!("the separator may be `{one}` or `{other}`: choose one with --separator"))
}
