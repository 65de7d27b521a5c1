//! Rows of CSV and TSV files. The header names the [columns](crate::columns).
//!
//! - Values are text, and are stored byte for byte: `007` keeps its zeros, and `NULL` is a word.
//! - An empty field is null, but `""` is an empty string, unless the writer quotes even the header. A string's value is never null.
//! - A row with more or fewer fields than the header is an error.

mod layout;
mod records;

use crate::{
    columns::{Matching, Names, Role, Used, is_alike},
    doubts::{Doubts, is_rounded_integer},
    encoding::Encoding,
    peek::{Peeked, head, peek},
    row::{InputError, Place, Row, shown},
    table::{Cell, Table},
};
use bytes::Bytes;
use clap::{Args, ValueEnum};
use records::Records;
use serde::{Deserialize, Serialize};
use std::{collections::BTreeSet, io::BufRead, str::FromStr};

/// The flags for what a file does not say itself.
#[derive(Args, Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[command(next_help_heading = "CSV")]
pub struct CsvOptions {
    /// Character between fields, or "tab"; ", " drops the space after each comma. Default: the one of , ; | and tab that the header has.
    #[arg(long)]
    separator: Option<Separator>,
    /// How a quote is written inside quotes.
    #[arg(long, value_enum, default_value_t)]
    quotes: Quotes,
    /// Names of the columns of files without a header, separated by commas.
    #[arg(long, value_delimiter = ',')]
    column_names: Vec<String>,
    /// Number of lines above the header. Default: the header is the first line that names the key column.
    #[arg(long, value_name = "N")]
    skip_lines: Option<u16>,
    /// Encoding of CSV and JSON files without a byte-order mark, such as windows-1252; "bytes" stores any bytes of a CSV file. Default: UTF-8.
    #[arg(long)]
    pub encoding: Option<Encoding>,
}

/// What stands between two fields.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Separator {
    byte: u8,
    /// Whether one space follows it, which is not part of the next field.
    has_space: bool,
}

impl FromStr for Separator {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Separator, Self::Err> {
        match text.as_bytes() {
            b"tab" | b"\\t" => Ok(Separator { byte: b'\t', has_space: false }),
            [byte] | [byte, b' '] if !b"\"\r\n".contains(byte) => Ok(Separator { byte: *byte, has_space: text.len() == 2 }),
            _ => Err("write one ASCII character other than a quote, or `tab`"),
        }
    }
}

/// How fields are quoted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
enum Quotes {
    /// As "", like RFC 4180 and spreadsheets.
    #[default]
    Double,
    /// As \", like Spark.
    Backslash,
    /// Quotes are ordinary characters.
    None,
}

/// What a file had beside its rows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LeftOut {
    /// Lines above the header.
    pub title_lines: u64,
    /// Rows that are the header again, as after `cat`.
    pub headers: u64,
    /// Whether the first column has no name, as the index of pandas or R.
    pub has_index: bool,
}

/// The rows of a file in UTF-8. Do not read on after an error.
pub struct Rows<'a, R> {
    records: Records<Peeked<R>>,
    table: Table<'a>,
    /// The names of the file's own columns, without empty ones at the end.
    names: Vec<String>,
    /// The cells that follow those of each record.
    partitions: Vec<Cell>,
    used: Vec<Used>,
    /// Whether `""` is how this file writes null.
    quotes_all: bool,
    takes_any_bytes: bool,
    /// Whether `3.600` may be 3600: countries with a decimal comma use other separators.
    may_group_by_points: bool,
    quotes: Quotes,
    left_out: LeftOut,
    doubts: Doubts,
}

