//! Which column is the key, which are the value, and which is the expire time. Parquet, JSON and CSV share these rules.
//!
//! ```text
//! key      value   ttl_seconds          key      name    age
//! user:7   Ada     3600                 user:8   Grace   85
//! └─► SET user:7 Ada EX 3600            └─► HSET user:8 name Grace age 85
//! ```

use bytes::Bytes;
use clap::Args;
use serde::{Deserialize, Serialize};
use std::fmt;

/// How pandas names the column of an index that has no name.
const PANDAS_INDEX: &str = "__index_level_";

/// Which columns mean what. The debug form is part of the digest by which a repeated build knows its archive.
#[derive(Args, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Columns {
    /// Column with the keys. Default: "key".
    #[arg(long)]
    pub(crate) key_column: Option<String>,
    /// Text to put before each key, such as "user:".
    #[arg(long)]
    pub(crate) key_prefix: Option<String>,
    /// Column to load as a string. Default: "value", if there is no other column beside key and expire time; otherwise each row becomes a hash.
    #[arg(long, conflicts_with = "field_columns")]
    value_column: Option<String>,
    /// Columns to load as the fields of a hash, separated by commas. Default: all but key and expire time.
    #[arg(long, value_delimiter = ',')]
    field_columns: Vec<String>,
    /// Column with the time to live from the start of the load: a duration, or seconds. Default: "ttl_seconds", if it exists.
    #[arg(long, conflicts_with = "expires_at_column")]
    ttl_column: Option<String>,
    /// Column with the expire time: a timestamp, or seconds since 1970. Default: "expires_at", if it exists.
    #[arg(long)]
    expires_at_column: Option<String>,
    /// Column that is true or 1 in the rows whose key is to be deleted. Their other columns are ignored.
    #[arg(long)]
    pub(crate) delete_column: Option<String>,
    /// Whether to refuse a column named like `deleted` that no flag explains. In a merge, it would bring back the keys that it marks.
    #[arg(skip)]
    #[serde(skip)]
    pub(crate) expects_deletions: bool,
}

/// Without `--delete-column` it is that of releases which lack the flag, so that their archives are recognised.
impl fmt::Debug for Columns {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Columns { key_column, key_prefix, value_column, field_columns, ttl_column, expires_at_column, delete_column, .. } = self;
        let mut out = out.debug_struct("Columns");
        out.field("key_column", key_column).field("key_prefix", key_prefix).field("value_column", value_column);
        out.field("field_columns", field_columns).field("ttl_column", ttl_column).field("expires_at_column", expires_at_column);
        if let Some(name) = delete_column {
            out.field("delete_column", name);
        }
        out.finish()
    }
}

/// A column that has one value in a whole file, and is stored in the name of a folder: `country=NL`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Partition {
    /// The column's name.
    pub column: String,
    /// Its value; none for null.
    pub value: Option<String>,
}

/// What a column is used for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    Key,
    Value,
    Field,
    Ttl,
    ExpiresAt,
    Delete,
}

/// A column that is used. One column may have several roles.
#[derive(Clone, Debug)]
pub(crate) struct Used {
    pub(crate) role: Role,
    pub(crate) name: Bytes,
    /// Where it is among the names of all columns.
    pub(crate) position: usize,
}

/// How the name in a flag finds its column.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Matching {
    /// The same name, which must be there: Parquet has a schema.
    Exact,
    /// Else a name that differs only in case, spaces, `_` and `-`: people type the header of a CSV file.
    Loose,
    /// The same name, but a field or an expire time may be absent: Spark leaves nulls out of a JSON object.
    Sparse,
}

/// The names of all columns of a file or of a row.
#[derive(Clone, Copy)]
pub(crate) struct Names<'a> {
    pub(crate) all: &'a [&'a str],
    pub(crate) matching: Matching,
}

impl Names<'_> {
    fn find(&self, role: Role, name: &str) -> Option<Used> {
        let alike = || self.all.iter().position(|other| self.matching == Matching::Loose && is_alike(other, name));
        let position = self.all.iter().position(|other| *other == name).or_else(alike)?;
        Some(Used { role, name: Bytes::copy_from_slice(name.as_bytes()), position })
    }

    fn require(&self, role: Role, flag: &str, name: &str) -> Result<Option<Used>, String> {
        let may_be_absent = self.matching == Matching::Sparse && !matches!(role, Role::Key | Role::Value);
        match self.find(role, name) {
            None if !may_be_absent => Err(format!("there is no column {name:?}: choose one of {:.300} with {flag}", self.all.join(", "))),
            found => Ok(found),
        }
    }

    /// The positions of the columns that have no role yet, and may be fields.
    pub(crate) fn others(&self, used: &[Used]) -> Vec<usize> {
        let is_unnamed = |name: &str| name.starts_with(PANDAS_INDEX) || (name.is_empty() && self.matching == Matching::Loose);
        let is_free = |name: &str| !is_unnamed(name) && used.iter().all(|used| self.all[used.position] != name);
        (0..self.all.len()).filter(|position| is_free(self.all[*position])).collect()
    }
}

