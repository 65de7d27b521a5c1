//! `status` and `moves`: what the operator says of a cluster.

use super::{View, cell, fields, interval, section, size, table};
use serde::Serialize;
use strata_crds::{
    ColdRequests, KVCluster, KVClusterStatus, MemberStatus, RecoveryStatus, ScrubStatus, ShardsStatus, StreamStatus, TieringStatus,
    WorkStatus,
};

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Status {
    name: String,
    namespace: String,
    /// Whether the status describes the current spec.
    is_current: bool,
    status: KVClusterStatus,
}

impl Status {
    pub fn of(cluster: KVCluster) -> Status {
        let (metadata, status) = (cluster.metadata, cluster.status.unwrap_or_default());
        let is_current = metadata.generation == Some(status.observed_generation);
        Status { name: metadata.name.unwrap_or_default(), namespace: metadata.namespace.unwrap_or_default(), is_current, status }
    }
}

impl View for Status {
    fn text(&self) -> String {
        let status = &self.status;
        let ready = status.conditions.iter().find(|condition| condition.type_ == "Ready");
        let summary = fields([
            ("Cluster", Some(format!("{}/{}", self.namespace, self.name))),
            (
                "Warning",
                (!self.is_current)
                    .then(|| "the operator has not seen the current spec; check that it runs and watches this namespace".to_owned()),
            ),
            ("Phase", Some(format!("{:?}", status.phase))),
            ("Ready", ready.map(|ready| format!("{} ({})", ready.status, ready.reason))),
            ("Warning", status.conditions.iter().find(|one| one.type_ == "ReplicasSpread").map(|one| one.message.clone())),
            ("Warning", status.conditions.iter().find(|one| one.type_ == "ScriptRightsStated").map(|one| one.message.clone())),
            ("Warning", status.conditions.iter().find(|one| one.type_ == "LoadSpread").map(|one| one.message.clone())),
            ("Warning", status.conditions.iter().find(|one| one.type_ == "DisksFast").map(|one| one.message.clone())),
            ("Warning", status.conditions.iter().find(|one| one.type_ == "WithinQuotas").map(|one| one.message.clone())),
            ("Nodes", status.nodes_ready.clone()),
            ("Shards", status.shards.as_ref().map(shards)),
            ("Feature level", status.feature_level.map(|level| format!("{} (supported: {})", level.current, cell(level.supported)))),
            ("Restorable", status.recovery.as_ref().map(recovery)),
            ("Tiering", status.tiering.as_ref().map(|tiering| self::tiering(tiering, status.shards.as_ref()))),
            ("Hot data", status.tiering.as_ref().map(|tiering| format!("{}, {} keys", size(tiering.hot_bytes), tiering.hot_keys))),
            ("Cold data", status.tiering.as_ref().map(cold_data)),
            ("Cold requests", status.tiering.as_ref().map(|tiering| cold_requests(tiering.requests))),
            ("Restore", status.restore.as_ref().map(|restore| format!("{}% of {}", restore.percent, size(restore.bytes_total)))),
            ("Needs source", status.depends_on_source.as_ref().map(|source| source.reason.clone())),
            (
                "Rollout",
                status
                    .update
                    .as_ref()
                    .map(|update| format!("{} of {} pods, next: {}", update.done, update.total, cell(update.current.as_ref()))),
            ),
        ]);
        let next = status.update.as_ref().and_then(|update| update.current.as_deref());
        let problems = status.problems.iter().map(|problem| format!("{:?} since {}: {}", problem.class, problem.since.0, problem.message));
        [
            summary + "\n",
            table(["POD", "ZONE", "STATE", "VERSION", "LEADERS", "REPLICAS", "DISK"], status.members.iter().map(member)),
            section("Tables", status.tables.iter().map(|table| format!("{}: {:?}, {} shards", table.name, table.phase, table.shards))),
            section("Roles", status.mirror.iter().flat_map(|mirror| &mirror.tables).map(role)),
            section("Last scrub", status.members.iter().filter_map(scrub)),
            section("Problems", problems),
            section("Gaps in the archive", status.recovery.iter().flat_map(|recovery| &recovery.gaps)),
            section("Transactions across shards that the restore may have torn", status.torn.iter().map(interval)),
            section(
                "Holds",
                status.cleanup.iter().flat_map(|cleanup| &cleanup.holds).map(|hold| format!("{}: {:?}", hold.name, hold.state)),
            ),
            section("Cleanup held back by", status.cleanup.iter().flat_map(|cleanup| &cleanup.held_by)),
            section(
                &format!("Restart of {} blocked by", next.unwrap_or("the next pod")),
                status.update.iter().flat_map(|update| &update.blocked_by),
            ),
            section("Waiting", &status.waiting),
        ]
        .concat()
    }
}

