//! Golden scripts for decisions: `testdata/decide/*.txt`, one behaviour each.
//!
//! ```text
//! # The first sentence says the intent.
//!
//! cluster with 2 shards                  the KVCluster orders, three nodes in zones a, b and c; `with 4 nodes` for another number
//! pod orders-a-0 holds a1                its node reports; a store not seen before is empty
//! pod orders-a-0 belongs a1 7             its store is of cluster shop and incarnation 7, with two shards on a1, b1 and c1
//! pod orders-a-0 silent                  it runs, and does not report; or `starting`, which is to run nothing yet; `started` just now
//! pod orders-a-0 restarted                its process is another one, and remembers no order
//! pod orders-a-0 outdated                it was made from an older template; or `crashed`; or `unbound`, placed without its volume
//! archive                                the cluster declares one, in the bucket of the object store s3, which is empty
//! archive removed                        it declares none any more
//! archive abandoned                      spec.archive.abandon names the first archive, at the newest level
//! shard 0 checkpointed at 4000           its leader reports a checkpoint with a last write at this time
//! bucket Dns                             it fails with this class; or `bucket answers`, `bucket missing` for no KVObjectStore
//! bucket holds 7 of old-uid until 9000   an incarnation of two shards, its KVCluster, and its last write; `at PATH` for another path
//! bucket loses KEY                       an object is gone; `damages KEY` for one that is no longer what was stored
//! restoreRef Latest from PATH            the cluster names a KVRestore of this target: Latest, or a time in milliseconds; `or latest`
//! source at URL                          that KVRestore names the object store east, at this endpoint; `sourceStoreRef` gives it to the nodes
//! standby                                the default table is declared one
//! kvcluster old-uid lives                another KVCluster of the namespace exists; `goes` when it is deleted
//! pod orders-a-0 restores 40/100         how far its restore is; `restores ready`, `restores failed Damaged KEY`
//! attachFirst                            restores serve before all files are there
//! pod orders-a-0 needs files 40          of the source, out of 100 bytes for each replica; with a class, one fails; or `checkpoint`, `cold values`, `nothing`
//! pod orders-a-0 archives published      how its archive is: claiming, published, `watching X`, `refused`, `failing AccessDenied`
//! shard 0 archived until 5000 risk 10    what its leader says of the bucket
//! storage 2Gi                            how large volumes are declared to be
//! volumes expanded                       Kubernetes has done it; `set orders-a gone` once a deleted StatefulSet is
//! set orders-a scaled to 0                somebody did so by hand; `claim orders-a-0 deleted` likewise
//! networkPolicy false                    none is wanted; `leases false` changes what pods are made from
//! kubernetes rejects KIND WORDS          what the API server says to every change of this kind; `kubernetes accepts KIND`
//! clock 60                               so many seconds later
//! nodes live at 4000                     the time of their shards, in milliseconds
//! shard 0 behind 12000                   a replica has not kept up with the leader for so many milliseconds; or `keeps up`
//! shard 0 copied 40/100                  how much its newest member has of its files; all of them, and it keeps up
//! shard 0 leaderless 6000                no replica that reports has known a leader for so many milliseconds
//! pod orders-a-0 unreachable REASON      it runs, and the operator cannot ask it
//! pod orders-a-0 missing 11               it is silent, and the other nodes have not heard it for so many minutes
//! pod orders-a-0 joined                  its store belongs to cluster shop and incarnation 7, and has no replicas
//! pod orders-a-0 reloads                 its node reads the certificates that are mounted now
//! secret authority deleted               or `certificates`: somebody deleted the Secret
//! annotation monday                      somebody asks for other certificates
//! state deleted                          somebody deletes the ConfigMap that orders follow from; or `saved`, and later `restored`
//! policy InitOnly                        what is allowed
//! shard 0 led by a1                      elections turn out like this
//! > pass                                 what is decided, and then done
//! > look                                 what is decided, and not done
//! > restart operator                     another process takes over
//! ```
//!
//! An answer ends at an empty line, a comment or a command; a sentence never follows one directly. Stores are called a1, b1, …: hexadecimal ids, shown without leading zeros. Objects are shown by kind and name.
//! `UPDATE=1 cargo test -p strata-operator` records the answers anew.

