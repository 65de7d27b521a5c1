//! `strata-follow copy`: one pass of SCAN and DUMP. It needs no replication, and misses what is written meanwhile.

use crate::{
    Error, Result,
    clock::Timer,
    endpoint::BothArguments,
    key::Content,
    limits::PROGRESS,
    marker::{self, Claim},
    output::{Tally, log, say},
    server::Libraries,
    source::Source,
    target::Target,
};
use clap::Args;

/// What to copy, and where to.
#[derive(Args)]
pub struct Arguments {
    #[command(flatten)]
    servers: BothArguments,
    /// Succeed although keys were left out.
    #[arg(long)]
    skip_unsupported: bool,
}

/// Copies all keys and libraries.
pub fn run(arguments: &Arguments) -> Result<()> {
    let mut source = Source::connect(&arguments.servers.source()?)?;
    let mut target = Target::connect(arguments.servers.target()?)?;
    let claim = Claim::take(&mut target.server)?;
    match copy(&mut source, &mut target, &claim).map_err(Error::incomplete)? {
        left_out @ 1.. if !arguments.skip_unsupported => {
            Err(Error::Failed(format!("{left_out} keys were left out, and all others are copied: move those by other means")))
        }
        _ => Ok(()),
    }
}

/// Returns how many keys were left out.
fn copy(source: &mut Source, target: &mut Target, claim: &Claim) -> Result<usize> {
    target.put_libraries(&Libraries::new(), &source.libraries()?)?;
    let (mut count, mut left_out, mut progress) = (0_u64, Tally::default(), Timer::start());
    for primary in &mut source.primaries {
        primary.scan(|primary, keys| {
            let mut items: Vec<_> = keys.iter().cloned().zip(primary.read(keys)?).collect();
            target.put(&mut items)?;
            for (key, content) in &items {
                match content {
                    Content::Absent => {}
                    Content::Present(..) => count += 1,
                    Content::Unsupported(reason) => left_out.add(reason, key),
                }
            }
            if progress.every(PROGRESS) {
                log(format!("copying: {count} keys"));
            }
            claim.is_asked_to_stop(&mut target.server).map(drop)
        })?;
    }
    marker::remove(&mut target.server)?;
    left_out.say("left out");
    say(format!(
        "{count} keys copied, {} left out; writes during the copy may be missing: check with `strata-follow compare`",
        left_out.total()
    ));
    Ok(left_out.total())
}
