//! A number for each row of the command table, those of subcommands included: what is counted or allowed by command is an array.
//!
//! Numbers hold within one process only.

use crate::command::{Spec, TABLE};
use std::sync::LazyLock;

/// By their address, which a search compares faster than names: it is done for every command.
static ROWS: LazyLock<Vec<&'static Spec>> = LazyLock::new(|| {
    let mut rows: Vec<&'static Spec> = TABLE.iter().flat_map(|spec| std::iter::once(spec).chain(spec.subcommands)).copied().collect();
    rows.sort_unstable_by_key(|spec| address(spec));
    rows
});

fn address(spec: &Spec) -> usize {
    std::ptr::from_ref(spec).addr()
}

/// All rows; a row's number is its place.
pub(crate) fn rows() -> &'static [&'static Spec] {
    &ROWS
}

/// The number of a row. The rows that only nodes send each other have none.
pub(crate) fn number_of(spec: &Spec) -> Option<usize> {
    ROWS.binary_search_by_key(&address(spec), |row| address(row)).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_row_has_its_number() {
        for (number, row) in rows().iter().enumerate() {
            assert_eq!(number_of(row), Some(number), "{}", row.name);
        }
    }
}