mod classes;
mod dns;
mod kubernetes;
mod large;
mod nodes;
mod standby;
mod trouble;

pub use kubernetes::subject;

use crate::bucket;
use nodes::restoring;
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Write,
    sync::Arc,
};
use strata_archive::store::{ErrorClass, MemoryObjects, ObjectError};
use strata_base::{Epoch, PeerId, ShardId, StoreId};
use strata_crds::{BootstrapPolicy, KVCluster, KVClusterStatus, Reference, Slots};
use strata_node_api::{
    ArchiveReport, ClaimState, DiskReport, Member, NodeState, ObjectProblem, Order, OrderKind, Report, ShardArchive, SourceNeed, Trust,
};
use strata_operator::{
    bucket::Inquiry,
    decide::{decide, question, reject},
    decision::{Act, Decision},
    observation::{Defaults, Observation, PodFact, RestoreFact, StoreFact},
    state::{OperatorState, PersistedPlan},
};

struct World {
    seen: Observation,
    nodes: BTreeMap<String, Report>,
    transitions: u64,
    bucket: Arc<MemoryObjects>,
    failing: Option<ErrorClass>,
    rejections: BTreeMap<String, String>,
    saved: Option<OperatorState>,
    /// Authorities and certificates that were made so far.
    issued: u32,
}

fn empty_node(store: StoreId, pod: &str) -> Report {
    Report {
        tables: None,
        version: "0.1.0".to_owned(),
        newest_level: strata_base::FeatureLevel::NEWEST,
        takes_outlines: true,
        takes_peer_ips: true,
        may_add_archive: true,
        stored_level: Default::default(),
        is_log_full: false,
        load: None,
        integrity: Default::default(),
        store,
        life: 1,
        state: NodeState::Empty,
        epoch: Epoch(0),
        zone: pod.split('-').nth(1).unwrap_or_default().to_owned(),
        uptime_millis: 1_000,
        evicted_millis: 0,
        clock_offset_millis: 0,
        time_millis: None,
        disk: DiskReport { total_bytes: 100, free_bytes: 90, ..DiskReport::default() },
        shards: Vec::new(),
        heard: Vec::new(),
        problems: Vec::new(),
        archive: None,
        restore: None,
        trust: Trust::default(),
        banned: Default::default(),
    }
}

