//! The leader keeps its shard's [stream state](State) in line with the catalog, and the stream's clock moving.
//!
//! While a table has a stream, a leader evaluates nothing until its shard has the right role. So a clone takes no write and removes no expired
//! key before it is a standby.

use super::{
    holds,
    maintenance::{Kept, Maintenance},
    prefetch::Purpose,
};
use crate::{
    change_stream::{Question, limits},
    host::{
        env::Env,
        shard::{
            context::LoopContext,
            raft::promise::{self, Promises},
            replica::Replica,
        },
    },
};
use bytes::Bytes;
use strata_archive::limits::{CLOCK_ERROR_MS, COMMON_END_HEARTBEAT_MS, STREAM_HEARTBEAT_MS};
use strata_base::{
    Hlc, StreamRole,
    planted::{Mistake, planted},
};
use strata_engine::tablet::{TabletChange, TabletFamily};
use strata_kv::{
    format::change_stream::{Position, Role, State},
    upkeep::role::Wanted,
};
use strata_node_api::{MirrorReport, SourceStream, StreamReport, Table, TablePosition, TableState, stream_name};

/// What a leader knows of its shard's stream, in this term.
#[derive(Default)]
pub(crate) struct Stream {
    /// None until it was read.
    state: Option<State>,
    /// That state holds once this index is applied.
    valid_from: u64,
    /// Whether it holds, and is what the catalog wants.
    is_settled: bool,
    /// Whether everything else waits for that.
    pub(super) holds_steps: bool,
    pub(in crate::host::shard) promises: Promises,
    /// A reader waits for this HLC.
    wanted: Hlc,
    /// The highest HLC that readers have seen in the table's logs.
    reached: Hlc,
    /// When [`catch_up`] last ran, in monotonic milliseconds.
    paced_at_ms: Option<u64>,
    /// When the last clock tick began, in monotonic milliseconds.
    ticked_ms: u64,
    /// The mirror's last report, and when it came.
    mirror: Option<(u64, MirrorReport)>,
    /// The position of the whole table in that report.
    table_position: Option<Position>,
}

impl Stream {
    /// Whether commands must look the state up.
    pub(crate) fn may_be_on(&self) -> bool {
        !self.is_settled || self.settled().is_some()
    }

    /// The applied state, if the stream is on.
    pub(crate) fn settled(&self) -> Option<&State> {
        self.state.as_ref().filter(|state| self.is_settled && state.role != Role::Off)
    }

    /// Follows a batch that is written to the tablet.
    pub(super) fn apply(&mut self, changes: &[TabletChange]) {
        if let Some(state) = self.state.as_mut().filter(|state| state.role == Role::Standby || !self.is_settled) {
            let written = |change: &TabletChange| {
                if let TabletChange::Put(TabletFamily::Meta, key, value) = change { State::written_by(key, value) } else { None }
            };
            *state = changes.iter().rev().find_map(written).unwrap_or(*state);
        }
    }

    pub(crate) fn want_tick(&mut self, question: &Question) {
        self.wanted = self.wanted.max(question.wanted);
        self.reached = self.reached.max(question.reached.unwrap_or_default());
    }

    /// How far the HLC may advance for the real time since the last call, in milliseconds.
    fn pace(&mut self, monotonic_ms: u64) -> u64 {
        let elapsed_ms = self.paced_at_ms.replace(monotonic_ms).map_or(0, |at_ms| monotonic_ms.saturating_sub(at_ms));
        elapsed_ms.min(limits::PACED_STEP_MILLIS_MAX) * limits::JUMP_MARGIN / (limits::JUMP_MARGIN + 1)
    }

    pub(crate) fn hear_mirror(&mut self, now_ms: u64, reason: &Bytes, message: &Bytes, positions: &[Bytes]) {
        let [position, source] = [0, 1].map(|nth| positions.get(nth).and_then(|position| Position::from_bytes(position)));
        let source = source.map(|Position { stream, id }| SourceStream { id: stream_name(stream), since_ms: id.millis() });
        self.table_position = position;
        let text = |bytes: &Bytes| String::from_utf8_lossy(&bytes[..bytes.len().min(limits::MIRROR_REPORT_BYTES_MAX)]).into_owned();
        self.mirror = Some((now_ms, MirrorReport { reason: text(reason), message: text(message), source }));
    }

