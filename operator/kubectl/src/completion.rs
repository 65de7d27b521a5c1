//! Completion in every shell that kubectl supports: kubectl calls a program of a fixed name with the words typed so far.

use crate::{
    Result,
    arguments::Arguments,
    drain,
    kubectl::{Kubectl, name},
    limits::COMPLETION_DEADLINE,
    terminal::print,
};
use clap::{Arg, CommandFactory, FromArgMatches};

/// The name of a link to this program.
pub const PROGRAM: &str = "kubectl_complete-strata";

/// Tells kubectl not to offer file names.
const NO_FILES: &str = ":4\n";

pub async fn run(words: &[String]) -> Result<()> {
    let (last, before) = words.split_last().map_or(("", words), |(last, before)| (last, before));
    let all = match candidates(before, last) {
        Some(known) => known,
        None => names(before).await.unwrap_or_default(),
    };
    let lines: String = all.into_iter().filter(|word| word.starts_with(last)).map(|word| word + "\n").collect();
    print(&(lines + NO_FILES)).map(drop)
}

/// What may follow some words; none if that is the name of a cluster or of a machine.
fn candidates(before: &[String], last: &str) -> Option<Vec<String>> {
    let mut root = Arguments::command();
    root.build();
    let long = |flag: &Arg| flag.get_long().map(|long| format!("--{long}"));
    let (mut command, mut open_flag) = (&root, None::<&Arg>);
    for word in before {
        if open_flag.take().is_none() {
            let is_named = |flag: &&Arg| [long(flag), flag.get_short().map(|short| format!("-{short}"))].contains(&Some(word.clone()));
            open_flag = command.get_opts().find(is_named);
            command = command.find_subcommand(word).unwrap_or(command);
        }
    }
    match open_flag {
        Some(flag) => Some(flag.get_possible_values().iter().map(|value| value.get_name().to_owned()).collect()),
        None if last.starts_with('-') => Some(command.get_arguments().filter_map(long).collect()),
        None => command.has_subcommands().then(|| command.get_subcommands().map(|command| command.get_name().to_owned()).collect()),
    }
}

async fn names(before: &[String]) -> Option<Vec<String>> {
    // The name that is being typed may be required.
    let matches = Arguments::command().no_binary_name(true).ignore_errors(true).try_get_matches_from(before).ok()?;
    let kubectl = Kubectl::from_arg_matches(&matches).ok()?;
    let names = async {
        match matches.subcommand_name() {
            Some("drain") => Some(drain::machines(&kubectl).await.ok()?.into_keys().collect()),
            _ => Some(kubectl.clusters().await.ok()?.iter().map(|cluster| name(cluster).to_owned()).collect()),
        }
    };
    tokio::time::timeout(COMPLETION_DEADLINE, names).await.ok()?
}

#[cfg(test)]
mod tests {
    #[test]
    fn commands_flags_values_and_clusters_are_offered() {
        let offered =
            |line: &str, last| super::candidates(&Vec::from_iter(line.split(' ').map(str::to_owned)), last).map(|all| all.join(" "));
        assert_eq!(offered("-n logs restore", "").as_deref(), Some("plan help"));
        assert_eq!(offered("lag -o", "").as_deref(), Some("text json"));
        assert!(offered("restore plan", "--").is_some_and(|flags| flags.contains("--backup") && flags.contains("--namespace")));
        assert_eq!(offered("top --watch", ""), None);
    }
}