impl World {
    fn new() -> World {
        let cluster: KVCluster = serde_yaml_ng::from_str(
            "{apiVersion: strata.dev/v1alpha1, kind: KVCluster, metadata: {name: orders, namespace: shop, uid: the-uid, generation: 1},
              spec: {version: 0.1.0, featureLevel: 1, nodes: 3, zones: [a, b, c], shards: 2, storage: {size: 1Gi},
                     balance: {leaders: {dnsDelay: 1ms}}}}",
        )
        .expect("the fixture is a KVCluster");
        let seen = Observation {
            identity: "operator/1".to_owned(),
            lease_transitions: 1,
            defaults: Defaults { node_image: "strata".to_owned(), operator_namespace: None },
            namespace_uid: "namespace-uid".to_owned(),
            living: BTreeSet::from(["the-uid".to_owned()]),
            ..Observation::of(cluster, "2026-01-01T00:00:00Z".parse().expect("the fixture is a time"))
        };
        World {
            seen,
            nodes: BTreeMap::new(),
            transitions: 1,
            bucket: Arc::default(),
            failing: None,
            rejections: BTreeMap::new(),
            saved: None,
            issued: 0,
        }
    }

    fn sentence(&mut self, words: &[&str]) {
        match words {
            ["cluster", "with", "one", "slot"] => self.seen.cluster.spec.slots = Slots::One,
            ["cluster", "with", nodes, "nodes"] => self.seen.cluster.spec.nodes = nodes.parse().expect("a number of nodes"),
            ["cluster", "with", shards, "shards"] => self.seen.cluster.spec.shards = shards.parse().expect("a number of shards"),
            ["pod", pod, "holds", store] => {
                *self.pod(pod) = PodFact { is_outdated: self.pod(pod).is_outdated, ..PodFact::default() };
                self.seen.unreached.remove(*pod);
                self.claim(pod);
                let known = self.nodes.values().find(|report| report.store == id(store)).cloned();
                let report = known.unwrap_or_else(|| empty_node(id(store), pod));
                self.nodes.insert((*pod).to_owned(), report.clone());
                self.seen.reports.insert((*pod).to_owned(), report);
            }
            ["pod", pod, "belongs", store, incarnation] => self.survivor(pod, id(store), incarnation.parse().expect("a number")),
            ["pod", pod, "restarted"] => (self.node(pod).restore, self.node(pod).archive) = (None, None),
            ["archive"] => {
                self.seen.cluster.spec.archive = Some(yaml("{objectStoreRef: {name: s3}}"));
                let spec = yaml("{bucket: strata, endpoint: 'http://s3.example', credentialsSecretRef: {name: s3-credentials}}");
                self.seen.stores.insert("s3".to_owned(), StoreFact { spec: Some(spec), problem: None, verified: None });
            }
            ["archive", "removed"] => self.seen.cluster.spec.archive = None,
            ["bucket", "missing"] => {
                let problem = (strata_crds::ErrorClass::ReferenceMissing, "the KVObjectStore s3 does not exist".to_owned());
                self.seen.stores.insert("s3".to_owned(), StoreFact { spec: None, problem: Some(problem), verified: None });
            }
            ["bucket", "answers"] => self.failing = None,
            ["bucket", "holds", incarnation, "of", uid, "until", millis, at @ ..] => {
                let path = at.last().unwrap_or(&"shop/orders");
                let number = |word: &str| word.parse().expect("a number");
                bucket::put_cluster(&self.bucket, path, number(incarnation), uid, number(millis));
            }
            ["bucket", "loses", key] => self.bucket.tamper(key, |was| was.and(None)),
            ["bucket", "damages", key] => self.bucket.tamper(key, |was| was.map(|_| "rubbish".into())),
            ["bucket", class] => self.failing = Some(class_named(class)),
            ["policy", policy] => self.seen.cluster.spec.bootstrap.policy = yaml::<BootstrapPolicy>(policy),
            ["restoreRef", moment, "from", path, beyond @ ..] => self.restore_ref(moment, path, !beyond.is_empty()),
            ["kvcluster", uid, "goes"] => drop(self.seen.living.remove(*uid)),
            ["kvcluster", uid, "lives"] => drop(self.seen.living.insert((*uid).to_owned())),
            ["pod", pod, "restores", state @ ..] => self.node(pod).restore = Some(restoring(state)),
            ["attachFirst"] => self.seen.cluster.spec.bootstrap.attach_first = true,
            ["pod", pod, "needs", what @ ..] => self.node(pod).shards.iter_mut().for_each(|held| held.needs_source = needing(what)),
            ["pod", pod, "archives", state @ ..] => self.node(pod).archive = Some(archiving(state)),
            ["shard", ordinal, "archived", "until", millis, "risk", bytes] => {
                let archive = ShardArchive {
                    archived: 5,
                    recovery_latest_millis: millis.parse().expect("milliseconds"),
                    lag_millis: 0,
                    bytes_at_risk: bytes.parse().expect("bytes"),
                    gaps: Vec::new(),
                };
                self.leader(ordinal).archive = Some(archive);
            }
            ["nodes", "live", "at", millis] => self.nodes.values_mut().for_each(|node| node.time_millis = millis.parse().ok()),
            ["shard", ordinal, "checkpointed", "at", millis] => self.checkpoint(ordinal, millis.parse().expect("milliseconds")),
            ["shard", ordinal, "led", "by", store] => {
                let shard = self.shard(ordinal.parse().expect("an ordinal"));
                self.elect(shard, id(store));
            }
            _ if self.declares_standby(words) => {}
            _ if self.declares(words) => {}
            _ => self.trouble(words),
        }
    }

    /// A node whose disk survived, with both shards of an incarnation; the first one leads them.
    fn survivor(&mut self, pod: &str, store: StoreId, incarnation: u64) {
        self.sentence(&["pod", pod, "holds", &store.to_string()]);
        self.node(pod).shards.clear();
        let members = ["a1", "b1", "c1"].map(id);
        let member = |(peer, store): (u64, StoreId)| Member { peer: PeerId(peer), store, role: strata_node_api::MemberRole::Voter };
        let members: Vec<Member> = (1..).zip(members).map(member).collect();
        let incarnation = strata_base::IncarnationId(incarnation);
        for (ordinal, slots) in (0..).zip(strata_base::SlotRange::split_evenly(2)) {
            let shard = ShardId::derive(incarnation.0, 0, ordinal);
            let (table, members) = (strata_base::TableId(0), members.clone());
            let order = OrderKind::CreateShard { shard, table, slots, members, origin: None };
            self.obey(pod, &Order { epoch: Epoch(1), cluster: "shop".to_owned(), incarnation, store, order });
        }
        self.node(pod).state = NodeState::Member { cluster: "shop".to_owned(), incarnation };
    }

    fn restore_ref(&mut self, moment: &str, path: &str, or_latest: bool) {
        let target = match moment.parse() {
            Ok(millis) => format!("{{type: Time, time: '{}'}}", strata_crds::time_of_millis(millis).0),
            Err(_) => "{type: Latest}".to_owned(),
        };
        let beyond = if or_latest { "RestoreToLatest" } else { "Fail" };
        let found = yaml(&format!(
            "{{apiVersion: strata.dev/v1alpha1, kind: KVRestore, metadata: {{name: back}},
              spec: {{mode: NewCluster, source: {{objectStoreRef: {{name: s3}}, path: {path}}}, target: {target}, onTargetBeyondEnd: {beyond}}}}}"
        ));
        self.seen.cluster.spec.bootstrap.restore_ref = Some(Reference { name: "back".to_owned() });
        self.seen.restore = Some(RestoreFact { name: "back".to_owned(), found: Some(found), backup: None });
    }

    fn node(&mut self, pod: &str) -> &mut Report {
        self.nodes.get_mut(pod).expect("the pod has a node")
    }

    /// Asks the bucket what the decision needs, as `observe` does.
    fn ask(&mut self) {
        self.seen.answers.clear();
        while let Some(question) = question(&self.seen) {
            let is_reached = self.seen.stores.get(&question.store).is_some_and(|fact| fact.problem.is_none());
            if !is_reached {
                return;
            }
            let answer = match self.failing {
                Some(class) => Inquiry::Reading(Some(ObjectError::new(class, "what the store said"))),
                None => Inquiry::Found(Arc::new(bucket::answer(&self.bucket, &question))),
            };
            self.seen.answers.insert(question, answer);
        }
    }

    fn pod(&mut self, name: &str) -> &mut PodFact {
        self.seen.pods.entry(name.to_owned()).or_default()
    }

    fn shard(&self, ordinal: u32) -> ShardId {
        let status = self.seen.cluster.status.clone().unwrap_or_default();
        let incarnation = status.incarnation.and_then(|text| u64::from_str_radix(&text, 16).ok()).unwrap_or_default();
        ShardId::derive(incarnation, 0, ordinal)
    }

    /// Looks at the world, and says what is decided.
    fn look(&mut self) -> (Decision, String) {
        for (pod, report) in &mut self.seen.reports {
            *report = self.nodes[pod].clone();
        }
        for (pod, fact) in &mut self.seen.pods {
            fact.is_ready = self.seen.reports.get(pod).is_some_and(|report| report.state != NodeState::Empty);
        }
        self.ask();
        let mut decision = decide(&self.seen);
        let rejected: Vec<String> = decision.acts.iter().filter_map(|act| self.rejection(act)).collect();
        reject(&self.seen, &mut decision.status, &rejected);
        let mut out = String::new();
        let (mut directories, mut archives) = (0, 0);
        for act in &decision.acts {
            match act {
                Act::ClientAccess => line(&mut out, "client access".to_owned()),
                Act::Certificates(step) => line(&mut out, format!("certificates: {step:?}")),
                Act::Apply(_) | Act::Remove { .. } | Act::Grow { .. } | Act::Release { .. } => line(&mut out, kubernetes::told(act)),
                Act::Persist(state) => {
                    let plan = state.plan.clone();
                    let members = plan.members.join(", ");
                    line(&mut out, format!("persist epoch {} of {}, plan: {members}", state.epoch, state.epoch_holder));
                    if let Some(document) = &plan.document {
                        let (parent, gone) = (plan.parent.unwrap_or("nothing".to_owned()), plan.gone.unwrap_or("nobody".to_owned()));
                        let (bytes, continues, retire) = (document.len() > 100, plan.continues, plan.retire);
                        line(
                            &mut out,
                            format!(
                                "  of cluster {}, from {parent}, continues the path {continues}, gone {gone}, retires {retire:?}, document {bytes}",
                                state.cluster
                            ),
                        );
                    }
                }
                Act::Order { order, .. } if matches!(order.order, OrderKind::Directory { .. }) => directories += 1,
                Act::Order { order, .. } if matches!(order.order, OrderKind::OpenArchive { .. }) => archives += 1,
                Act::Order { pod, order, reason } => line(&mut out, format!("order {pod} at epoch {}: {reason}", order.epoch)),
                Act::Restart { pod } => line(&mut out, format!("restart {pod}")),
                Act::Discard { pod } => line(&mut out, format!("delete {pod}, whose machine does not answer")),
            }
        }
        if archives > 0 {
            line(&mut out, format!("tell {archives} nodes of the archive"));
        }
        if directories > 0 {
            line(&mut out, format!("tell {directories} nodes of each other"));
        }
        let ready = &decision.status.conditions[0];
        line(&mut out, format!("{:?}, Ready {}: {}: {}", decision.status.phase, ready.status, ready.reason, ready.message));
        self.tell(&decision.status, &mut out);
        if let Some(update) = &decision.status.update {
            line(&mut out, format!("update {}/{}, blocked by: {}", update.done, update.total, update.blocked_by.join("; ")));
        }
        let shown = self.readable(&out);
        (decision, shown)
    }

    /// What a status says of bucket, restore and what is waited for.
    fn tell(&self, status: &KVClusterStatus, out: &mut String) {
        let time = |time: &Option<k8s_openapi::apimachinery::pkg::apis::meta::v1::Time>| {
            time.as_ref().map_or("never".to_owned(), |time| time.0.to_string())
        };
        if let Some(restore) = &status.restore {
            let (done, total) = (restore.bytes_done, restore.bytes_total);
            let (percent, end) = (restore.percent, time(&restore.expected_end));
            line(
                out,
                format!(
                    "restore from {}: nodes {}, {done} of {total} bytes, {percent}%, expected end {end}",
                    restore.parent, restore.nodes_done
                ),
            );
        }
        if let Some(source) = status.depends_on_source.as_ref().filter(|_| status.restore.is_none()) {
            line(out, format!("depends on its source, {}% fetched: {}", source.percent(), source.reason));
        }
        if let Some(recovery) = &status.recovery {
            let since = recovery.earliest.as_ref().map(|earliest| format!(" from {}", earliest.0)).unwrap_or_default();
            line(out, format!("recovery{since} until {}, {} bytes at risk", time(&recovery.latest), recovery.bytes_at_risk));
        }
        status
            .adding_archive
            .iter()
            .filter(|_| self.seen.cluster.spec.archive.is_some())
            .for_each(|phase| line(out, format!("the archive that is added is {phase:?}")));
        for work in &status.work {
            let (from, percent) = (work.from.as_deref().unwrap_or("nowhere"), work.percent.unwrap_or_default());
            let end = time(&work.expected_end);
            line(out, format!("copies shard {} from {from} to {}, {percent}%, expected end {end}: {}", work.shard, work.to, work.why));
        }
        for problem in status.problems.iter().skip(1) {
            line(out, format!("also {:?}: {}", problem.class, problem.message));
        }
        let is_told = |waiting: &&String| self.seen.cluster.spec.archive.is_some() || waiting.contains("certificate");
        for waiting in status.waiting.iter().filter(is_told) {
            line(out, format!("waits: {waiting}"));
        }
    }

    fn readable(&self, text: &str) -> String {
        let mut out = text.to_owned();
        for ordinal in 0..64 {
            out = out.replace(&self.shard(ordinal).to_string(), &ordinal.to_string());
        }
        let words = out.split_inclusive(|letter: char| !letter.is_ascii_alphanumeric());
        let is_id = |word: &str| word.chars().take_while(char::is_ascii_hexdigit).count() == 16;
        words.map(|word| if is_id(word) { word.trim_start_matches('0') } else { word }).collect()
    }

    fn pass(&mut self) -> String {
        let (decision, shown) = self.look();
        self.carry_out(decision);
        shown
    }

    fn carry_out(&mut self, decision: Decision) {
        for act in &decision.acts {
            match act {
                act if self.rejection(act).is_some() => {}
                Act::ClientAccess => {}
                Act::Certificates(step) => self.change_certificates(*step),
                Act::Apply(object) => self.apply(object),
                Act::Remove { kind, name } => self.remove(kind, name),
                Act::Grow { claim, size } => self.grow(claim, size),
                Act::Release { claim } => self.release(claim),
                Act::Persist(state) => self.seen.state = Ok(Some((**state).clone())),
                Act::Order { pod, order, .. } => self.obey(pod, order),
                Act::Discard { pod } => {
                    self.seen.pods.remove(pod);
                    self.finish_claim(pod);
                }
                Act::Restart { pod } => {
                    *self.pod(pod) = PodFact::default();
                    if let Some(node) = self.nodes.get_mut(pod) {
                        node.evicted_millis = 0;
                    }
                }
            }
        }
        self.seen.cluster.status = Some(KVClusterStatus { ..decision.status });
    }

    fn command(&mut self, words: &[&str]) -> String {
        match words {
            ["pass"] => self.pass(),
            ["look"] => self.look().1,
            ["restart", "operator"] => {
                self.transitions += 1;
                self.seen.lease_transitions = self.transitions;
                self.seen.identity = format!("operator/{}", self.transitions);
                String::new()
            }
            _ => panic!("no command {words:?}: see the head of decide.rs"),
        }
    }
}

