//! Imports within a crate run one way: a module names only modules of lower layers.

use crate::Finding;
use crate::repository::File;
use crate::rust::{blank_words, bracketed, line_of, test_modules, words};

/// The modules of a crate, from the bottom up. Modules of one layer do not import each other.
#[derive(Debug)]
pub struct Layers {
    /// The crate's folder of sources, with its closing slash.
    pub sources: &'static str,
    /// Every top-level module, in exactly one layer.
    pub layers: &'static [&'static [&'static str]],
    /// Pairs of modules of which the first may import the second all the same.
    pub exceptions: &'static [(&'static str, &'static str)],
    /// Whether inline tests may import any module.
    pub exempts_tests: bool,
}

/// The operator: plain data and pure functions, then what reads, then its three steps, which know nothing of each other.
pub const OPERATOR: Layers = Layers {
    sources: "operator/src/",
    layers: &[
        &["error", "limits", "names", "sizing", "status"],
        &["bucket", "cache", "certificates", "ownership", "state", "tokens"],
        &["access", "decision", "node_client", "reader"],
        &["observation"],
        &["life", "metrics", "origin", "seen"],
        &["bucket_access", "probes", "tables"],
        &["places", "resources", "settings"],
        &["context", "view"],
        &["observe", "decide", "act"],
        &["controllers", "lease"],
    ],
    exceptions: &[],
    exempts_tests: false,
};

/// The simulator: plain data, the models and their shell, what watches them, what acts on them, and the driver with its scripts.
pub const SIMULATOR: Layers = Layers {
    sources: "e2e/sim/src/",
    layers: &[
        &["planted", "time", "violation"],
        &["limits"],
        &["schedule"],
        &["played", "shrink"],
        &["runtime"],
        &["models"],
        &["checkers", "shell"],
        &["control"],
        &["workloads"],
        &["faults"],
        &["simulation"],
        &["phases"],
        &["campaign"],
    ],
    exceptions: &[],
    exempts_tests: false,
};

/// The crate `kv`. A session admits calls by their rows, and some rows change the session, so these two need each other. Tests of every layer
/// make their data by commands.
pub const KV: Layers = Layers {
    sources: "storage-node/kv/src/",
    layers: &[&["limits"], &["protocol"], &["format"], &["view"], &["command"], &["connection"], &["upkeep"], &["testing"]],
    exceptions: &[("command", "connection")],
    exempts_tests: true,
};

/// Folders of the node, each with the modules that its files must not name. Their tests may build a whole host.
pub const NODE: &[(&str, &[&str])] = &[
    ("storage-node/src/host/shard", &["archive", "control", "Host"]),
    ("storage-node/src/host/archive", &["control", "Host"]),
    ("storage-node/src/host/control", &["Host"]),
    ("storage-node/src/host", &["shell", "cli"]),
    ("storage-node/src/shell", &["cli"]),
];

/// Places where a path within the crate has a segment that is banned in the file's folder.
pub fn banned_imports(file: &File, rules: &[(&str, &[&str])]) -> Vec<Finding> {
    let is_within =
        |folder: &str| file.path.strip_prefix(folder).is_some_and(|rest| rest.starts_with(['/', '.']) && !rest.contains("tests"));
    let banned: Vec<&str> = rules.iter().filter(|(folder, _)| is_within(folder)).flat_map(|(_, names)| names.iter().copied()).collect();
    let code = blank_words(&file.text);
    let tests = test_modules(&code);
    let mut findings = Vec::new();
    for at in words(&code, "crate").chain(words(&code, "super")).filter(|at| !tests.iter().any(|module| module.contains(at))) {
        let end = at + code[at..].find(|letter: char| !letter.is_alphanumeric() && !"_:".contains(letter)).unwrap_or(0);
        let tree = &code[at..if code[end..].starts_with('{') { bracketed(&code, end).end } else { end }];
        for name in banned.iter().filter(|name| words(tree, name).next().is_some()) {
            let instead = "a published state, or a queue that the host delivers (ARCHITECTURE.md)";
            findings.push(Finding::new(&file.path, line_of(&code, at), format!("an import of `{name}`"), instead));
        }
    }
    findings
}

impl Layers {
    fn layer_of(&self, module: &str) -> Option<usize> {
        self.layers.iter().position(|layer| layer.contains(&module))
    }
}

/// The module that a name in the crate's root stands for: itself, or the one from which `root` re-exports it.
fn module_of<'a>(name: &'a str, root: &'a str) -> &'a str {
    let mut exports = root.split("\npub use ").skip(1).filter_map(|export| export.split(';').next()?.split_once("::"));
    exports
        .find(|(_, items)| name.starts_with(char::is_uppercase) && words(items, name).next().is_some())
        .map_or(name, |(module, _)| module)
}

/// Places where a file names a module of its own layer or of a higher one. `root` is the text of the crate's `lib.rs`.
pub fn upward_imports(file: &File, rule: &Layers, root: &str) -> Vec<Finding> {
    let Some(path) = file.path.strip_prefix(rule.sources).filter(|path| !["lib.rs", "main.rs"].contains(path)) else { return Vec::new() };
    let own = path.split(['/', '.']).next().unwrap_or_default();
    let Some(own_layer) = rule.layer_of(own) else {
        return vec![Finding::new(&file.path, 1, format!("the module `{own}` without a layer"), "a row for it in e2e/tidy/src/layer.rs")];
    };
    let code = blank_words(&file.text);
    // In a file at the top, `super` outside of its inline tests is the crate.
    let tests = code.find("#[cfg(test)]").unwrap_or(code.len());
    let parents = words(&code, "super").filter(|at| !path.contains('/') && *at < tests);
    let mut findings = Vec::new();
    let exempt = if rule.exempts_tests { test_modules(&code) } else { Vec::new() };
    let is_upward = |module: &&str| *module != own && rule.layer_of(module) >= Some(own_layer) && !rule.exceptions.contains(&(own, module));
    for at in words(&code, "crate").chain(parents).filter(|at| !exempt.iter().any(|module| module.contains(at))) {
        let Some(tree) = code[at + "crate".len()..].strip_prefix("::") else { continue };
        for module in first_segments(tree).into_iter().map(|name| module_of(name, root)).filter(is_upward) {
            let instead = "an argument, or move what both need to a lower layer (e2e/tidy/src/layer.rs)";
            findings.push(Finding::new(&file.path, line_of(&code, at), format!("an import of `{module}` in `{own}`"), instead));
        }
    }
    findings
}

/// The first word of each path of the `use` tree that a text begins with.
fn first_segments(tree: &str) -> Vec<&str> {
    fn word(text: &str) -> &str {
        text.trim_start().split(|letter: char| !letter.is_alphanumeric() && letter != '_').next().unwrap_or_default()
    }
    if !tree.starts_with('{') {
        return vec![word(tree)];
    }
    let (mut depth, mut segments) = (0, Vec::new());
    for (at, letter) in tree.char_indices() {
        depth += i32::from(letter == '{') - i32::from(letter == '}');
        match (depth, letter) {
            (0, _) => break,
            (1, '{' | ',') => segments.push(word(&tree[at + 1..])),
            _ => {}
        }
    }
    segments
}

#[cfg(test)]
mod tests {
    use super::*;

