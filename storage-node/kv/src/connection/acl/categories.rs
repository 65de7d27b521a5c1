//! The ACL categories of each command, which follow from its flags and its group.
//!
//! Categories decide what stored rules allow, so they change only with the feature level: otherwise the nodes of two releases would disagree about a user.

use crate::command::{Spec, table::rows::rows};
use strata_base::FeatureLevel;

/// The categories of commands, in Redis's order.
pub const CATEGORIES: [&str; 21] = [
    "keyspace",
    "read",
    "write",
    "set",
    "sortedset",
    "list",
    "hash",
    "string",
    "bitmap",
    "hyperloglog",
    "geo",
    "stream",
    "pubsub",
    "admin",
    "fast",
    "slow",
    "blocking",
    "dangerous",
    "connection",
    "transaction",
    "scripting",
];

/// The commands that are in `@write` only below [`FeatureLevel::REDIS_CATEGORIES`]. Their rows have the flag `write` because a script may write.
const FORMERLY_WRITE: [&str; 3] = ["eval", "evalsha", "fcall"];

/// The categories of a command at a feature level, without the `@`.
pub(crate) fn of(spec: &Spec, level: FeatureLevel) -> impl Iterator<Item = &'static str> {
    CATEGORIES.into_iter().filter(move |category| is_in(spec, category, level))
}

/// The commands and subcommands of a category at a feature level; none if there is no such category.
pub(crate) fn members(category: &[u8], level: FeatureLevel) -> Option<Vec<&'static Spec>> {
    let category = CATEGORIES.iter().find(|known| category.eq_ignore_ascii_case(known.as_bytes()))?;
    let mut members: Vec<_> = rows().iter().copied().filter(|spec| is_in(spec, category, level)).collect();
    members.sort_unstable_by_key(|spec| spec.name);
    Some(members)
}

fn is_in(spec: &Spec, category: &str, level: FeatureLevel) -> bool {
    let (name, has) = (spec.name, |flag: &str| spec.flags.contains(&flag));
    // A container belongs to no group: its subcommands do.
    let group = if spec.subcommands.is_empty() { spec.group } else { "" };
    // SORT belongs to the types that it reads.
    let sorts = name.starts_with("sort");
    let is_for_administrators = has("admin") || ["lastsave", "role"].contains(&name);
    let is_about_connections = group == "connection" || name.starts_with("command") || ["readonly", "readwrite", "wait"].contains(&name);
    match category {
        "keyspace" if group == "server" => (has("write") || has("readonly")) && !name.contains('|'),
        "keyspace" => group == "generic" && !is_about_connections && !sorts,
        "read" => has("readonly") && group != "scripting",
        "write" if FORMERLY_WRITE.contains(&name) => level < FeatureLevel::REDIS_CATEGORIES,
        "write" | "pubsub" | "fast" | "blocking" => has(category),
        "slow" => !has("fast"),
        "set" | "list" => group == category || sorts,
        "sortedset" => group == "sorted-set" || sorts,
        "admin" => is_for_administrators,
        "dangerous" => is_for_administrators || sorts || ["breaklock", "keys", "flushall", "flushdb", "info", "restore"].contains(&name),
        "connection" => is_about_connections,
        "transaction" => group == "transactions",
        _ => group == category,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;

    /// Compares every command with the recorded categories of Redis, or with those that `exceptions` gives.
    fn check(level: FeatureLevel, exceptions: &[(&'static str, &'static str)]) {
        let mut expected: BTreeMap<_, _> = strata_golden::fixture(include_str!("../../../testdata/acl/categories.txt")).collect();
        expected.extend(exceptions.iter().copied());
        for spec in rows() {
            // Redis has no rows for the subcommands of DEBUG.
            let name = if spec.name.starts_with("debug|") { "debug" } else { spec.name };
            assert_eq!(Some(of(spec, level).collect::<Vec<_>>().join(" ").as_str()), expected.get(name).copied(), "{}", spec.name);
        }
    }

    #[test]
    fn categories_are_those_of_redis() {
        check(FeatureLevel::REDIS_CATEGORIES, &[]);
    }

    #[test]
    fn categories_of_lower_levels_never_change() {
        for level in [FeatureLevel::FIRST, FeatureLevel(2)] {
            check(level, &[("eval", "write slow scripting"), ("evalsha", "write slow scripting"), ("fcall", "write slow scripting")]);
        }
    }
}