fn yaml<T: serde::de::DeserializeOwned>(text: &str) -> T {
    serde_yaml_ng::from_str(text).expect("the fixture is what the type says")
}

fn class_named(name: &str) -> ErrorClass {
    ErrorClass::ALL.into_iter().find(|class| class.name() == name).expect("a class of the engine's list")
}

fn needing(words: &[&str]) -> Option<SourceNeed> {
    let problem = |class: &&str| ObjectProblem {
        class: (*class).to_owned(),
        message: "the object KEY is missing".to_owned(),
        millis: 0,
        attempts: 1,
    };
    match words {
        ["files", bytes, class @ ..] => {
            Some(SourceNeed::Files { absent_bytes: bytes.parse().expect("bytes"), total_bytes: 100, problem: class.first().map(problem) })
        }
        ["checkpoint"] => Some(SourceNeed::Checkpoint),
        ["cold", "values"] => Some(SourceNeed::ColdValues),
        ["nothing"] => None,
        _ => panic!("no replica needs {words:?}"),
    }
}

fn archiving(words: &[&str]) -> ArchiveReport {
    let (claim, class) = match words {
        ["claiming"] => (ClaimState::Claiming, None),
        ["published"] => (ClaimState::Taken, None),
        ["watching", cluster] => (ClaimState::Watching { cluster: (*cluster).to_owned() }, None),
        ["refused"] => (ClaimState::Refused { message: "shop/orders belongs to the living cluster shop".to_owned() }, None),
        ["failing", class] => (ClaimState::Taken, Some(*class)),
        _ => panic!("no state {words:?}: see the head of decide.rs"),
    };
    let problem = |class: &str| ObjectProblem { class: class.to_owned(), message: "the store refused".to_owned(), millis: 1, attempts: 1 };
    ArchiveReport {
        epoch: Default::default(),
        is_published: claim == ClaimState::Taken,
        unpublished: None,
        is_registered: true,
        is_unchecked: false,
        claim,
        refuses_writes: false,
        objects: 0,
        restore_millis: None,
        backups: Vec::new(),
        floor_millis: 0,
        obstacles: None,
        removed: 0,
        cold_requests: None,
        problem: class.map(problem),
    }
}