    fn banned(path: &str, text: &str) -> Vec<String> {
        upward_imports(&File::new(path, text), &OPERATOR, "").into_iter().map(|finding| finding.banned).collect()
    }

    #[test]
    fn good_a_step_imports_data_and_itself_and_only_speaks_of_other_steps() {
        let text = "//! See [`crate::act`].\nuse crate::{decide::restore, view::{self, observe}};\nuse super::act;\npub(crate) fn f() {}\n";
        assert_eq!(banned("operator/src/decide/begin.rs", text), [""; 0]);
        assert_eq!(banned("operator/src/controllers.rs", "use crate::{act, decide, observe};"), [""; 0]);
    }

    #[test]
    fn the_shard_loop_may_read_the_state_of_the_archive_and_not_name_the_archiver() {
        let count = |text| banned_imports(&File::new("storage-node/src/host/shard/raft/apply.rs", text), NODE).len();
        assert_eq!(count("use crate::host::archive_state::ArchiveState;\nuse strata_archive::write::log::Position;\n"), 0);
        assert_eq!(count("use crate::{\n    host::{archive::Archiver, Effect},\n    limits,\n};\n"), 1);
        assert_eq!(count("fn f() { crate::shell::now(); }\n"), 1);
    }

    #[test]
    fn a_format_may_not_name_the_view_by_any_path() {
        let root = "//! The crate.\npub use protocol::resp::Reply;\npub use view::{\n    Facts, View,\n};\n";
        let count = |path: &str, text| upward_imports(&File::new(&format!("storage-node/kv/src/{path}"), text), &KV, root).len();
        assert_eq!(
            count("format/record.rs", "use crate::{Reply, protocol::slot};\n#[cfg(test)]\nmod tests {\n    use crate::View;\n}\n"),
            0
        );
        assert_eq!(count("format/record.rs", "use crate::{Reply, View};\nuse crate::upkeep::tiering;\n"), 2);
        assert_eq!(count("command/auth.rs", "use crate::connection::session;\n"), 0);
        assert_eq!(count("view/facts.rs", "use crate::connection::session;\n"), 1);
    }

    #[test]
    fn bad_a_step_imports_another_or_a_controller() {
        assert_eq!(
            banned("operator/src/act.rs", "use crate::{\n    names::{A, B},\n    decide::reject,\n};"),
            ["an import of `decide` in `act`"]
        );
        assert_eq!(banned("operator/src/observe/stores.rs", "crate::controllers::f();"), ["an import of `controllers` in `observe`"]);
        assert_eq!(banned("operator/src/bucket_access.rs", "use super::act;"), ["an import of `act` in `bucket_access`"]);
        assert_eq!(banned("operator/src/novel.rs", ""), ["the module `novel` without a layer"]);
    }
}