fn shards(ShardsStatus { total, led, unknown, under_replicated, .. }: &ShardsStatus) -> String {
    format!("{led} of {total} have a leader, {under_replicated} under-replicated, {unknown} unknown")
}

fn role(StreamStatus { table, role, lag_seconds, reason, message, .. }: &StreamStatus) -> String {
    let lag = lag_seconds.map(|lag| format!(", {lag} s behind")).unwrap_or_default();
    let mirror = if reason.is_empty() { String::new() } else { format!(" ({reason}: {message})") };
    format!("{table}: {role:?}{lag}{mirror}")
}

fn scrub(member: &MemberStatus) -> Option<String> {
    let ScrubStatus { completed, damaged_files, findings } = member.scrub.as_ref()?;
    let findings = if findings.is_empty() { String::new() } else { format!(": {}", findings.join("; ")) };
    Some(format!("{}: {}, {damaged_files} damaged files{findings}", member.pod, completed.0))
}

fn recovery(recovery: &RecoveryStatus) -> String {
    let [earliest, latest] = [&recovery.earliest, &recovery.latest].map(|time| cell(time.as_ref().map(|time| time.0)));
    let estimate = recovery.estimated_restore_seconds.map(|seconds| format!(", about {seconds} s to restore")).unwrap_or_default();
    format!("{earliest} to {latest}, {} not archived{estimate}", size(recovery.bytes_at_risk))
}

fn tiering(TieringStatus { cold_after, row_tables, counted_shards, .. }: &TieringStatus, shards: Option<&ShardsStatus>) -> String {
    let rows = if row_tables.is_empty() { "no rows move".to_owned() } else { format!("rows move in {}", row_tables.join(", ")) };
    // An older operator states no count.
    let total = shards.map(|shards| shards.total).filter(|total| (1..*total).contains(counted_shards));
    let counted = total.map(|total| format!("; only {counted_shards} of {total} shards are counted so far"));
    format!("cold after {cold_after}, {rows}{}", counted.unwrap_or_default())
}

fn cold_data(TieringStatus { cold_bytes, cold_keys, cold_rows, dead_bytes, .. }: &TieringStatus) -> String {
    format!("{}, {cold_keys} keys; {cold_rows} rows in slabs; {} dead", size(*cold_bytes), size(*dead_bytes))
}

fn cold_requests(ColdRequests { reads, writes, rewrites, uploads }: ColdRequests) -> String {
    format!("{reads} for reads, {writes} for writes, {rewrites} for rewrites, {uploads} uploads, since each node started")
}

fn member(member: &MemberStatus) -> [String; 7] {
    let state = if member.quarantine.is_some() { "Quarantined".to_owned() } else { format!("{:?}", member.state) };
    let if_reported = |count: i32| cell(member.silent_since.is_none().then_some(count));
    [
        member.pod.clone(),
        cell(Some(&member.zone)),
        format!("{state}{}", if member.leaving { ",Leaving" } else { "" }),
        cell(member.version.as_ref()),
        if_reported(member.leaders),
        if_reported(member.replicas),
        cell(member.disk_used_percent.map(|percent| format!("{percent}%"))),
    ]
}

#[derive(Serialize)]
pub struct Moves {
    work: Vec<WorkStatus>,
    waiting: Vec<String>,
}

impl Moves {
    pub fn of(cluster: KVCluster) -> Moves {
        let KVClusterStatus { work, waiting, .. } = cluster.status.unwrap_or_default();
        Moves { work, waiting }
    }
}

impl View for Moves {
    fn text(&self) -> String {
        let bar = |percent: i32| format!("[{:.<10}] {percent}%", "#".repeat(percent.clamp(0, 100) as usize / 10));
        let row = |work: &WorkStatus| {
            let end = cell(work.expected_end.as_ref().map(|end| end.0));
            [work.shard.clone(), cell(work.from.as_ref()), work.to.clone(), cell(work.percent.map(bar)), end, work.why.clone()]
        };
        let moves = match &self.work[..] {
            [] => "No replica is being copied.\n".to_owned(),
            work => table(["SHARD", "FROM", "TO", "COPIED", "EXPECTED-END", "WHY"], work.iter().map(row)),
        };
        moves + &section("Waiting", &self.waiting)
    }
}