fn id(name: &str) -> StoreId {
    StoreId(u64::from_str_radix(name, 16).expect("stores are called a1, b1, …"))
}

fn line(out: &mut String, text: String) {
    writeln!(out, "{text}").expect("a string takes every write");
}

/// What is seen after a script.
pub fn seen_after(script: &str) -> Observation {
    let mut world = World::new();
    for written in script.lines() {
        match written.split_whitespace().collect::<Vec<_>>()[..] {
            [] | ["#", ..] => {}
            [">", ref command @ ..] => drop(world.command(command)),
            ref words => world.sentence(words),
        }
    }
    for (pod, report) in &mut world.seen.reports {
        *report = world.nodes[pod].clone();
    }
    world.seen
}

fn run(text: &str) -> String {
    let mut world = World::new();
    let mut out = String::new();
    let mut is_answer = false;
    for written in text.lines() {
        let words: Vec<&str> = written.split_whitespace().collect();
        let answer = match words.first() {
            Some(&">") => {
                is_answer = true;
                world.command(&words[1..])
            }
            None | Some(&"#") => {
                is_answer = false;
                String::new()
            }
            Some(_) if is_answer => continue,
            Some(_) => {
                world.sentence(&words);
                String::new()
            }
        };
        line(&mut out, written.to_owned());
        out.push_str(&answer);
    }
    out
}