    pub(crate) fn report<T>(&self, env: &Env<T>) -> Option<StreamReport> {
        let &State { role, stream, position, demoted, .. } = self.settled()?;
        let is_standby = role == Role::Standby;
        let position_ms = if [0, stream].contains(&position.stream) { demoted.millis() } else { position.id.millis() };
        let of_table = self.table_position.filter(|of_table| is_standby && of_table.stream == position.stream);
        let is_recent = |(heard_ms, _): &&(u64, _)| env.now.monotonic_ms < heard_ms + limits::MIRROR_REPORT_MILLIS;
        Some(StreamReport {
            id: stream_name(stream),
            is_standby,
            follows: (is_standby && position.stream != 0).then(|| stream_name(position.stream)),
            position_ms,
            lag_millis: if is_standby { env.now_ms.saturating_sub(position_ms) } else { 0 },
            table: of_table
                .map(|Position { id, .. }| TablePosition { position_ms: id.millis(), lag_millis: env.now_ms.saturating_sub(id.millis()) }),
            mirror: self.mirror.as_ref().filter(is_recent).map(|(_, report)| report.clone()),
        })
    }
}

/// In each turn of a replica, before anything is evaluated.
pub(in crate::host::shard) fn watch<T>(replica: &mut Replica<T>, cx: &mut LoopContext<'_, T>) {
    if !replica.is_serving() {
        return;
    }
    let (catalog, table) = (cx.node.routes.catalog(), cx.node.table_of(replica.shard));
    let loaded = catalog.table(table).filter(|table| table.load.is_some());
    // Its stream must begin behind every id of the table that it replaces, or a consumer would miss the switch.
    let is_early = loaded.is_some_and(|table| table.state == TableState::Staged || cx.node.routes.is_switching(table.name.as_bytes()));
    let is_staged_seed = is_early && loaded.is_some_and(Table::is_seeded);
    let role =
        if is_staged_seed { catalog.role_of(table).or(Some(StreamRole::Standby)) } else { catalog.role_of(table).filter(|_| !is_early) };
    let wanted = Wanted { stream: cx.stream_of(table), catalog_version: catalog.version, role, cut: None, is_staged_seed };
    let is_met = |stream: &Stream| stream.state.is_some_and(|state| wanted.is_met_by(&state));
    let mut is_draining = false;
    if replica.applied.index >= replica.writes.stream.valid_from && !is_met(&replica.writes.stream) {
        is_draining = settle(replica, cx, wanted, loaded.is_some());
    }
    let stream = &mut replica.writes.stream;
    stream.is_settled = replica.applied.index >= stream.valid_from && is_met(stream);
    // A node that may not propose the role refuses all writes, and must go on saying why.
    stream.holds_steps = !stream.is_settled && !is_draining && role.is_some() && cx.may_maintain(Purpose::Stream);
}

