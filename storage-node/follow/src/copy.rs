//! `strata-follow copy`: one pass over all keys. It needs no replication, and misses what is written meanwhile.
//!
//! Keys are read by DUMP, which is fastest. They are read by [plain commands](strata_client::plain) where DUMP is missing, fails, or is known to change values.
//! With `--merge`, the target may have keys and clients: see [`merge`].

mod merge;

use crate::marker::{self, Claim};
use clap::Args;
use strata_client::{
    Error, Result,
    clock::Timer,
    endpoint::BothArguments,
    key::{Content, Key},
    limits::{PROGRESS, RESTARTS_MAX},
    output::{Tally, log, say},
    plain::{self, Piece, Walk},
    restore,
    server::{Libraries, Server},
    source::Source,
    target::{Target, refusal},
    wire::{Reply, Request},
};

/// What to copy, and where to.
#[derive(Args)]
pub struct Arguments {
    #[command(flatten)]
    servers: BothArguments,
    /// Succeed although keys were left out.
    #[arg(long)]
    skip_unsupported: bool,
    /// Read by commands such as GET and HSCAN, and never by DUMP. This is the default for Kvrocks, and for servers without DUMP.
    #[arg(long)]
    plain_reads: bool,
    #[command(flatten)]
    merge: merge::MergeArguments,
}

struct Copier {
    target: Target,
    claim: Claim,
    copied: u64,
    left_out: Tally,
    progress: Timer,
}

/// Copies all keys and libraries.
pub fn run(arguments: &Arguments) -> Result<()> {
    if arguments.merge.is_wanted()? {
        return merge::run(arguments);
    }
    let mut source = Source::connect(&arguments.servers.source()?)?;
    let mut target = Target::connect(arguments.servers.target()?)?;
    let claim = Claim::take(&mut target.server)?;
    let mut copier = Copier { target, claim, copied: 0, left_out: Tally::default(), progress: Timer::start() };
    copier.copy(&mut source, arguments.plain_reads).map_err(Error::incomplete)?;
    let (copied, left_out) = (copier.copied, copier.left_out.total());
    copier.left_out.say("left out");
    say(format!("{copied} keys copied, {left_out} left out; writes during the copy may be missing: check with `strata-follow compare`"));
    if left_out > 0 && !arguments.skip_unsupported {
        return Err(Error::Failed(format!("{left_out} keys were left out, and all others are copied: move those by other means")));
    }
    Ok(())
}

impl Copier {
    fn copy(&mut self, source: &mut Source, is_plain_wanted: bool) -> Result<()> {
        self.target.put_libraries(&Libraries::new(), &source.libraries()?)?;
        for primary in &mut source.primaries {
            let is_plain = is_plain_wanted || !primary.has_faithful_dump()?;
            log(format!("{}: reading by {}", primary.endpoint, if is_plain { "plain commands" } else { "DUMP" }));
            primary.scan(|primary, keys| if is_plain { self.by_plain_reads(primary, keys) } else { self.by_dump(primary, keys) })?;
        }
        marker::remove(&mut self.target.server)
    }

    fn by_dump(&mut self, primary: &mut Server, keys: &[Key]) -> Result<()> {
        let items = keys.iter().cloned().zip(primary.read(keys)?);
        let (failed, read): (Vec<_>, Vec<_>) = items.partition(|(_, content)| matches!(content, Content::Unsupported(_)));
        self.put(read)?;
        // A collection may be too large for one reply, or in an encoding that this build does not know.
        self.by_plain_reads(primary, &failed.into_iter().map(|(key, _)| key).collect::<Vec<_>>())
    }

    fn by_plain_reads(&mut self, primary: &mut Server, keys: &[Key]) -> Result<()> {
        let heads = plain::heads(primary, keys)?;
        let (mut walk, mut failing_since, mut restarts) = (Walk::new(keys, &heads), None, 0);
        while let Some(pieces) = walk.next(primary)? {
            let is_part = |piece: &Piece| !(piece.is_first && piece.is_last) && matches!(piece.content, Content::Present(..));
            let (parts, whole): (Vec<Piece>, Vec<Piece>) = pieces.into_iter().partition(is_part);
            let mut items: Vec<(Key, Content)> = whole.into_iter().map(|piece| (keys[piece.nth].clone(), piece.content)).collect();
            let mut failure = None;
            for (part, error) in parts.iter().zip(self.write_parts(keys, &parts)?) {
                match error {
                    None => self.copied += u64::from(part.is_last),
                    // RPUSH must not be repeated, so the key begins again.
                    Some(error) if error.is_temporary() => {
                        walk.restart(part.nth);
                        failure = Some(error);
                    }
                    Some(error) => {
                        walk.skip(part.nth);
                        items.push((keys[part.nth].clone(), refusal(error.error().unwrap_or_default())));
                    }
                }
            }
            self.put(items)?;
            let Some(failure) = failure else {
                restarts += u32::from(failing_since.take().is_some());
                continue;
            };
            if restarts >= RESTARTS_MAX {
                let error = failure.error().unwrap_or_default();
                return Err(self.target.server.endpoint.fails(format!("fails again and again within a large key ({error}): repair it")));
            }
            self.target.server.back_off(*failing_since.get_or_insert_with(Timer::start), &failure)?;
        }
        Ok(())
    }

    /// Writes parts of values. Returns the error of each; a temporary one if it had any.
    fn write_parts(&mut self, keys: &[Key], parts: &[Piece]) -> Result<Vec<Option<Reply>>> {
        let requests = |part: &Piece| match &part.content {
            Content::Present(value, expire_ms) => restore::fill(&keys[part.nth], value, *expire_ms, (part.is_first, part.is_last)),
            Content::Absent | Content::Unsupported(_) => Vec::new(),
        };
        let each: Vec<Vec<Request>> = parts.iter().map(requests).collect();
        let mut replies = self.target.write(&each.concat())?.into_iter();
        let worst = |requests: &Vec<Request>| {
            replies.by_ref().take(requests.len()).filter(|reply| reply.error().is_some()).min_by_key(|error| !error.is_temporary())
        };
        Ok(each.iter().map(worst).collect())
    }

    /// Writes whole keys, and shows progress.
    fn put(&mut self, mut items: Vec<(Key, Content)>) -> Result<()> {
        self.target.put(&mut items)?;
        for (key, content) in &items {
            match content {
                Content::Absent => {}
                Content::Present(..) => self.copied += 1,
                Content::Unsupported(reason) => self.left_out.add(reason, key),
            }
        }
        if self.progress.every(PROGRESS) {
            log(format!("copying: {} keys", self.copied));
        }
        self.claim.is_asked_to_stop(&mut self.target.server).map(drop)
    }
}