/// Whether two names differ only in case, spaces, `_` and `-`.
pub(crate) fn is_alike(one: &str, other: &str) -> bool {
    fn letters(name: &str) -> impl Iterator<Item = char> {
        name.chars().filter(|letter| !letter.is_whitespace() && !matches!(letter, '_' | '-')).flat_map(char::to_lowercase)
    }
    letters(one).eq(letters(other))
}

impl Columns {
    /// The name of the column with the keys.
    pub(crate) fn key(&self) -> &str {
        self.key_column.as_deref().unwrap_or("key")
    }

    /// Whether any flag is given.
    pub fn has_flags(&self) -> bool {
        *self != Columns { expects_deletions: self.expects_deletions, ..Columns::default() }
    }

    /// Whether a flag says which columns are the value.
    pub(crate) fn chooses_values(&self) -> bool {
        self.value_column.is_some() || !self.field_columns.is_empty()
    }

    /// Whether this column is the key, or a flag names it.
    pub(crate) fn names(&self, column: &str) -> bool {
        self.key() == column || self.value_column.as_deref() == Some(column) || self.nullable().any(|(_, name)| name == column)
    }

    /// The columns that flags name as fields, expire time and mark of a deletion, each with its flag.
    pub(crate) fn nullable(&self) -> impl Iterator<Item = (&'static str, &str)> {
        let fields = self.field_columns.iter().map(|name| ("--field-columns", name.as_str()));
        let others = [
            ("--ttl-column", &self.ttl_column),
            ("--expires-at-column", &self.expires_at_column),
            ("--delete-column", &self.delete_column),
        ];
        fields.chain(others.into_iter().filter_map(|(flag, name)| Some((flag, name.as_deref()?))))
    }

    /// All columns that are used.
    pub(crate) fn used(&self, names: Names<'_>) -> Result<Vec<Used>, String> {
        self.with_values(names, self.key_and_expiry(names)?)
    }

    /// The key, and then the expire time and the mark of a deletion.
    pub(crate) fn key_and_expiry(&self, names: Names<'_>) -> Result<Vec<Used>, String> {
        let mut used = Vec::from_iter(names.require(Role::Key, "--key-column", self.key())?);
        match (&self.ttl_column, &self.expires_at_column) {
            (Some(name), _) => used.extend(names.require(Role::Ttl, "--ttl-column", name)?),
            (_, Some(name)) => used.extend(names.require(Role::ExpiresAt, "--expires-at-column", name)?),
            _ => used.extend(names.find(Role::Ttl, "ttl_seconds").into_iter().chain(names.find(Role::ExpiresAt, "expires_at"))),
        }
        if let Some(name) = &self.delete_column {
            used.extend(names.require(Role::Delete, "--delete-column", name)?);
        }
        Ok(used)
    }

    /// Adds the columns of the value to those of key and expire time.
    pub(crate) fn with_values(&self, names: Names<'_>, mut used: Vec<Used>) -> Result<Vec<Used>, String> {
        if let Some(name) = &self.value_column {
            used.extend(names.require(Role::Value, "--value-column", name)?);
        }
        for name in &self.field_columns {
            used.extend(names.require(Role::Field, "--field-columns", name)?);
        }
        if self.chooses_values() {
            return Ok(used);
        }
        let others = names.others(&used);
        if self.expects_deletions && self.delete_column.is_none() {
            others.iter().try_for_each(|position| refuse_unnamed_deletions(names.all[*position]))?;
        }
        let value = names.find(Role::Value, "value").filter(|value| others.contains(&value.position));
        match (value, &others[..]) {
            // A list of keys to delete.
            (_, []) if used.iter().any(|used| used.role == Role::Delete) => {}
            (_, []) => return Err("there is no column with values: add one, or name it with --value-column".to_owned()),
            (Some(value), [_]) => used.push(value),
            (Some(value), [one, other])
                if names.matching != Matching::Exact && used.iter().all(|used| matches!(used.role, Role::Key | Role::Delete)) =>
            {
                refuse_misnamed_expiry(names.all[if *one == value.position { *other } else { *one }])?;
                used.extend(fields(names, &others));
            }
            _ => used.extend(fields(names, &others)),
        }
        Ok(used)
    }
}

fn fields(names: Names<'_>, positions: &[usize]) -> impl Iterator<Item = Used> {
    let name = move |position: usize| Bytes::copy_from_slice(names.all[position].as_bytes());
    positions.iter().map(move |position| Used { role: Role::Field, name: name(*position), position: *position })
}

fn refuse_unnamed_deletions(name: &str) -> Result<(), String> {
    if !["delete", "deleted", "is_deleted", "tombstone"].iter().any(|usual| is_alike(name, usual)) {
        return Ok(());
    }
    Err(format!("column {name:?} seems to mark deletions: name it with --delete-column, or load hashes with --field-columns"))
}

/// `key, value, ttl` hardly means a hash with the fields `value` and `ttl` that never expires.
fn refuse_misnamed_expiry(name: &str) -> Result<(), String> {
    let lower = name.to_lowercase();
    if !["ttl", "pttl", "expir"].iter().any(|begin| lower.starts_with(begin)) {
        return Ok(());
    }
    Err(format!(
        "column {name:?} looks like an expire time: name it with --ttl-column or --expires-at-column, or load hashes with --field-columns"
    ))
}
