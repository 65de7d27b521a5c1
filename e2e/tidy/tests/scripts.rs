//! The scripts behind make, each run in a small checkout of its own.

use std::{fs, path::Path, process::Command};
use tempfile::TempDir;

/// Gates with known outcomes, for the real runner.
const GATES: &str = r#"#!/usr/bin/env bash
case "$*" in
--table) printf '%s\n' 'good|all|1|cargo|alone' 'empty|all|1|cargo|alone' 'bad|all|1|one|beside' 'cut|all|1|script|alone' 'slow|all|1|cargo|alone' 'sick|all|1|cargo|alone' 'hung|all|1|cargo|alone' 'last|all|1|one|alone' ;;
good) echo 'test result: ok. 2 passed; 0 failed; 0 ignored;' ;;
bad | cut) exit 1 ;;
*--list) printf '%s: test\n' first second ;;
slow) echo 'test first ... ok' && tail -f /dev/null ;;
sick) echo 'test first ... FAILED' && tail -f /dev/null ;;
hung) touch -d '1 hour ago' - && tail -f /dev/null ;;
esac
"#;

/// Runs shell lines in a checkout `one` with our scripts, and returns all that they print.
fn run(lines: &str) -> String {
    let folder = TempDir::new().expect("a folder");
    fs::write(folder.path().join("gate"), GATES).expect("the gates are written");
    let setup = r#"exec 2>&1; mkdir -p one/e2e one/src && cd one && cp "$0"/{cached,suite,low-priority} e2e && install ../gate e2e
        install /dev/null e2e/needs && echo 1 | tee src/{same,edited,removed} >/dev/null && git init --quiet && git add ."#;
    let mut bash = Command::new("timeout");
    bash.args(["60", "bash", "-c", &format!("{setup}\n{lines}")]).arg(Path::new(env!("CARGO_MANIFEST_DIR")).join(".."));
    bash.env_clear().envs(std::env::var_os("PATH").map(|path| ("PATH", path))).env("STRATA_CACHE", folder.path().join("the cache"));
    let output = bash.current_dir(folder.path()).output().expect("bash runs");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

#[track_caller]
fn check(lines: &str, wanted: &[&str]) {
    let said = run(&format!("{lines}; echo exit $?"));
    for line in wanted {
        assert!(said.lines().any(|seen| seen == *line), "{lines} should print {line:?}:\n{said}");
    }
}

#[test]
fn a_new_clone_rewrites_only_the_files_that_differ() {
    let said = run("e2e/cached touch -d 2001-01-01 src/same src/edited
        cp -R . ../two && cd ../two && echo 2 | tee src/{edited,new} >/dev/null && touch -d 2000-01-01 src/edited && rm src/removed
        mkdir data && touch data/table
        e2e/cached bash -c 'echo * src/*; find src -type f -newermt 2002-01-01 | sort | xargs; cat src/edited'");
    assert_eq!(said, "e2e src src/edited src/new src/same\nsrc/edited src/new\n2\n");
}

#[test]
fn a_copy_that_a_crash_has_damaged_is_repaired() {
    let damage = r#"find "$STRATA_CACHE/tree" -type f -exec chmod u+w {} ';' -exec truncate --size 0 {} ';'"#;
    check(&format!("e2e/cached true; {damage}; e2e/cached cat src/same"), &["1", "exit 0"]);
}

#[test]
fn written_files_come_back_only_with_update() {
    let said = run("e2e/cached bash -c 'echo 2 >src/same; touch src/stray'
        UPDATE=1 e2e/cached bash -c 'echo 3 >src/edited; echo 4 >src/new; exit 7'; echo $? src/* $(cat src/*)");
    assert_eq!(said, "7 src/edited src/new src/removed src/same 3 4 1 1\n");
}

#[test]
fn the_copy_is_locked_while_a_command_runs() {
    check(r#"e2e/cached flock --nonblock --conflict-exit-code 9 "$STRATA_CACHE/tree.lock" true"#, &["exit 9"]);
    check(r#"e2e/cached --hold bash -c 'e2e/cached true && flock -n -E 9 "$STRATA_CACHE/tree.lock" true'"#, &["exit 9"]);
}

#[test]
fn an_edit_during_a_run_and_a_failed_case_are_kept() {
    check(r#"UPDATE=1 e2e/cached bash -c "echo old >src/edited; echo mine >$PWD/src/edited"; echo $? $(cat src/edited)"#, &["1 mine"]);
    check("e2e/cached bash -c 'echo case >src/a.proptest-regressions; false'; cat src/a.*", &["case"]);
}

#[test]
fn a_data_folder_with_a_tilde_lies_at_home_unless_it_exists_here() {
    let lines = r#"cp "$0"/../{Makefile,Cargo.toml} . && install /dev/null e2e/cached && export HOME=/mine && mkdir -p './~/old'
        install -D /dev/stdin "$STRATA_CACHE/target/release/strata-node" <<<'printf "%s|" "$@"; echo'
        for setting in 'DATA=~/my data' 'DATA=~/old' 'DATA=a~/b' DIR=x; do make --silent standalone "$setting"; done"#;
    let warning = "warning: DIR is no setting of the node: use DATA and PORT";
    check(lines, &["standalone|--data|/mine/my data|", "standalone|--data|~/old|", "standalone|--data|a~/b|", warning]);
}

#[test]
fn a_gate_that_fails_or_runs_nothing_fails_the_suite() {
    check("e2e/suite good", &["2 passed, 0 failed, 0 skipped", "exit 0"]);
    check("e2e/suite good empty bad", &["2 passed, 2 failed, 0 skipped", "exit 1"]);
    check("e2e/suite cut", &["0 passed, 1 failed, 0 skipped", "exit 1"]);
    check("e2e/suite god", &["no gate is called god; see e2e/suite --list", "exit 2"]);
}

#[test]
fn the_time_budget_names_what_did_not_run_and_hides_no_failure() {
    let named = ["not run: slow: second", "not run: all of last: no time was left", "1 passed, 0 failed, 2 skipped", "exit 0"];
    check("e2e/suite --seconds 6 slow last", &named);
    check("e2e/suite --seconds 6 sick", &["0 passed, 1 failed, 1 skipped", "exit 1"]);
    check("e2e/suite --seconds 6 hung", &["0 passed, 1 failed, 0 skipped", "exit 1"]);
}

#[test]
fn a_job_names_the_tools_that_it_lacks_and_no_others() {
    let said =
        run(r#"mkdir bin && ln -s $(which bash cat cut dirname grep sed sort uname) bin && PATH=$PWD/bin "$0"/needs build; echo exit $?"#);
    assert!(["https://rustup.rs", "apt-get install", " protobuf-compiler", "exit 3"].iter().all(|part| said.contains(part)), "{said}");
    assert!(!["Go", "root", "redis"].iter().any(|part| said.contains(part)), "{said}");
}
