//! `/metrics`: what statuses say, as numbers. They are read from the controllers' caches, so the series of a deleted object go with it.

use crate::{observation::Observation, status::Told};
use k8s_openapi::jiff::Timestamp;
use kube::{Resource, ResourceExt, runtime::reflector::Store};
use serde::de::DeserializeOwned;
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Debug,
    sync::{Mutex, MutexGuard, PoisonError},
};
use strata_crds::{Condition, ErrorClass, KVCluster, KVClusterStatus, MemberState, RehearsalStatus};
use strata_telemetry::metrics::{Metric, Series, render};

/// For how long the pods of a cluster are exported after a pass saw them, in seconds: longer than a pass and the wait for the next.
const PODS_SECONDS_MAX: i64 = 180;

/// A kind whose objects have metrics.
pub trait Exported: Resource<DynamicType = ()> + Clone + Debug + DeserializeOwned + Send + Sync + 'static {
    /// Its conditions, and the whole status of a cluster.
    fn exported(&self) -> (&[Condition], Option<&KVClusterStatus>);

    /// The rehearsals of a schedule.
    fn exported_rehearsal(&self) -> Option<&RehearsalStatus> {
        None
    }
}

impl<K: Told + Resource<DynamicType = ()> + Clone + Debug + DeserializeOwned + Send + Sync + 'static> Exported for K {
    fn exported(&self) -> (&[Condition], Option<&KVClusterStatus>) {
        (self.conditions(), None)
    }

    fn exported_rehearsal(&self) -> Option<&RehearsalStatus> {
        self.rehearsal()
    }
}

impl Exported for KVCluster {
    fn exported(&self) -> (&[Condition], Option<&KVClusterStatus>) {
        (self.status.as_ref().map_or(&[], |status| &status.conditions), self.status.as_ref())
    }
}

struct Object {
    kind: String,
    namespace: String,
    name: String,
    conditions: Vec<Condition>,
    cluster: Option<KVClusterStatus>,
    rehearsal: Option<RehearsalStatus>,
}

impl Object {
    fn of<K: Exported>(object: &K) -> Object {
        let (conditions, cluster) = object.exported();
        let (kind, namespace) = (K::kind(&()).into_owned(), object.namespace().unwrap_or_default());
        let rehearsal = object.exported_rehearsal().cloned();
        Object { kind, namespace, name: object.name_any(), conditions: conditions.to_vec(), cluster: cluster.cloned(), rehearsal }
    }

    /// A set, since several nodes may have the same problem.
    fn problems(&self) -> BTreeSet<ErrorClass> {
        match &self.cluster {
            Some(status) => status.problems.iter().map(|problem| problem.class).collect(),
            None => self.conditions.iter().filter_map(|condition| ErrorClass::named(&condition.reason)).collect(),
        }
    }
}

/// What passes found that no status holds.
#[derive(Clone, Default)]
struct Notes {
    /// By kind and outcome.
    passes: BTreeMap<(String, &'static str), u64>,
    /// Whether the controllers of each namespace have started.
    namespaces: BTreeMap<String, bool>,
    /// By namespace and cluster.
    clusters: BTreeMap<(String, String), LastPass>,
}

#[derive(Clone)]
struct LastPass {
    seen: Timestamp,
    readiness: Vec<(String, bool)>,
    archived: Option<Timestamp>,
}

#[derive(Default)]
struct State {
    caches: Vec<Box<dyn Fn() -> Vec<Object> + Send>>,
    notes: Notes,
}

/// The sources of the operator's metrics.
pub struct Metrics {
    started: Timestamp,
    state: Mutex<State>,
}

impl Metrics {
    /// For a process that starts now.
    pub fn new(started: Timestamp) -> Metrics {
        Metrics { started, state: Mutex::default() }
    }

    /// Exports the objects that a controller watches.
    pub fn read_from<K: Exported>(&self, cache: Store<K>) {
        self.state().caches.push(Box::new(move || cache.state().iter().map(|object| Object::of(&**object)).collect()));
    }

