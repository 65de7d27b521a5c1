//! `strata-follow copy --merge`: makes some keys of a live table what they are in the source.
//!
//! ```text
//! scan the target ─► ask the source ──► delete the keys that it lacks        with --delete-others
//! scan the source ─► read both sides ─► write the keys that differ
//! ```
//!
//! Equal keys are not written, so a run that was interrupted is resumed by the same command. Users, functions and locks are left alone.

use super::Arguments;
use crate::limits::APPROVAL_MAX;
use bytes::Bytes;
use clap::Args;
use std::{
    ffi::OsString,
    fmt,
    path::{Path, PathBuf},
    time::Duration,
};
use strata_base::SlotRange;
use strata_client::{
    Error, Result,
    clock::{Timer, pause},
    digest::{self, Digest},
    key::{Content, Key},
    limits::{PROGRESS, RETRY},
    merge::{MergeOptions, Merger},
    output::{log, say},
    scan::Selection,
    server::Server,
    source::Source,
    values::{self, Values},
    wire::Reply,
};
use strata_kv::format::rdb::Value;

/// The flags of a merge.
#[derive(Args, Default, PartialEq)]
#[command(next_help_heading = "Merging into a live table")]
pub struct MergeArguments {
    /// Accept a target that has keys and clients, and write the keys that differ. It needs --prefix or --all-keys.
    #[arg(long)]
    merge: bool,
    /// Only the keys that begin with this text, which is no pattern.
    #[arg(long, value_name = "TEXT", conflicts_with = "all_keys")]
    prefix: Option<OsString>,
    /// All keys of the table.
    #[arg(long)]
    all_keys: bool,
    /// Also delete the keys, of those chosen, that the source does not have.
    #[arg(long, conflicts_with = "only_new")]
    delete_others: bool,
    #[command(flatten)]
    options: MergeOptions,
    /// The table that the source must show, if it is a Strata. Default: one of the same name as the target's.
    #[arg(long, value_name = "TABLE")]
    from_table: Option<String>,
    /// Unless this file exists, first count what would change, and wait up to an hour for the file.
    #[arg(long, value_name = "FILE", conflicts_with = "dry_run")]
    approval_file: Option<PathBuf>,
    /// How long to wait for a source that is still starting, such as a scratch copy, in seconds.
    #[arg(long, value_name = "SECONDS", default_value_t = 0)]
    startup_seconds: u64,
}

impl MergeArguments {
    /// Whether to merge. A flag of a merge must not begin an ordinary copy.
    pub fn is_wanted(&self) -> Result<bool> {
        if !self.merge && *self != MergeArguments::default() {
            return Err(Error::Failed("--prefix, --dry-run and the other flags for a live table need --merge: add it".to_owned()));
        }
        Ok(self.merge)
    }

    /// A scratch copy that was started without `--table` would empty another table.
    fn check_tables(&self, source: &Server, target: &Server) -> Result<()> {
        let (found, wanted) = (source.fact("strata_table"), self.from_table.as_deref().unwrap_or(target.fact("strata_table")));
        if found.is_empty() || wanted.is_empty() || found == wanted {
            return Ok(());
        }
        Err(source
            .endpoint
            .fails(format!("shows the table {found}, and not {wanted}: correct its --table or the user, or add --from-table {found}")))
    }

    fn selection(&self) -> Result<Selection> {
        let prefix = Bytes::from(self.prefix.clone().unwrap_or_default().into_encoded_bytes());
        if prefix.is_empty() && !self.all_keys {
            return Err(Error::Failed("--merge needs a --prefix that is not empty, or --all-keys for the whole table".to_owned()));
        }
        Ok(Selection { prefix, slots: self.options.slots.unwrap_or(SlotRange::ALL) })
    }
}

/// Numbers of keys, by how the target differs.
#[derive(Clone, Copy, Default, PartialEq)]
struct Differences {
    added: u64,
    changed: u64,
    deleted: u64,
    /// Equal keys, and those that `--only-new` spares.
    kept: u64,
}

