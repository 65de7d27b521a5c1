//! KVLoad: says what the status of its cluster says of it. The cluster's own pass does the work (`decide/tables/load.rs`).

use crate::{
    act,
    context::{Context, within_deadline},
    error::Error,
    reader::Reader,
    status::{self, Change},
    tables,
};
use k8s_openapi::{apimachinery::pkg::apis::meta::v1::Time, jiff::Timestamp};
use kube::{ResourceExt, runtime::controller::Action};
use std::{sync::Arc, time::Duration};
use strata_crds::{DeclaredState, ErrorClass, JobPhase, KVCluster, KVLoad, KVLoadStatus, TablePhase};

/// While one is under way.
const SOON: Duration = Duration::from_secs(1);

/// One pass over one KVLoad.
pub async fn reconcile(object: Arc<KVLoad>, context: Arc<Context>) -> Result<Action, Error> {
    if object.status.as_ref().is_some_and(|status| status.phase.is_terminal()) {
        return Ok(Action::await_change());
    }
    within_deadline(&*object, &context, pass(&object.name_any(), &context)).await
}

async fn pass(name: &str, context: &Context) -> Result<Action, Error> {
    let mut decided = look(context.sources.cached(), name).await?;
    if decided.as_ref().is_some_and(|(_, status)| status.phase.is_terminal()) {
        decided = look(context.sources.live(), name).await?;
    }
    let Some((load, status)) = decided else { return Ok(Action::await_change()) };
    act::replace_status(context, &load, &KVLoad { status: Some(status), ..load.clone() }).await?;
    Ok(Action::requeue(SOON))
}

async fn look(reader: Reader<'_>, name: &str) -> Result<Option<(KVLoad, KVLoadStatus)>, Error> {
    let loads = reader.list::<KVLoad>(|_| true).await?;
    let Some(load) = loads.iter().find(|load| load.name_any() == name) else { return Ok(None) };
    let cluster = reader.get::<KVCluster>(&load.spec.cluster_ref.name).await?;
    Ok(Some((load.clone(), decide(Timestamp::now(), load, &loads, cluster.as_ref()))))
}

/// What to say of a load. `all` are the KVLoads of its namespace.
pub fn decide(now: Timestamp, load: &KVLoad, all: &[KVLoad], cluster: Option<&KVCluster>) -> KVLoadStatus {
    let old = load.status.clone().unwrap_or_default();
    if old.phase.is_terminal() {
        return old;
    }
    let (phase, class, message) = judge(load, all, cluster);
    let problem = class.map(|class| status::problem(now, old.problem.as_ref(), class, message.clone(), !phase.is_terminal()));
    let reason = class.map_or_else(|| format!("{phase:?}"), ErrorClass::name);
    let change = Change { now, generation: load.metadata.generation, reason, message };
    let condition = |(kind, wanted)| status::condition(&old.conditions, &change, kind, phase == wanted);
    KVLoadStatus {
        observed_generation: load.metadata.generation.unwrap_or_default(),
        phase,
        ended_at: phase.is_terminal().then_some(Time(now)),
        problem,
        conditions: [("Complete", JobPhase::Complete), ("Failed", JobPhase::Failed)].map(condition).into(),
    }
}

fn judge(load: &KVLoad, all: &[KVLoad], cluster: Option<&KVCluster>) -> (JobPhase, Option<ErrorClass>, String) {
    let (of, name, uid) = (&load.spec.cluster_ref.name, &load.spec.table, load.uid().unwrap_or_default());
    let table = cluster.and_then(|cluster| cluster.status.as_ref()?.tables.iter().find(|table| table.name == *name));
    if let Some(table) = table.filter(|table| table.loaded_by.as_ref() == Some(&uid)) {
        return match table.phase {
            TablePhase::Switching => (JobPhase::Running, None, "switching".to_owned()),
            _ => (JobPhase::Complete, None, format!("table {name} was loaded from {}", load.spec.path)),
        };
    }
    if let Some(progress) = table.and_then(|table| table.load.as_ref()).filter(|progress| progress.uid == uid) {
        let phase = progress
            .problem
            .as_ref()
            .map_or(JobPhase::Running, |problem| if problem.retryable { JobPhase::Waiting } else { JobPhase::Failed });
        return (phase, progress.problem.as_ref().map(|problem| problem.class), progress.message.clone());
    }
    if let Some(newer) = tables::newest_load(all, of, name).filter(|newest| newest.uid() != load.uid()) {
        return (JobPhase::Failed, Some(ErrorClass::Superseded), format!("the KVLoad {} of the same table is newer", newer.name_any()));
    }
    let missing = |message| (JobPhase::Waiting, Some(ErrorClass::ReferenceMissing), message);
    match cluster {
        None => missing(format!("the KVCluster {of} does not exist: create it, or delete this load")),
        Some(cluster) if !cluster.spec.tables.iter().any(|table| table.name == *name && table.state == DeclaredState::Active) => {
            missing(format!("the KVCluster {of} has no active table {name}: add it to spec.tables, or delete this load"))
        }
        Some(_) if table.is_some_and(|table| table.phase == TablePhase::Serving) => (JobPhase::Pending, None, "about to start".to_owned()),
        Some(_) => (JobPhase::Pending, None, format!("starts when table {name} serves")),
    }
}
