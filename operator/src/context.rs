//! What every pass is given, and how it ends: in time, counted, and tried again later where it failed.

use crate::{
    bucket::Inquiries, error::Error, limits, metrics::Metrics, names::fingerprint, observation::Defaults, reader::Sources,
    settings::Settings, tokens::Tokens,
};
use kube::{Resource, ResourceExt, runtime::controller::Action};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use strata_crds::KVCluster;
use strata_telemetry::{root_span, spans};
use tracing::Instrument;

/// What every pass is given.
pub struct Context {
    /// The way to Kubernetes.
    pub client: kube::Client,
    /// Where objects are read from.
    pub sources: Sources,
    /// What the operator was told at its start, with `namespace` set to the one that these passes are about.
    pub settings: Settings,
    /// This process: the pod's name and the lease's transitions, so that a restarted process is another one.
    pub identity: String,
    /// How often the leadership among operators has changed hands.
    pub lease_transitions: u64,
    /// What clusters get that do not say otherwise.
    pub defaults: Defaults,
    /// Tokens of the namespace's ServiceAccounts, for buckets.
    pub tokens: Tokens,
    /// What statuses say, as numbers.
    pub metrics: Arc<Metrics>,
    /// What buckets are being asked.
    pub inquiries: Inquiries,
    /// The clusters whose last pass did more than routine. Their next one reads live from its start, so that it asks the nodes only once.
    pub unsettled: Mutex<BTreeSet<String>>,
    /// Failures in a row, by kind and name, for the back-off.
    pub failures: Mutex<BTreeMap<String, u32>>,
}

/// A pass that ends in time, is counted, and forgets earlier failures when it is well.
pub async fn within_deadline<K>(object: &K, context: &Context, pass: impl Future<Output = Result<Action, Error>>) -> Result<Action, Error>
where
    K: Resource<DynamicType = ()>,
{
    let deadline = Error::Deadline { seconds: limits::PASS_DEADLINE.as_secs() };
    let span = root_span!("reconcile", kind = &*K::kind(&()), namespace = object.namespace(), name = object.name_any());
    let ended = tokio::time::timeout(limits::PASS_DEADLINE, pass).instrument(span.clone()).await.unwrap_or(Err(deadline));
    if let Err(error) = &ended {
        spans::fail(&span, error);
    }
    context.metrics.count_pass(&K::kind(&()), ended.is_ok());
    if ended.is_ok() {
        context.failures().remove(&format!("{}/{}", K::kind(&()), object.name_any()));
    }
    ended
}

/// After a pass that failed: later, and later still if it fails again.
pub fn back_off<K: Resource<DynamicType = ()>>(object: Arc<K>, error: &Error, context: Arc<Context>) -> Action {
    let name = format!("{}/{}", K::kind(&()), object.name_any());
    let attempts = {
        let mut failures = context.failures();
        let attempts = failures.entry(name.clone()).or_default();
        *attempts = attempts.saturating_add(1);
        *attempts
    };
    tracing::warn!(object = name, attempts, %error, "reconciliation failed");
    let delay = delay(&name, attempts);
    Action::requeue(if K::kind(&()) == KVCluster::kind(&()) { delay.min(limits::CLUSTER_RETRY_LAST) } else { delay })
}

/// Doubles with every failure, up to a bound; which quarter of it is added depends on the name, so that clusters do not come all at once.
fn delay(name: &str, attempts: u32) -> Duration {
    let doubled = limits::RETRY_FIRST.saturating_mul(1 << attempts.saturating_sub(1).min(8)).min(limits::RETRY_LAST);
    let quarter = fingerprint(&format!("{name}/{attempts}")).bytes().next_back().map_or(0, |digit| u32::from(digit) % 4);
    doubled + doubled / 16 * quarter
}

impl Context {
    /// The names of [`Context::unsettled`].
    pub fn unsettled(&self) -> MutexGuard<'_, BTreeSet<String>> {
        self.unsettled.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn failures(&self) -> MutexGuard<'_, BTreeMap<String, u32>> {
        self.failures.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