#[test]
fn decisions_are_what_was_recorded() {
    strata_golden::check_scripts("testdata/decide", run);
}

#[test]
fn the_first_pass_of_a_new_operator_still_shows_problems_and_waits() {
    let founded = "pod orders-a-0 holds a1\npod orders-b-0 holds b1\npod orders-c-0 holds c1\n".to_owned() + &"> pass\n".repeat(12);
    let troubled = format!("{founded}pod orders-a-0 missing 11\n> pass\nclock 600\n> pass\n");
    let seen = seen_after(&format!("{troubled}> restart operator"));
    let (before, after) = (seen.cluster.status.clone().expect("it has a status"), decide(&seen).status);
    assert!(!before.waiting.is_empty() && !before.problems.is_empty(), "{before:?}");
    assert_eq!((after.shards, after.waiting, after.problems), (before.shards, before.waiting, before.problems));
    assert_eq!(after.conditions, before.conditions);
}

#[test]
fn a_peer_of_the_plan_reads_as_it_was_persisted() {
    let planned = strata_operator::view::from_persisted(
        &PersistedPlan { members: vec!["1:00000000000000a1 2:00000000000000b1".to_owned()], ..PersistedPlan::default() },
        strata_base::IncarnationId(7),
    );
    let planned = planned.expect("it is what the operator writes");
    assert_eq!(planned[0].members, [(PeerId(1), StoreId(0xa1)), (PeerId(2), StoreId(0xb1))]);
    assert_eq!(strata_operator::view::to_persisted(&planned).members, ["1:00000000000000a1 2:00000000000000b1"]);
}