impl fmt::Display for Differences {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Differences { added, changed, deleted, kept } = self;
        write!(out, "{added} keys to add, {changed} to change, {deleted} to delete, {kept} to keep")
    }
}

/// Merges, after an approval if one is asked for.
pub fn run(arguments: &Arguments) -> Result<()> {
    let (flags, from) = (&arguments.merge, arguments.servers.source()?);
    let selection = flags.selection()?;
    let connect = |dry_run| Merger::connect(arguments.servers.target()?, MergeOptions { dry_run, ..flags.options.clone() });
    // A mistake about the target shows before the wait for the source.
    let target = connect(true)?.server;
    Server::await_start(&from, Duration::from_secs(flags.startup_seconds));
    let mut source = Source::connect(&from)?;
    flags.check_tables(&source.primaries[0], &target)?;
    if let Some(file) = flags.approval_file.as_ref().filter(|file| !file.exists()) {
        let (differences, merger) = Pass::run(arguments, &selection, &mut source, connect(true)?)?;
        if differences.added + differences.changed + differences.deleted == 0 {
            let mut confirming = connect(false)?;
            confirming.left_out = merger.left_out;
            return confirming.finish().and_then(|()| confirming.conclude(arguments.skip_unsupported));
        }
        merger.left_out.say("would be left out");
        await_approval(file)?;
    }
    Pass::run(arguments, &selection, &mut source, connect(flags.options.dry_run)?)?.1.conclude(arguments.skip_unsupported)
}

fn await_approval(file: &Path) -> Result<()> {
    say(format!("waiting for approval by {}", file.display()));
    let timer = Timer::start();
    while !file.exists() {
        if timer.elapsed() >= APPROVAL_MAX {
            return Err(Error::Failed("nobody has approved within an hour, and nothing was changed: start again".to_owned()));
        }
        pause(RETRY);
    }
    Ok(())
}

/// One comparison of both sides. Its merger writes what differs, or only counts it.
struct Pass {
    merger: Merger,
    target_values: Values,
    differences: Differences,
    progress: Timer,
}

impl Pass {
    fn run(arguments: &Arguments, selection: &Selection, source: &mut Source, mut merger: Merger) -> Result<(Differences, Merger)> {
        let target_values = Values::new(&mut merger.server, arguments.plain_reads)?;
        let mut pass = Pass { merger, target_values, differences: Differences::default(), progress: Timer::start() };
        // Deletions go first: they pass on a full disk or at a quota, and make room for the writes.
        if arguments.merge.delete_others {
            selection.scan(&mut Server::connect(pass.merger.server.endpoint.clone())?, |_, keys, place| {
                pass.show("target", place);
                pass.delete_absent(source, keys)
            })?;
            pass.merger.finish()?;
        }
        for primary in &mut source.primaries {
            let mut values = Values::new(primary, arguments.plain_reads)?;
            selection.scan(primary, |primary, keys, place| {
                pass.show("source", place);
                let keys = if arguments.merge.options.only_new { &pass.absent_on_target(keys)? } else { keys };
                values.read(primary, keys, |primary, keys, contents| pass.write_differing(primary, keys, contents))
            })?;
        }
        pass.merger.finish()?;
        if pass.differences == Differences::default() && pass.merger.left_out.total() == 0 && !selection.prefix.is_empty() {
            say(selection.unmatched());
        }
        say(format!("compared: {}", pass.differences));
        Ok((pass.differences, pass.merger))
    }

    fn show(&mut self, side: &str, place: &str) {
        if self.progress.every(PROGRESS) {
            log(format!("at {place} of the {side}: {}", self.differences));
        }
    }

    /// At a low rate, one page of a scan takes long.
    fn put(&mut self, key: Key, content: Content) -> Result<()> {
        if self.progress.every(PROGRESS) {
            log(format!("{} keys written, {} deleted so far", self.merger.counts.written, self.merger.counts.deleted));
        }
        self.merger.put(key, content)
    }

