//! `promote`: the next step of a switchover, from both clusters as they are now. So the command may be interrupted and repeated.
//!
//! ```text
//! they are a healthy pair ─► the standby gets role Primary, and waits ─► the primary gets role Standby ─► the shards take over ─► it follows them
//! ```
//!
//! No write is lost whatever this decides, since the shards check for themselves. These checks keep writes from pausing for long.

use super::{View, fields};
use crate::{
    Result,
    kubectl::{name, namespace},
    limits::SWITCHOVER_LAG_SECONDS_MAX,
};
use serde::Serialize;
use serde_json::{Value, json};
use std::fmt;
use strata_crds::{CurrentRole, KVCluster, Role, StreamSpec, StreamStatus};

/// A table in one of the two clusters.
pub struct Side<'a> {
    cluster: &'a KVCluster,
    spec: StreamSpec<'a>,
}

#[derive(Debug, PartialEq)]
pub enum Next {
    Wait(String),
    /// Give the standby the role Primary.
    Promote,
    /// Give the old primary the role Standby.
    Demote,
    Done,
}

impl<'a> Side<'a> {
    pub fn of(cluster: &'a KVCluster, table: &str) -> Result<Side<'a>> {
        let has_stream = |table: &str| cluster.status.as_ref().is_some_and(|status| status.stream(table).is_some());
        let with_changes = || cluster.spec.streams().filter(|stream| stream.changes == Some(true) || has_stream(stream.table));
        let spec = with_changes().find(|stream| stream.table == table).ok_or_else(|| {
            let others = with_changes().map(|stream| stream.table).collect::<Vec<_>>().join(", ");
            let remedy = if others.is_empty() { "none of its tables has them".to_owned() } else { format!("give --table one of {others}") };
            format!("KVCluster {} has no table {table} with changes: {remedy}", name(cluster))
        })?;
        Ok(Side { cluster, spec })
    }

    /// None unless the operator has seen the current spec.
    fn status(&self) -> Option<&'a StreamStatus> {
        let status = self.cluster.status.as_ref().filter(|status| self.cluster.metadata.generation == Some(status.observed_generation));
        status?.stream(self.spec.table)
    }

    /// The declared role. Without one, a standby stays a standby.
    fn role(&self) -> Role {
        let is_standby = self.status().is_some_and(|status| status.position.is_some());
        self.spec.role.unwrap_or(if is_standby { Role::Standby } else { Role::Primary })
    }

    fn level(&self) -> Option<i32> {
        Some(self.cluster.status.as_ref()?.feature_level?.current)
    }

    /// A warning if the cluster still needs the bucket that it was cloned from.
    pub fn dependency(&self) -> Option<String> {
        self.cluster.status.as_ref()?.depends_on_source.as_ref()?;
        Some(format!("some data of {self} lies only in the bucket of its source: keep that bucket until its KVRestore is Independent"))
    }

    /// A JSON patch that sets the role. It fails if the spec has changed since it was read.
    pub fn patch(&self, role: Role, removes_mirror: bool) -> Value {
        let index = self.cluster.spec.tables.iter().position(|table| table.name == self.spec.table);
        let at = index.map_or_else(|| "/spec".to_owned(), |index| format!("/spec/tables/{index}"));
        let steps = [
            json!({"op": "test", "path": "/metadata/uid", "value": self.cluster.metadata.uid}),
            json!({"op": "test", "path": "/metadata/generation", "value": self.cluster.metadata.generation}),
            json!({"op": "add", "path": format!("{at}/role"), "value": role}),
        ];
        steps
            .into_iter()
            .chain((removes_mirror && self.spec.mirror.is_some()).then(|| json!({"op": "remove", "path": format!("{at}/mirror")})))
            .collect()
    }
}

impl fmt::Display for Side<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}/{}", namespace(self.cluster), name(self.cluster))
    }
}

/// The next step of a forced promotion. A table that is a primary already keeps its mirror.
pub fn forced(new: &Side<'_>) -> Next {
    match new.status() {
        Some(status) if status.role == CurrentRole::Primary && new.role() == Role::Primary => Next::Done,
        _ if new.spec.mirror.is_some() || new.spec.role.is_none() => Next::Promote,
        _ => Next::Wait(format!("waiting for all shards of {new} to take writes")),
    }
}

