//! Every command of Redis, and whether Strata has it: from the command table, and from lists of what is missing or different.

use super::{cell, commands::rows, head};
use crate::repository::File;
use std::{collections::BTreeMap, fmt::Write};

/// Commands that Redis does not have.
const OWN: [&str; 10] = ["breaklock", "hop", "keyrange", "lock", "mirror", "once", "topkeys", "unlock", "waitarchived", "withlock"];

/// The page of all commands of Redis. `known` is the file with the lists `MISSING` and `DIFFERENT`, `files` are those of the commands: what has a row
/// there is never missing.
pub fn redis(known: &File, files: &[&File]) -> Result<String, String> {
    let (missing, different) = (list(known, "MISSING")?, list(known, "DIFFERENT")?);
    let existing: Vec<String> = files.iter().flat_map(|file| rows(&file.text)).map(|row| row.name).collect();
    if existing.is_empty() {
        return Err("no command has a row".to_owned());
    }
    let mut states: BTreeMap<&str, String> = missing.into_iter().map(|(name, instead)| (name, format!("no | {}", cell(instead)))).collect();
    for name in existing.iter().filter(|name| !OWN.contains(&name.split(['|', ' ']).next().unwrap_or_default())) {
        states.insert(name, different.get(name.as_str()).map_or("yes |".to_owned(), |what| format!("differs | {}", cell(what))));
    }
    let missing = states.values().filter(|state| state.starts_with("no ")).count();
    let mut out = head("Commands of Redis", &format!("`{}` and the command table", known.path));
    let _written = write!(
        out,
        "All {} commands and subcommands: those of Redis 7.2, and some newer ones. Strata has {}. [Commands](commands.md) says what they do. A missing command\n\
         returns the error that Redis returns for an unknown one.\n\n\
         | command | in Strata | difference, or what to use instead |\n| --- | --- | --- |\n",
        states.len(),
        states.len() - missing
    );
    for (name, state) in &states {
        let _written = writeln!(out, "| `{}` | {state} |", name.replace('|', " ").to_uppercase());
    }
    Ok(out)
}

/// The pairs of a list of the file: names, each with a clause.
fn list<'a>(file: &'a File, name: &str) -> Result<BTreeMap<&'a str, &'a str>, String> {
    let list = file.text.split_once(&format!("pub const {name}:")).and_then(|(_, rest)| rest.split_once("\n];"));
    let (list, _) = list.ok_or_else(|| format!("{} has no list {name}", file.path))?;
    let texts: Vec<&str> = list.split('"').skip(1).step_by(2).collect();
    Ok(texts.chunks_exact(2).map(|pair| (pair[0], pair[1])).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    const LISTS: &str = "pub const MISSING: &[(&str, &str)] = &[\n    (\"eval\", \"use a | b\"),\n    (\"get\", \"soon\"),\n];\n\
                         pub const DIFFERENT: &[(&str, &str)] = &[\n    (\n        \"acl|log\",\n        \"of one node\",\n    ),\n];\n";

    fn command(name: &str) -> File {
        let row =
            format!(": Spec = Spec {{\n    name: \"{name}\",\n    group: \"g\",\n    since: \"1.0.0\",\n    summary: \"It.\",\n}};\n");
        File::new("command/x.rs", &row)
    }

    #[test]
    fn good_a_command_with_a_row_is_never_missing() {
        let page = redis(&File::new("known.rs", LISTS), &[&command("get"), &command("acl|log"), &command("waitarchived")])
            .expect("it is complete");
        let rows = "| `ACL LOG` | differs | of one node |\n| `EVAL` | no | use a \\| b |\n| `GET` | yes | |\n";
        assert!(page.contains("All 3 commands") && page.contains("Strata has 2.") && page.ends_with(rows), "{page}");
    }

    #[test]
    fn bad_a_list_or_all_rows_are_gone() {
        assert!(redis(&File::new("known.rs", ""), &[&command("get")]).is_err());
        assert!(redis(&File::new("known.rs", LISTS), &[]).is_err());
    }
}