impl<'a, R: BufRead> Rows<'a, R> {
    /// Reads the header; none if the file is empty.
    pub fn open(input: R, table: Table<'a>, options: &CsvOptions) -> Result<Option<Rows<'a, R>>, InputError> {
        let unreadable = |error| InputError { place: Place::Line(1), message: format!("cannot read: {error}") };
        let mut input = peek(input, layout::HEAD_BYTES).map_err(unreadable)?;
        let Some(layout) = layout::find(head(&input), options, table.options.columns.key())? else { return Ok(None) };
        input.consume(layout.offset);
        let mut rows = Rows {
            records: Records::new(input, layout.separator, options.quotes, layout.line),
            table,
            names: options.column_names.clone(),
            partitions: Vec::new(),
            used: Vec::new(),
            quotes_all: false,
            takes_any_bytes: options.encoding == Some(Encoding::Bytes),
            may_group_by_points: layout.separator.byte != b',' && table.options.time_unit.is_none(),
            quotes: options.quotes,
            left_out: LeftOut { title_lines: layout.title_lines, ..LeftOut::default() },
            doubts: Doubts::default(),
        };
        let header = if rows.names.is_empty() { rows.read_header() } else { Ok(()) };
        let chosen = header.and_then(|()| rows.choose_columns(options));
        chosen.map_err(|message| InputError { place: Place::Line(layout.line), message })?;
        Ok(Some(rows))
    }

    /// What was passed over so far.
    pub fn left_out(&self) -> LeftOut {
        self.left_out
    }

    /// What was doubtful so far.
    pub fn doubts(&self) -> Doubts {
        self.doubts
    }

    fn read_header(&mut self) -> Result<(), String> {
        self.records.read()?;
        let names = self.records.fields().map(|name| str::from_utf8(name).map(|name| name.trim().to_owned()));
        let remedy = "save the file as UTF-8, or give its --encoding, such as windows-1252";
        self.names = names.collect::<Result<_, _>>().map_err(|_| format!("the header is not valid UTF-8: {remedy}"))?;
        self.quotes_all = (0..self.names.len()).all(|position| self.records.field(position).1 || self.names[position].is_empty());
        while self.names.pop_if(|name| name.is_empty()).is_some() {}
        Ok(())
    }

    fn choose_columns(&mut self, options: &CsvOptions) -> Result<(), String> {
        let mut all: Vec<&str> = self.names.iter().map(String::as_str).collect();
        let (partitioned, cells): (Vec<&str>, Vec<Cell>) = self.table.partitions_beside(&all).into_iter().unzip();
        all.extend(partitioned);
        let (columns, names) = (&self.table.options.columns, Names { all: &all, matching: Matching::Loose });
        let used = columns.key_and_expiry(names).map_err(|error| match options.column_names.is_empty() {
            true => {
                format!("{error}; if this line is not the header, give --skip-lines, --separator, or --column-names for a file without one")
            }
            false => error,
        })?;
        self.used = columns.with_values(names, used)?;
        let (used, mut seen): (BTreeSet<&str>, _) = (self.used.iter().map(|used| all[used.position]).collect(), BTreeSet::new());
        if let Some(name) = all.iter().find(|name| used.contains(*name) && !seen.insert(**name)) {
            return Err(format!("two columns are named {name:?}: rename one, or give --column-names with --skip-lines"));
        }
        for wanted in self.used.iter().map(|used| String::from_utf8_lossy(&used.name)).filter(|wanted| !all.contains(&&**wanted)) {
            if let [one, other, ..] = all.iter().filter(|name| is_alike(name, &wanted)).collect::<Vec<_>>()[..] {
                return Err(format!("{wanted:?} may be the column {one:?} or {other:?}: give its exact name with a flag"));
            }
        }
        // A field has the spelling of the header, not that of the flag.
        self.used.iter_mut().for_each(|used| used.name = Bytes::copy_from_slice(all[used.position].as_bytes()));
        self.left_out.has_index = !columns.chooses_values() && self.names.first().is_some_and(String::is_empty);
        self.partitions = cells;
        Ok(())
    }

    fn read(&mut self) -> Result<Option<Row>, String> {
        while self.records.read()? {
            if self.records.fields().all(|field| field.trim_ascii().is_empty()) {
                continue;
            }
            if self.is_header()? {
                self.left_out.headers += 1;
                continue;
            }
            self.check_width()?;
            let row = self.table.row(&self.used, |column| self.cell(column))?;
            row.check()?;
            self.note_doubts();
            return Ok(Some(row));
        }
        Ok(None)
    }

    /// An error if it has the names in another order or case: it may be a row, or a header that changes what the next rows mean.
    fn is_header(&self) -> Result<bool, String> {
        let fields = || self.records.fields().take(self.names.len()).map(<[u8]>::trim_ascii);
        if fields().eq(self.names.iter().map(String::as_bytes)) {
            return Ok(true);
        }
        if self.names.len() > 1 && self.names.iter().all(|name| fields().any(|field| field.eq_ignore_ascii_case(name.as_bytes()))) {
            return Err("it is a header with the columns in another order or spelling: name the files that were joined one by one; \
                        if it is a row, give other --column-names with --skip-lines"
                .to_owned());
        }
        Ok(false)
    }

    fn note_doubts(&mut self) {
        let key = self.used.first().filter(|key| key.position < self.names.len()).map(|key| self.records.field(key.position).0);
        self.doubts.rounded_keys += u64::from(key.is_some_and(is_rounded_integer));
        let is_escaped = |position: usize| match self.records.field(position) {
            (field, true) => field.windows(2).any(|pair| pair == br"\\"),
            (_, false) => false,
        };
        self.doubts.escaped_rows += u64::from(self.quotes == Quotes::Double && (0..self.names.len()).any(is_escaped));
    }

    fn check_width(&self) -> Result<(), String> {
        let (found, named) = (self.records.fields().len(), self.names.len());
        if found < named || self.records.fields().skip(named).any(|field| !field.trim_ascii().is_empty()) {
            return Err(format!(
                "the row has {found} fields, but {named} columns have a name: correct the row, and put quotes around values with a separator"
            ));
        }
        let is_lost = |(field, name): (&[u8], &String)| name.is_empty() && !field.is_empty();
        match self.records.fields().zip(&self.names).skip(1).position(is_lost) {
            Some(nth) if !self.table.options.columns.chooses_values() => {
                Err(format!("column {} has a value but no name: name it, or choose others with --value-column or --field-columns", nth + 2))
            }
            _ => Ok(()),
        }
    }

    fn cell(&self, column: &Used) -> Result<Cell, String> {
        if let Some(nth) = column.position.checked_sub(self.names.len()) {
            return Ok(self.partitions[nth].clone());
        }
        match (column.role, self.records.field(column.position)) {
            (Role::Key, ([], _)) => Err("is empty: filter such rows out".to_owned()),
            (Role::Field, ([], is_quoted)) if !is_quoted || self.quotes_all => Ok(Cell::Null),
            (Role::Ttl, (field @ [b'1'..=b'9', .., b'.', _, _, _], _)) if self.may_group_by_points && field.len() <= 7 => Err(format!(
                "is {}, whose point may separate thousands: remove it, or give --time-unit s for a decimal point",
                shown(field)
            )),
            (_, (field, _)) if !self.takes_any_bytes && str::from_utf8(field).is_err() => {
                Err("is not valid UTF-8: give the file's --encoding, such as windows-1252, or --encoding bytes to store it as it is"
                    .to_owned())
            }
            (_, (field, _)) => Ok(Cell::Text(Bytes::copy_from_slice(field))),
        }
    }
}

impl<R: BufRead> Iterator for Rows<'_, R> {
    type Item = Result<Row, InputError>;

    fn next(&mut self) -> Option<Self::Item> {
        self.read().map_err(|message| InputError { place: Place::Line(self.records.line), message }).transpose()
    }
}

#[cfg(test)]
mod tests;