/// The next step of a planned switchover from `old` to `new`.
pub fn planned(new: &Side<'_>, old: &Side<'_>) -> Result<Next> {
    if new.cluster.metadata.uid == old.cluster.metadata.uid {
        return Err("name the old primary with --from, --from-namespace or --from-context; if it is lost, use --force".to_owned());
    }
    if let Some(side) = [new, old].into_iter().find(|side| side.spec.mirror.is_none()) {
        return Err(format!("table {} of {side} has no mirror: a switchover needs one in each cluster, to the other", side.spec.table));
    }
    let is_known = |status: &&StreamStatus| status.role != CurrentRole::Unknown;
    let (Some(heir), Some(source)) = (new.status().filter(is_known), old.status().filter(is_known)) else {
        return Ok(Next::Wait("waiting for both operators to report the roles of all shards".to_owned()));
    };
    let wait = |what: &str, of: &StreamStatus| Ok(Next::Wait(format!("waiting for {what} ({}: {})", of.reason, of.message)));
    let is_following = [StreamStatus::FOLLOWING, StreamStatus::PROMOTION_PENDING].contains(&&heir.reason[..]);
    match (new.role(), old.role()) {
        (Role::Primary, Role::Standby) if heir.follows == heir.id && source.follows == heir.id => {
            Ok(Next::Wait(format!("{new} was demoted, and {old} has not taken over: finish that switchover before you switch back")))
        }
        (Role::Primary, Role::Standby) if heir.role != CurrentRole::Primary => wait("the last changes to arrive", heir),
        (Role::Primary, Role::Standby) if source.follows != heir.id => wait("the old primary to follow the new one", source),
        (Role::Primary, Role::Standby) => Ok(Next::Done),
        (Role::Primary, Role::Primary) if heir.role == CurrentRole::Primary => {
            Err(format!("both {new} and {old} have role Primary, and the first takes writes: choose one, and seed or clone the other anew"))
        }
        _ if !is_following || heir.follows.is_none() || heir.follows == heir.id => wait("the standby to follow", heir),
        _ if heir.follows != source.id => {
            Err(format!("{new} does not follow {old}: compare id and follows in their status.mirror, and check --from"))
        }
        // Nobody takes writes, so no check could shorten the pause.
        (Role::Standby, Role::Standby) => Ok(Next::Promote),
        _ if old.level() < new.level() => {
            Err(format!("{old} could not follow a primary with a higher feature level: raise its spec.featureLevel"))
        }
        _ if source.role != CurrentRole::Primary || source.reason != StreamStatus::PRIMARY => wait("the old primary's mirror", source),
        _ if heir.lag_seconds > Some(SWITCHOVER_LAG_SECONDS_MAX) => {
            Ok(Next::Wait(format!("waiting for the lag of {} s to fall to {SWITCHOVER_LAG_SECONDS_MAX} s", heir.lag_seconds.unwrap_or(0))))
        }
        (Role::Standby, Role::Primary) => Ok(Next::Promote),
        (Role::Primary, Role::Primary) if heir.role == CurrentRole::Promoting => Ok(Next::Demote),
        (Role::Primary, Role::Primary) => wait("the standby to be ready to take over", heir),
    }
}

/// The result.
#[derive(Serialize)]
pub struct Promotion {
    pub table: String,
    pub primary: String,
    pub standby: Option<String>,
    /// What a forced promotion has lost.
    pub loss: Option<String>,
}

