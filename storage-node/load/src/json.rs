//! Rows as JSON objects, usually one a line. The members of an object are its [columns](crate::columns).
//!
//! ```text
//! {"key": "user:7", "value": "Ada", "ttl_seconds": 3600}
//! {"key": "user:8", "name": "Grace", "age": 85}
//! {"key": "user:9", "hash": {"name": "Edsger"}, "expires_at": 1798761600}
//! {"key": "scores", "sorted_set": {"Ada": 12.5, "Grace": 11}}
//! {"key_base64": "AP8=", "value_base64": "gIE="}
//! ```
//!
//! JSON is text, so bytes that are no UTF-8 stand in base64 (RFC 4648, with padding): in `hash_base64` fields and values, in `sorted_set_base64` members.
//!
//! JSON has no schema, and Spark leaves nulls out. So a row with only `value` may be a string, or a hash whose other fields are null. An input that has
//! both explicit values and hashes of columns is therefore refused, unless a flag chooses the columns.

mod members;
mod objects;
mod value;

use crate::{
    columns::{Columns, Matching, Names, Role, Used},
    row::{InputError, Row},
    table::{Cell, Table, is_deleted},
};
use members::{Member, cell, members};
use objects::Objects;
use serde::{Deserialize, Serialize};
use std::{collections::BTreeSet, io::BufRead};

const EXACTLY_ONE: &str = "give exactly one of \"value\", \"hash\" and \"sorted_set\", or one with \"_base64\"";

/// What the rows of one input have shown so far. It stands in for a schema, and spans all files of a folder.
#[derive(Default, Serialize, Deserialize)]
pub struct Seen {
    has_rows: bool,
    /// Whether a row had `value`, `hash` or `sorted_set`, and no other column.
    has_explicit_value: bool,
    /// A column that made a row a hash.
    field: Option<String>,
    /// The columns that flags name and that some row had.
    named: BTreeSet<String>,
}

impl Seen {
    /// After the last row: refuses a flag that names a column which no row had.
    pub fn finish(&self, columns: &Columns) -> Result<(), String> {
        match columns.nullable().find(|(_, name)| self.has_rows && !self.named.contains(*name)) {
            Some((flag, name)) => Err(format!("no row has the column {name:?}: correct {flag}, leave it out, or write the column's nulls")),
            None => Ok(()),
        }
    }

    /// Adds what later files of the input have shown.
    pub fn add(&mut self, later: Seen) -> Result<(), String> {
        self.has_rows |= later.has_rows;
        self.named.extend(later.named);
        if later.has_explicit_value {
            self.add_shape(None)?;
        }
        later.field.map_or(Ok(()), |field| self.add_shape(Some(&field)))
    }

    fn add_names(&mut self, columns: &Columns, names: &[&str]) {
        self.has_rows = true;
        for (_, name) in columns.nullable() {
            if !self.named.contains(name) && names.contains(&name) {
                self.named.insert(name.to_owned());
            }
        }
    }

    /// Notes a row that is a hash because of `field`, or that has an explicit value.
    fn add_shape(&mut self, field: Option<&str>) -> Result<(), String> {
        self.has_explicit_value |= field.is_none();
        if self.field.is_none() {
            self.field = field.map(str::to_owned);
        }
        match &self.field {
            Some(field) if self.has_explicit_value => Err(format!(
                "unknown field `{field:.100}`: some rows have it, and others only \"value\", \"hash\" or \"sorted_set\": correct the rows, or \
                 choose the columns with --value-column or --field-columns"
            )),
            _ => Ok(()),
        }
    }
}

/// The rows of a file in UTF-8. Do not read on after an error.
pub struct Rows<'a, R> {
    objects: Objects<R>,
    table: Table<'a>,
    seen: &'a mut Seen,
}

impl<'a, R: BufRead> Rows<'a, R> {
    /// Reads from `input`.
    pub fn new(input: R, table: Table<'a>, seen: &'a mut Seen) -> Rows<'a, R> {
        Rows { objects: Objects::new(input), table, seen }
    }

    fn read(&mut self) -> Result<Option<Row>, String> {
        let Some(object) = self.objects.read()? else { return Ok(None) };
        let object = str::from_utf8(object).map_err(|_| "it is not valid UTF-8: save the file as UTF-8, or give its --encoding")?;
        let row = row(members(object)?, self.table, self.seen)?;
        row.check()?;
        Ok(Some(row))
    }
}

impl<R: BufRead> Iterator for Rows<'_, R> {
    type Item = Result<Row, InputError>;

    fn next(&mut self) -> Option<Self::Item> {
        self.read().map_err(|message| InputError { place: self.objects.place(), message }).transpose()
    }
}