/// Returns whether transactions across shards must end first. The shard goes on in its old role until then.
fn settle<T>(replica: &mut Replica<T>, cx: &mut LoopContext<'_, T>, mut wanted: Wanted, is_loaded: bool) -> bool {
    let is_archive_opening = !cx.node.identity.archive.is_null() && cx.archive.first.is_none() && cx.env.settings.tier.is_some();
    if is_archive_opening && wanted.role == Some(StreamRole::Standby) {
        return false;
    }
    let restored = cx.archive.first.as_ref().and_then(|first| first.shard(replica.shard)?.origin).map(|origin| origin.cut.hlc);
    let mut staged = cx.node.routes.catalog().loading().into_iter().flat_map(|table| &table.shards);
    wanted.cut = restored.or_else(|| Some(staged.find(|of| of.shard == replica.shard)?.origin?.hlc));
    (replica.writes.stream.is_settled, replica.writes.stream.holds_steps) = (false, false);
    let lead_ms = if is_loaded && wanted.role.is_some() && !wanted.is_staged_seed { CLOCK_ERROR_MS } else { 0 };
    match replica.run_maintenance(cx, &Maintenance::Stream { wanted, lead_ms }) {
        Some(Kept::Stream(state)) => {
            (replica.writes.stream.state, replica.writes.stream.valid_from) = (Some(*state), replica.writes.last_proposed());
            if !planted(Mistake::PromotedBehindSource) {
                replica.writes.raise_hlc(state.inherited_hlc());
            }
            // A standby has passed over the keys that were due.
            replica.writes.expiry.rewind();
            // A clone has discarded these rows.
            if state.role == Role::Standby && replica.writes.holds.table().has_rows() {
                replica.writes.must_drain = true;
                replica.writes.holds.unload();
            }
            cx.touch(replica.shard);
            false
        }
        Some(Kept::Held) => !holds::drain(replica, cx.env.tick),
        _ => false,
    }
}

/// After the queue was evaluated: makes a clock tick. That is a promise if a reader waits for it, and an entry if the shard has been silent for long.
pub(in crate::host::shard) fn tick_if_due<T>(replica: &mut Replica<T>, cx: &mut LoopContext<'_, T>) {
    let (closed, stream) = (promise::closed(replica), &replica.writes.stream);
    let last = replica.applied.hlc.max(replica.writes.proposed_hlc);
    let is_silent_for = |millis: u64| last.millis() + millis <= cx.env.now_ms;
    let needs_entry = (stream.settled().is_some() && is_silent_for(STREAM_HEARTBEAT_MS))
        || (is_silent_for(COMMON_END_HEARTBEAT_MS) && needs_common_end(replica, cx));
    let (is_awaited, now_ms) = (stream.settled().is_some() && last.max(closed) < stream.wanted, cx.env.now.monotonic_ms);
    if !(needs_entry || is_awaited) || now_ms < stream.ticked_ms + limits::TICK_MILLIS || !replica.may_step(cx) {
        return;
    }
    if !planted(Mistake::StreamAwaitsClocks) {
        // `wanted` alone must not move the HLC: a client can name any time.
        catch_up(replica, cx, stream.wanted.min(stream.reached));
    }
    if (!needs_entry && promise::ask(replica, cx)) || replica.propose_stamp(cx).is_some() {
        (replica.writes.stream.ticked_ms, replica.writes.stream.wanted) = (now_ms, Hlc::ZERO);
    }
}

/// Whether a restore may ask for the newest moment that all shards reach. The bucket cannot tell an idle shard from one that lags.
fn needs_common_end<T>(replica: &Replica<T>, cx: &LoopContext<'_, T>) -> bool {
    cx.node.routes.catalog().may_tear(cx.node.table_of(replica.shard)) && cx.archive.first.is_some()
}

