//! Quotas of commands and of written bytes: token buckets at the client's node.
//!
//! A bucket is one number: the time until which it is spent. A command waits for that time, and adds its own cost. So commands pass in the
//! order in which they came, and one that is larger than any burst passes too. Delays end in steps, so that commands pass in groups.

use crate::limits;
use std::{collections::BTreeMap, num::NonZeroU64, time::Duration};
use strata_base::TableId;
use strata_kv::ErrorReply;
use strata_node_api::Quota;

const BURST: Duration = Duration::from_millis(limits::QUOTA_BURST_MILLIS);
const DELAY_MAX: Duration = Duration::from_millis(limits::QUOTA_DELAY_MILLIS_MAX);

const TOO_MANY: ErrorReply = ErrorReply::fixed(
    "TRYAGAIN the table is far above its quota.commandsPerSecondPerNode; the command was not executed: send fewer, or raise that quota",
);

const TOO_MUCH: ErrorReply = ErrorReply::fixed(
    "TRYAGAIN the table is far above its quota.writeBytesPerSecondPerNode; the command was not executed: write less, or raise that quota",
);

/// The buckets of a node's tables.
#[derive(Debug, Default)]
pub struct Buckets(BTreeMap<TableId, Table>);

#[derive(Debug)]
struct Table {
    /// What the times were counted by. Another quota begins with full buckets, so raising one takes effect at once.
    quota: Quota,
    commands_until: Duration,
    bytes_until: Duration,
}

impl Buckets {
    /// Counts a command that writes so many bytes, and returns how long it must wait. A refused one is not counted. `now` is monotonic.
    pub fn take(&mut self, (table, quota): (TableId, Quota), written_bytes: usize, now: Duration) -> Result<Duration, ErrorReply> {
        if self.0.get(&table).is_none_or(|known| known.quota != quota) {
            // Each load makes a new table.
            self.0.retain(|id, other| *id != table && other.commands_until.max(other.bytes_until) > now);
        }
        let buckets = self.0.entry(table).or_insert(Table { quota, commands_until: now, bytes_until: now });
        let for_commands = buckets.commands_until.saturating_sub(now + BURST);
        // Reads do not wait for the writes of others.
        let for_bytes = if written_bytes > 0 { buckets.bytes_until.saturating_sub(now + BURST) } else { Duration::ZERO };
        match () {
            () if for_commands > DELAY_MAX => return Err(TOO_MANY),
            () if for_bytes > DELAY_MAX => return Err(TOO_MUCH),
            () => {}
        }
        buckets.commands_until = buckets.commands_until.max(now) + cost(1, quota.commands_per_second);
        buckets.bytes_until = buckets.bytes_until.max(now) + cost(written_bytes as u64, quota.write_bytes_per_second);
        let delay = for_commands.max(for_bytes);
        Ok(if delay.is_zero() { delay } else { next_step(now + delay) - now })
    }
}

fn next_step(time: Duration) -> Duration {
    Duration::from_millis((time.as_nanos().div_ceil(1_000_000) as u64).next_multiple_of(limits::QUOTA_STEP_MILLIS))
}

fn cost(amount: u64, per_second: Option<NonZeroU64>) -> Duration {
    per_second.map_or(Duration::ZERO, |rate| Duration::from_nanos(amount.saturating_mul(1_000_000_000) / rate))
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn table(commands: u64, bytes: u64) -> (TableId, Quota) {
        let (commands_per_second, write_bytes_per_second) = (NonZeroU64::new(commands), NonZeroU64::new(bytes));
        (TableId(1), Quota { storage_bytes: None, commands_per_second, write_bytes_per_second })
    }

    /// The commands that each of three eager clients gets through in ten seconds.
    fn served(table: (TableId, Quota), written_bytes: usize) -> [u64; 3] {
        let (mut buckets, mut clients) = (Buckets::default(), [(SECOND, 0); 3]);
        while let Some((now, count)) = clients.iter_mut().min_by_key(|(now, _)| *now).filter(|(now, _)| *now < 11 * SECOND) {
            *now += buckets.take(table, written_bytes, *now).expect("three never wait long") + Duration::from_micros(10);
            *count += 1;
        }
        clients.map(|(_, count)| count)
    }

    #[test]
    fn clients_share_the_lower_of_both_quotas_evenly() {
        for counts in [served(table(300, 0), 1_000), served(table(0, 300_000), 1_000), served(table(300, 900_000), 1_000)] {
            assert!(counts.iter().all(|count| (1_000..=1_012).contains(count)), "{counts:?}");
        }
    }

    #[test]
    fn a_delayed_pipeline_passes_in_groups() {
        let (mut buckets, mut now, mut waits) = (Buckets::default(), SECOND, 0);
        for _ in 0..10_000 {
            let delay = buckets.take(table(1_000, 0), 0, now).expect("one client never waits long");
            (now, waits) = (now + delay, waits + u64::from(!delay.is_zero()));
        }
        assert_eq!((now - SECOND + BURST, waits), (10 * SECOND, 9_900 / limits::QUOTA_STEP_MILLIS));
    }

    #[test]
    fn a_large_write_passes_and_only_the_next_writes_pay_for_it() {
        let mut buckets = Buckets::default();
        assert_eq!(buckets.take(table(0, 1_000), 20_000, SECOND), Ok(Duration::ZERO));
        assert_eq!([0, 1].map(|bytes| buckets.take(table(0, 1_000), bytes, SECOND)), [Ok(Duration::ZERO), Err(TOO_MUCH)]);
        assert_eq!(buckets.take(table(0, 1_000), 1, 20 * SECOND), Ok(SECOND - BURST));
        assert_eq!(buckets.take(table(0, 2_000), 1, 20 * SECOND), Ok(Duration::ZERO), "the quota was raised");
    }

    #[test]
    fn a_crowd_is_refused_beyond_the_longest_delay_and_leaves_no_debt() {
        let mut buckets = Buckets::default();
        assert_eq!((0..1_000).filter(|_| buckets.take(table(10, 0), 0, SECOND).is_ok()).count(), 52);
        assert_eq!(buckets.take(table(10, 0), 0, SECOND), Err(TOO_MANY));
        assert_eq!(buckets.take((TableId(2), table(10, 0).1), 0, 12 * SECOND), Ok(Duration::ZERO));
        assert_eq!(buckets.0.len(), 1);
    }
}