    /// Which pods of a cluster Kubernetes counts as ready, and how far its archive is, which the written status follows only now and then.
    pub fn note_cluster(&self, seen: &Observation, status: &KVClusterStatus) {
        let readiness = seen.pods.iter().map(|(pod, fact)| (pod.clone(), fact.is_ready)).collect();
        let archived = status.recovery.as_ref().and_then(|recovery| Some(recovery.latest.as_ref()?.0));
        let clusters = &mut self.state().notes.clusters;
        clusters.retain(|_, last| seen.now.duration_since(last.seen).as_secs() <= PODS_SECONDS_MAX);
        let last = LastPass { seen: seen.now, readiness, archived };
        clusters.insert((seen.cluster.namespace().unwrap_or_default(), seen.cluster.name_any()), last);
    }

    /// Whether the controllers of a namespace run, or wait for its resources.
    pub fn note_namespace(&self, namespace: &str, is_managed: bool) {
        self.state().notes.namespaces.insert(namespace.to_owned(), is_managed);
    }

    /// That a pass ended.
    pub fn count_pass(&self, kind: &str, is_well: bool) {
        *self.state().notes.passes.entry((kind.to_owned(), if is_well { "ok" } else { "failed" })).or_default() += 1;
    }

    /// The page.
    pub fn render(&self, now: Timestamp, is_ready: bool) -> String {
        let state = self.state();
        // Only the holder of the lease has controllers.
        let (objects, is_leader) = (state.caches.iter().flat_map(|cache| cache()).collect(), !state.caches.is_empty());
        render(METRICS, &Scrape { now, started: self.started, is_ready, is_leader, objects, notes: state.notes.clone() })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The operator at the time of a scrape.
pub struct Scrape {
    now: Timestamp,
    started: Timestamp,
    is_ready: bool,
    is_leader: bool,
    objects: Vec<Object>,
    notes: Notes,
}

impl Scrape {
    fn clusters(&self) -> impl Iterator<Item = (&String, &String, &KVClusterStatus)> {
        self.objects.iter().filter_map(|object| Some((&object.namespace, &object.name, object.cluster.as_ref()?)))
    }

    fn last_pass(&self, namespace: &str, cluster: &str) -> Option<&LastPass> {
        self.notes.clusters.get(&(namespace.to_owned(), cluster.to_owned()))
    }

    fn each_rehearsal(&self, out: &mut Series<'_>, value: impl Fn(&RehearsalStatus) -> Option<i64>) {
        for Object { namespace, name, rehearsal, .. } in &self.objects {
            rehearsal.iter().filter_map(&value).for_each(|value| out.add(&[namespace, name], value));
        }
    }

    fn each_cluster(&self, out: &mut Series<'_>, value: impl Fn(&KVClusterStatus) -> Option<i64>) {
        for (namespace, cluster, status) in self.clusters() {
            value(status).into_iter().for_each(|value| out.add(&[namespace, cluster], value));
        }
    }
}

const CLUSTER: &[&str] = &["namespace", "cluster"];
const SCHEDULE: &[&str] = &["namespace", "name"];
const POD: &[&str] = &["namespace", "cluster", "pod"];

/// Every metric of the operator.
pub const METRICS: &[Metric<Scrape>] = &[
    Metric::gauge(
        "strata_condition",
        &["kind", "namespace", "name", "type", "status", "reason"],
        "1 for each condition of an object.",
        |all, out| {
            for Object { kind, namespace, name, conditions, .. } in &all.objects {
                conditions.iter().for_each(|one| out.add(&[kind, namespace, name, &one.type_, &one.status, &one.reason], 1));
            }
        },
    ),
    Metric::gauge(
        "strata_problem",
        &["kind", "namespace", "name", "class"],
        "1 for each active problem of an object, by class.",
        |all, out| {
            for object in &all.objects {
                object.problems().iter().for_each(|class| out.add(&[&object.kind, &object.namespace, &object.name, &class.name()], 1));
            }
        },
    ),
    Metric::gauge("strata_cluster_running", CLUSTER, "1 if the condition Ready of the cluster is True.", |all, out| {
        all.each_cluster(out, |status| Some(status.conditions.iter().any(|one| one.type_ == "Ready" && one.status == "True").into()));
    }),
    Metric::gauge(
        "strata_cluster_member_up",
        POD,
        "1 if the operator or a peer hears the node; absent before its first start.",
        |all, out| {
            for (namespace, cluster, status) in all.clusters() {
                for member in status.members.iter().filter(|member| member.store.is_some()) {
                    out.add(&[namespace, cluster, &member.pod], u8::from(member.state != MemberState::Down));
                }
            }
        },
    ),
    Metric::gauge("strata_cluster_pod_ready", POD, "1 if Kubernetes counts the pod as ready.", |all, out| {
        for (namespace, cluster, _) in all.clusters() {
            for (pod, is_ready) in all.last_pass(namespace, cluster).iter().flat_map(|last| &last.readiness) {
                out.add(&[namespace, cluster, pod], u8::from(*is_ready));
            }
        }
    }),
    Metric::gauge("strata_cluster_shards", CLUSTER, "Shards of the cluster.", |all, out| {
        all.each_cluster(out, |status| Some(status.shards.as_ref()?.total.into()));
    }),
    Metric::gauge("strata_cluster_shards_led", CLUSTER, "Shards that have a leader.", |all, out| {
        all.each_cluster(out, |status| Some(status.shards.as_ref()?.led.into()));
    }),
    Metric::gauge("strata_cluster_shards_under_replicated", CLUSTER, "Shards with fewer replicas than declared.", |all, out| {
        all.each_cluster(out, |status| Some(status.shards.as_ref()?.under_replicated.into()));
    }),
    Metric::gauge("strata_archive_lag_seconds", CLUSTER, "Age of the latest state that can be restored from the bucket.", |all, out| {
        for (namespace, cluster, status) in all.clusters() {
            let Some(written) = status.recovery.as_ref().and_then(|recovery| recovery.latest.as_ref()) else { continue };
            let latest = all.last_pass(namespace, cluster).and_then(|last| last.archived).unwrap_or(written.0);
            out.add(&[namespace, cluster], all.now.duration_since(latest).as_secs().max(0));
        }
    }),
    Metric::gauge("strata_archive_at_risk_bytes", CLUSTER, "Bytes of log that are not archived yet.", |all, out| {
        all.each_cluster(out, |status| Some(status.recovery.as_ref()?.bytes_at_risk));
    }),
    Metric::gauge(
        "strata_mirror_lag_seconds",
        &["namespace", "cluster", "table"],
        "How far a standby table is behind its primary.",
        |all, out| {
            for (namespace, cluster, status) in all.clusters() {
                for stream in status.mirror.iter().flat_map(|mirror| &mirror.tables) {
                    stream.lag_seconds.into_iter().for_each(|lag| out.add(&[namespace, cluster, &stream.table], lag));
                }
            }
        },
    ),
    Metric::gauge("strata_cleanup_held_seconds", CLUSTER, "How long the archive's cleanup has been held back, while it is.", |all, out| {
        all.each_cluster(out, |status| Some(all.now.duration_since(status.cleanup.as_ref()?.held_since.as_ref()?.0).as_secs().max(0)));
    }),
    Metric::gauge("strata_restore_percent", CLUSTER, "Progress of a running restore, in percent.", |all, out| {
        all.each_cluster(out, |status| Some(status.restore.as_ref()?.percent.into()));
    }),
    Metric::gauge(
        "strata_rehearsal_age_seconds",
        SCHEDULE,
        "Time since a rehearsal passed, or else since they were turned on.",
        |all, out| {
            all.each_rehearsal(out, |status| {
                let since = status.last_passed.as_ref().map(|last| &last.ended_at).or(status.enabled_at.as_ref())?;
                Some(all.now.duration_since(since.0).as_secs().max(0))
            });
        },
    ),
    Metric::gauge("strata_rehearsal_max_age_seconds", SCHEDULE, "The age at which a rehearsal is overdue.", |all, out| {
        all.each_rehearsal(out, |status| Some(status.max_age_seconds));
    }),
    Metric::gauge("strata_rehearsal_duration_seconds", SCHEDULE, "Duration of the last rehearsal that passed.", |all, out| {
        all.each_rehearsal(out, |status| Some(status.last_passed.as_ref()?.duration_seconds));
    }),
    Metric::gauge("strata_operator_ready", &[], "1 once the operator has listed all its kinds from the API server.", |all, out| {
        out.set(u64::from(all.is_ready));
    }),
    Metric::gauge(
        "strata_operator_namespace_ready",
        &["namespace"],
        "1 once the active operator has listed its kinds in a namespace.",
        |all, out| {
            all.notes.namespaces.iter().for_each(|(namespace, is_managed)| out.add(&[namespace], u8::from(*is_managed)));
        },
    ),
    Metric::gauge("strata_operator_leader", &[], "1 for the active operator; one on standby exports no objects.", |all, out| {
        out.set(u64::from(all.is_leader));
    }),
    Metric::gauge("strata_operator_start_time_seconds", &[], "When the process started, since the Unix epoch.", |all, out| {
        out.add(&[], all.started.as_second());
    }),
    Metric::counter("strata_operator_passes_total", &["kind", "outcome"], "Reconciliations, by kind and outcome.", |all, out| {
        all.notes.passes.iter().for_each(|((kind, outcome), count)| out.add(&[kind, outcome], count));
    }),
];

#[cfg(test)]
mod tests {
    use super::*;
    use kube::runtime::{reflector, watcher::Event};
    use serde_json::json;
    use strata_crds::time_of_millis;

    fn orders(namespace: &str) -> KVCluster {
        let mut cluster: KVCluster = serde_yaml_ng::from_str(include_str!("../../crds/examples/minimal.yaml")).expect("an example");
        (cluster.metadata.namespace, cluster.metadata.name) = (Some(namespace.to_owned()), Some("orders".to_owned()));
        let then = time_of_millis(10_000);
        let full = json!({"class": "DiskFull", "message": "", "retryable": true, "since": then, "attempts": 1});
        let any = json!({"type": "Any", "status": "False", "reason": "Why", "message": "", "lastTransitionTime": then});
        let status = json!({"recovery": {"latest": then}, "cleanup": {"heldSince": then}, "problems": [full, full], "conditions": [any]});
        KVCluster { status: serde_json::from_value(status).expect("a status"), ..cluster }
    }

    #[test]
    fn namesakes_have_their_own_series_and_a_deleted_object_has_none() {
        let (now, (cache, mut watch)) = (time_of_millis(13_000).0, reflector::store());
        let metrics = Metrics::new(now);
        metrics.read_from(cache);
        ["shop", "test"].into_iter().for_each(|namespace| watch.apply_watcher_event(&Event::Apply(orders(namespace))));
        let text = metrics.render(now, true);
        for wanted in [
            r#"strata_archive_lag_seconds{namespace="shop",cluster="orders"} 3"#,
            r#"strata_archive_lag_seconds{namespace="test",cluster="orders"} 3"#,
            r#"strata_cleanup_held_seconds{namespace="shop",cluster="orders"} 3"#,
            r#"strata_problem{kind="KVCluster",namespace="shop",name="orders",class="DiskFull"} 1"#,
            r#"strata_condition{kind="KVCluster",namespace="shop",name="orders",type="Any",status="False",reason="Why"} 1"#,
        ] {
            assert_eq!(text.lines().filter(|line| *line == wanted).count(), 1, "{wanted} in\n{text}");
        }
        watch.apply_watcher_event(&Event::Delete(orders("shop")));
        assert!(!metrics.render(now, true).contains("shop"));
    }
}