fn row(mut members: Vec<Member<'_>>, table: Table<'_>, seen: &mut Seen) -> Result<Row, String> {
    let columns = &table.options.columns;
    refuse_misshapen(&members)?;
    let is_key_binary = columns.key_column.is_none() && take_binary_key(&mut members)?;
    let whole = if columns.chooses_values() { None } else { take_whole_value(&mut members, columns)? };

    let mut all: Vec<&str> = members.iter().map(|(name, _)| &**name).collect();
    let mut partitions = table.partitions_beside(&all);
    let is_no_field =
        |name: &&str| ["key", "value", "ttl_seconds", "expires_at"].contains(name) || columns.delete_column.as_deref() == Some(name);
    let has_only_value = all.contains(&"value") && all.iter().all(is_no_field);
    if whole.is_some() || has_only_value {
        partitions.retain(|(name, _)| columns.names(name));
    }
    all.extend(partitions.iter().map(|(name, _)| name));
    seen.add_names(columns, &all);
    let names = Names { all: &all, matching: Matching::Sparse };
    let mut used = columns.key_and_expiry(names)?;
    let cell_of = |column: &Used| match members.get(column.position).map(|(_, value)| cell(value)).transpose()? {
        Some(Cell::Text(text)) if is_key_binary && column.role == Role::Key => value::binary("in key_base64", &text).map(Cell::Text),
        Some(cell) => Ok(cell),
        None => Ok(partitions[column.position - members.len()].1.clone()),
    };
    // A deletion has no value, and so no shape.
    if is_deleted(&used, cell_of)? {
        return table.row(&used, cell_of);
    }
    if columns.chooses_values() {
        used = columns.with_values(names, used)?;
    } else {
        used = with_default_values(columns, names, members.len(), used, whole.is_some(), seen)?;
    }
    let row = table.row(&used, cell_of)?;
    Ok(match whole {
        Some(member) => Row { value: value::whole(&member)?, ..row },
        None => row,
    })
}

/// Adds the columns of the value where no flag names them. The first `stored` names are members; partitions do not change an explicit value.
fn with_default_values(
    columns: &Columns,
    names: Names<'_>,
    stored: usize,
    used: Vec<Used>,
    has_whole_value: bool,
    seen: &mut Seen,
) -> Result<Vec<Used>, String> {
    let members = Names { all: &names.all[..stored], ..names };
    let others: Vec<&str> = names.others(&used).into_iter().filter_map(|position| members.all.get(position).copied()).collect();
    let field = others.iter().copied().find(|name| *name != "value");
    match (has_whole_value, field, others.is_empty()) {
        (true, Some(field), _) => Err(format!("unknown field `{field:.100}` beside a whole value: remove it, or move it into the hash")),
        (true, None, false) => Err(EXACTLY_ONE.to_owned()),
        (true, None, true) => seen.add_shape(None).map(|()| used),
        (false, None, true) if names.others(&used).is_empty() => Err(format!("{EXACTLY_ONE}, or other columns for a hash")),
        (false, None, false) => {
            seen.add_shape(None)?;
            let position = members.all.iter().position(|name| *name == "value").expect("it is the only other member");
            Ok([used, vec![Used { role: Role::Value, name: "value".into(), position }]].concat())
        }
        (false, ..) => {
            let first = names.others(&used).first().map(|position| names.all[*position]);
            seen.add_shape(field.or(first))?;
            columns.with_values(names, used)
        }
    }
}

/// Refuses a name that comes twice, and a whole table in one object.
fn refuse_misshapen(members: &[Member<'_>]) -> Result<(), String> {
    if !members.is_empty() && members.iter().all(|(_, value)| value.starts_with(['{', '['])) {
        return Err("the object holds a whole table: write one object for each row, as with to_json(orient=\"records\", lines=True)".into());
    }
    let mut names: Vec<&str> = members.iter().map(|(name, _)| &**name).collect();
    names.sort_unstable();
    match names.windows(2).find(|pair| pair[0] == pair[1]) {
        Some(pair) => Err(format!("duplicate field `{:.100}`: remove one", pair[0])),
        None => Ok(()),
    }
}

/// Renames `key_base64` to `key`, and says whether it was there.
fn take_binary_key(members: &mut Vec<Member<'_>>) -> Result<bool, String> {
    members.retain(|(name, value)| name != "key_base64" || *value != "null");
    if members.iter().all(|(name, _)| name != "key_base64") {
        return Ok(false);
    }
    members.retain(|(name, value)| name != "key" || *value != "null");
    if members.iter().any(|(name, _)| name == "key") {
        return Err("give the key as \"key\", or as \"key_base64\" if it is no text".to_owned());
    }
    members.iter_mut().filter(|(name, _)| name == "key_base64").for_each(|(name, _)| *name = "key".into());
    Ok(true)
}

/// Removes the members that hold a whole value, and returns the one that is not null.
fn take_whole_value<'a>(members: &mut Vec<Member<'a>>, columns: &Columns) -> Result<Option<Member<'a>>, String> {
    let taken = members.extract_if(.., |member| value::is_whole(member) && member.0 != columns.key());
    let mut whole: Vec<Member<'a>> = taken.filter(|(_, value)| *value != "null").collect();
    if !whole.is_empty() {
        members.retain(|(name, value)| name != "value" || *value != "null");
    }
    if whole.len() > 1 { Err(EXACTLY_ONE.to_owned()) } else { Ok(whole.pop()) }
}

#[cfg(test)]
mod tests;