    /// A key whose existence is in doubt is among them: its write decides.
    fn absent_on_target(&mut self, keys: &[Key]) -> Result<Vec<Key>> {
        let (addressable, mut absent): (Vec<Key>, Vec<Key>) = keys.iter().cloned().partition(Key::is_addressable);
        let replies = self.merger.server.exist(&addressable)?;
        absent.extend(addressable.into_iter().zip(replies).filter(|(_, reply)| *reply != Reply::Integer(1)).map(|(key, _)| key));
        self.differences.kept += (keys.len() - absent.len()) as u64;
        self.merger.counts.spared += (keys.len() - absent.len()) as u64;
        Ok(absent)
    }

    fn write_differing(&mut self, primary: &mut Server, keys: &[Key], contents: Vec<Option<Content>>) -> Result<()> {
        let (mut small, mut wanted) = (Vec::new(), Vec::new());
        for (key, content) in keys.iter().zip(contents) {
            match content {
                // It has expired since the scan.
                Some(Content::Absent) => {}
                Some(content @ Content::Unsupported(_)) => self.merger.put(key.clone(), content)?,
                Some(content) => {
                    small.push(key.clone());
                    wanted.push(content);
                }
                None => self.write_large(primary, key)?,
            }
        }
        let (mut wanted, mut differing) = (wanted.into_iter(), Vec::new());
        self.target_values.read(&mut self.merger.server, &small, |_, keys, found| {
            for ((key, found), wanted) in keys.iter().zip(found).zip(wanted.by_ref()) {
                let is_absent = found == Some(Content::Absent);
                if self.differences.count(is_absent, found.is_some_and(|found| is_same(found, &wanted))) {
                    differing.push((key.clone(), wanted));
                }
            }
            Ok(())
        })?;
        differing.into_iter().try_for_each(|(key, content)| self.put(key, content))
    }

    /// A key that DUMP has not returned: a large one, or one that cannot be read at all.
    fn write_large(&mut self, primary: &mut Server, key: &Key) -> Result<()> {
        match digest::of_both(primary, &mut self.merger.server, std::slice::from_ref(key))?.remove(0) {
            (Digest::Absent, _) => Ok(()),
            (Digest::Unsupported(reason), _) => self.merger.put(key.clone(), Content::Unsupported(reason)),
            (wanted, found) if self.differences.count(found == Digest::Absent, wanted == found) => {
                self.merger.put_pieces(key, |take| values::pieces(primary, key, take))
            }
            _ => Ok(()),
        }
    }

    /// Only a clear answer of the source deletes a key.
    fn delete_absent(&mut self, source: &mut Source, keys: &[Key]) -> Result<()> {
        for (key, reply) in keys.iter().zip(source.by_owner(keys, Server::exist)?) {
            match reply {
                // Without a reply, the source has no key in that database.
                None | Some(Reply::Integer(0)) => {
                    self.differences.deleted += 1;
                    self.put(key.clone(), Content::Absent)?;
                }
                Some(Reply::Integer(_)) => {}
                Some(failed) => {
                    let reason = format!("the source cannot say whether it has it: {}", failed.code().unwrap_or_default());
                    self.merger.put(key.clone(), Content::Unsupported(reason))?;
                }
            }
        }
        Ok(())
    }
}

impl Differences {
    /// Counts a key that the source has, and says whether to write it.
    fn count(&mut self, is_absent: bool, is_same: bool) -> bool {
        *match (is_absent, is_same) {
            (true, _) => &mut self.added,
            (_, false) => &mut self.changed,
            (_, true) => &mut self.kept,
        } += 1;
        !is_same
    }
}

/// Servers dump the elements of hashes and sets in orders of their own.
fn is_same(found: Content, wanted: &Content) -> bool {
    let sorted = |mut content: Content| {
        match &mut content {
            Content::Present(Value::Set(members), _) => members.sort_unstable(),
            Content::Present(Value::SortedSet(members), _) => members.sort_unstable_by(|one, other| one.0.cmp(&other.0)),
            Content::Present(Value::Hash(fields), _) => fields.sort_unstable_by(|one, other| one.name.cmp(&other.name)),
            _ => {}
        }
        content
    };
    found == *wanted || sorted(found) == sorted(wanted.clone())
}