/// Moves the HLC towards that of the table's other shards, which may be hours ahead of the clock.
///
/// Keys and locks expire by the HLC, and the next leader will not know of a jump. So with M = [`limits::JUMP_MARGIN`], the HLC advances at
/// M / (M + 1) of real time, and jumps only if that slower pace makes up for it before anything expires:
///
/// ```text
/// clock ── lead ──► goal ── at least M × lead ──► first expire time
/// ```
///
/// No TTL has more left than the distance from the clock to its expire time. At that pace, the way from the goal takes at least as long.
pub(super) fn catch_up<T>(replica: &mut Replica<T>, cx: &mut LoopContext<'_, T>, goal: Hlc) {
    let paced_ms = replica.writes.hlc.millis() + replica.writes.stream.pace(cx.env.now.monotonic_ms);
    let lead_ms = goal.millis().saturating_sub(cx.env.now_ms);
    // Any change of the leader can move the time by the clocks' error, too.
    let is_near = goal.millis() <= paced_ms || lead_ms <= CLOCK_ERROR_MS;
    let may_jump = is_near || !replica.may_expire_before(cx, goal.millis() + limits::JUMP_MARGIN * lead_ms);
    replica.writes.raise_hlc(if may_jump { goal } else { Hlc::from_millis(paced_ms) });
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::testing::Leader;
    use strata_base::ShardId;

    const SHARD: ShardId = ShardId(1);
    const HOUR_MS: u64 = 3_600_000;

    impl Leader {
        fn with_stream() -> Leader {
            let mut leader = Leader::new();
            leader.read(0, 1_000);
            leader.replica().writes.stream.state.get_or_insert_default().role = Role::Primary;
            leader
        }

        /// Leads a shard whose time is an hour ahead of the clock.
        fn ahead() -> Leader {
            let mut leader = Leader::with_stream();
            assert_eq!(leader.read(HOUR_MS, 200), (HOUR_MS, 0));
            leader.forget_term();
            leader
        }

        /// Keeps only what the next leader would read from the tablet.
        fn forget_term(&mut self) {
            let stream = &mut self.replica().writes.stream;
            *stream = Stream { state: stream.state, is_settled: true, ..Stream::default() };
        }

        fn replica(&mut self) -> &mut Replica<()> {
            self.host.first_loop_mut().replicas.get_mut(&SHARD).expect("it was created")
        }

        /// A reader waits so long for the time of another shard. Returns this shard's time and its number of keys.
        fn read(&mut self, goal_ms: u64, millis: u64) -> (u64, u64) {
            let wanted = Hlc::from_millis(goal_ms);
            let question = Question { after: Hlc::ZERO, place: None, wanted, reached: Some(wanted), bytes: 1 };
            for _ in 0..millis / limits::TICK_MILLIS {
                self.replica().writes.stream.want_tick(&question);
                self.tick();
            }
            let applied = &self.replica().applied;
            (applied.hlc.millis(), applied.counts.of(0).keys)
        }
    }

    #[test]
    fn a_reader_expires_no_key_early_and_waits_for_no_clock() {
        let mut leader = Leader::ahead();
        leader.run("SET lease 1 PX 3000");
        leader.run("SET later 1 EX 86400");
        let (shard_ms, keys) = leader.read(2 * HOUR_MS, 3_000);
        assert!((HOUR_MS + 2_000..=HOUR_MS + 3_000).contains(&shard_ms) && keys == 2, "{keys} keys at {shard_ms}");
        assert_eq!(leader.read(2 * HOUR_MS, 2_000), (2 * HOUR_MS, 1));
    }

    #[test]
    fn neither_an_earlier_reader_nor_an_earlier_pause_counts_against_a_ttl() {
        let mut leader = Leader::ahead();
        leader.read(HOUR_MS + 1, 10_000);
        leader.run("SET lease 1 PX 5000");
        assert_eq!(leader.read(HOUR_MS + 4_900, 200), (HOUR_MS + 281, 1));
        leader.forget_term();
        assert_eq!(leader.read(2 * HOUR_MS, 4_800), (HOUR_MS + 4_081, 1));
        assert_eq!(leader.read(2 * HOUR_MS, 3_000), (2 * HOUR_MS, 0));
    }

    #[test]
    fn a_jump_that_the_next_leader_does_not_know_shortens_no_ttl() {
        for (ttl_ms, jumps) in [(2_500, false), (8_000, false), (10_000, true), (20_000, true)] {
            let mut leader = Leader::with_stream();
            let start_ms = leader.now_ms;
            leader.run(&format!("SET lease 1 PX {ttl_ms}"));
            assert_eq!(leader.read(start_ms + 2_000, 200).0 == start_ms + 2_000, jumps, "{ttl_ms}");
            leader.forget_term();
            let (shard_ms, keys) = leader.read(HOUR_MS, ttl_ms - 200);
            assert!(shard_ms <= start_ms + ttl_ms && keys == 1, "{ttl_ms}: {keys} keys at {shard_ms}");
        }
    }
}