impl View for Promotion {
    fn text(&self) -> String {
        let (table, primary) = (Some(self.table.clone()), Some(self.primary.clone()));
        fields([("Table", table), ("Primary", primary), ("Standby", self.standby.clone()), ("Lost", self.loss.clone())])
            + "Point the writers to the primary, and copy role and mirror into your manifests.\n"
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A cluster whose table is `DECLARED-ROLE ROLE FOLLOWS LAG REASON`. Its stream has its name.
    fn cluster(name: &str, words: &str) -> KVCluster {
        let [declared, role, follows, lag, reason] = words.split(' ').collect::<Vec<_>>()[..] else { panic!("{words} has not five words") };
        let text = format!(
            "{{metadata: {{name: {name}, uid: {name}, generation: 2}},
              spec: {{version: 0.1.0, nodes: 3, storage: {{size: 1Gi}},
                tables: [{{name: other}}, {{name: carts, changes: true, role: {declared}, mirror: {{address: 'a:1'}}}}]}},
              status: {{observedGeneration: 2,
                mirror: {{tables: [{{table: carts, id: {name}, role: {role}, follows: {follows}, lagSeconds: {lag}, reason: {reason}}}]}}}}}}"
        );
        serde_yaml_ng::from_str(&text).expect("it is a KVCluster")
    }

    fn side(cluster: &KVCluster) -> Side<'_> {
        Side::of(cluster, "carts").expect("it has the table")
    }

    fn check(new: &KVCluster, old: &KVCluster, expected: &str) {
        let next = format!("{:?}", planned(&side(new), &side(old)));
        assert!(next.contains(expected), "{next} lacks {expected:?}");
    }

    const PRIMARY: &str = "Primary Primary ~ ~ Primary";
    const STANDBY: &str = "Standby Standby east 0 Following";
    const PENDING: &str = "Primary Promoting east 0 PromotionPending";
    const DEMOTED: &str = "Standby Standby east 0 AwaitingPromotion";

    #[test]
    fn a_switchover_goes_on_from_every_state_and_demotes_only_for_a_ready_standby() {
        for (new, old, expected) in [
            (STANDBY, PRIMARY, "Ok(Promote)"),
            ("Primary Standby east 0 Following", PRIMARY, "ready to take over"),
            (PENDING, PRIMARY, "Ok(Demote)"),
            (PENDING, DEMOTED, "last changes"),
            (PRIMARY, DEMOTED, "follow the new one"),
            (PRIMARY, "Standby Standby west 0 Following", "Ok(Done)"),
            (STANDBY, DEMOTED, "Ok(Promote)"),
            ("Primary Promoting west 0 AwaitingPromotion", "Standby Standby west 0 Following", "finish that switchover"),
            ("Standby Standby north 0 Following", PRIMARY, "does not follow"),
            ("Primary Promoting east 60 PromotionPending", PRIMARY, "lag of 60 s"),
            ("Primary Promoting east 0 SourceUnavailable", PRIMARY, "SourceUnavailable"),
            ("Primary Unknown east 0 Following", PRIMARY, "both operators"),
            (STANDBY, "Primary Primary ~ ~ SourceAccessDenied", "SourceAccessDenied"),
            (PRIMARY, PRIMARY, "choose one"),
        ] {
            check(&cluster("west", new), &cluster("east", old), expected);
        }
        let (new, mut old) = (cluster("west", PENDING), cluster("east", PRIMARY));
        check(&new, &new, "--from");
        old.metadata.generation = Some(3);
        check(&new, &old, "both operators");
        old.spec.tables[1].mirror = None;
        check(&new, &old, "has no mirror");
    }

    #[test]
    fn a_table_without_changes_is_refused_with_those_that_have_them() {
        let refusal = Side::of(&cluster("west", STANDBY), "default").err().expect("it has no changes").to_string();
        assert_eq!(refusal, "KVCluster west has no table default with changes: give --table one of carts");
    }

    #[test]
    fn a_clone_that_needs_its_source_is_warned_of() {
        let mut west = cluster("west", STANDBY);
        assert_eq!(side(&west).dependency(), None);
        west.status.get_or_insert_default().depends_on_source = serde_yaml_ng::from_str("{absentBytes: 3, deferredBytes: 4}").ok();
        assert!(side(&west).dependency().is_some_and(|warning| warning.contains("keep that bucket")));
    }

    #[test]
    fn force_promotes_a_standby_whose_manifest_lost_its_fields() {
        let mut west = cluster("west", STANDBY);
        let table = &mut west.spec.tables[1];
        (table.role, table.mirror, table.changes) = (None, None, None);
        assert_eq!(forced(&side(&west)), Next::Promote);
        assert_eq!(side(&west).patch(Role::Primary, true).get(3), None, "there is no mirror to remove");
    }

    #[test]
    fn force_removes_the_mirror_of_a_standby_only() {
        let steps = [STANDBY, PENDING, PRIMARY].map(|words| forced(&side(&cluster("west", words))));
        assert_eq!(steps, [Next::Promote, Next::Promote, Next::Done]);
        let patch = side(&cluster("west", STANDBY)).patch(Role::Primary, true);
        assert_eq!(patch[3], json!({"op": "remove", "path": "/spec/tables/1/mirror"}));
    }
}
