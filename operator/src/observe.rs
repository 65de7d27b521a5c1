//! Reads all that a decision needs: the cluster, what exists of it, and what its nodes say.

mod limit_ranges;
mod machines;
mod objects;
mod secrets;
pub mod stores;
mod workloads;

pub use objects::owners;
pub use workloads::{claim_fact, set_fact};

use crate::{
    bucket::Question,
    certificates::{self, Entries},
    context::Context,
    error::Error,
    limits::MACHINES_DEADLINE,
    names::{self, Names},
    node_client::NodeClient,
    observation::{Observation, RestoreFact},
    origin, ownership, places,
    reader::Reader,
    seen::Seen,
    state::OperatorState,
};
use futures_util::future::join_all;
use k8s_openapi::{
    api::{
        apps::v1::StatefulSet,
        core::v1::{ConfigMap, PersistentVolumeClaim, Pod},
    },
    apimachinery::pkg::apis::meta::v1::ObjectMeta,
    jiff::Timestamp,
};
use kube::ResourceExt;
use objects::Applied;
use std::collections::BTreeMap;
use strata_crds::{KVBackup, KVCluster, KVLoad, KVRestore};
use strata_node_api::Report;

/// Reads a cluster. `None` where it is gone or going.
pub async fn observe(context: &Context, reader: Reader<'_>, name: &str) -> Result<Option<Seen>, Error> {
    let Some(cluster) = reader.get_living::<KVCluster>(name).await? else { return Ok(None) };
    let names = Names::of(&cluster);
    let mut seen = Observation {
        identity: context.identity.clone(),
        lease_transitions: context.lease_transitions,
        defaults: context.defaults.clone(),
        ..Observation::of(cluster, Timestamp::now())
    };
    let authority = secrets::own(reader, &mut seen, names.authority()).await?;
    let certificates = secrets::own(reader, &mut seen, names.certificates()).await?;
    let of = |secret: &'_ Option<(Entries, String)>| secret.as_ref().map(|(entries, _)| entries.clone());
    let client = of(&certificates).and_then(|entries| NodeClient::new(&entries).ok());
    let state = read_state(reader, &mut seen).await?;
    let mut applied = Applied::default();
    let addresses = read_workloads(reader, &mut seen, &mut applied).await?;
    applied.read(reader, &names).await?;
    seen.has_prepared_account = applied.has_prepared_account;
    (seen.applied, seen.source_ranges, seen.astray_services) = (applied.fingerprints, applied.source_ranges, applied.astray_services);
    (seen.reports, seen.unreached) = reports(client.as_ref(), &addresses).await;
    seen.now = Timestamp::now();
    seen.secrets = certificates::facts(of(&authority).as_ref(), of(&certificates).as_ref(), seen.now);
    read_jobs(reader, &mut seen).await?;
    seen.forbids_default_requests = limit_ranges::forbid_default_requests(reader, &seen).await?;
    let (stores, buckets) = stores::of_cluster(context, reader, &seen.cluster, seen.restore.as_ref()).await?;
    seen.stores = stores;
    seen.table_passwords = secrets::table_passwords(reader, &seen.cluster).await?;
    let client_access = secrets::review_access(reader, &mut seen).await?;
    Ok(Some(Seen {
        observation: seen,
        addresses,
        uids: applied.uids,
        unbound_versions: applied.unbound_versions,
        client,
        state,
        authority,
        certificates,
        client_access,
        buckets,
    }))
}

/// Reads the operator's state, and returns the object that holds it. One that was written for another KVCluster of this name is no state of this one.
async fn read_state(reader: Reader<'_>, seen: &mut Observation) -> Result<Option<ObjectMeta>, Error> {
    let names = Names::of(&seen.cluster);
    let Some(found) = reader.get::<ConfigMap>(&names.operator_state()).await? else { return Ok(None) };
    if !ownership::is_ours(&names, &found.metadata) {
        seen.foreign.insert(("ConfigMap".to_owned(), names.operator_state()));
        return Ok(None);
    }
    let is_current = |state: &OperatorState| Some(&state.kv_cluster_uid) == seen.cluster.metadata.uid.as_ref();
    seen.state = OperatorState::read(&found.data.unwrap_or_default()).map(|state| Some(state).filter(is_current));
    Ok(Some(found.metadata))
}

/// Reads StatefulSets, pods and volume claims, and returns the addresses of the pods. Others may have the cluster's label, too, so names decide.
async fn read_workloads(reader: Reader<'_>, seen: &mut Observation, applied: &mut Applied) -> Result<BTreeMap<String, String>, Error> {
    let (names, cluster) = (Names::of(&seen.cluster), &seen.cluster);
    let sets: Vec<StatefulSet> = objects::list(reader, &names).await?;
    let pods = reader.list_labelled(&names, |pod: &Pod| names::is_pod(cluster, &pod.name_any())).await?;
    // After the pods: a claim is bound before its pod is placed, so that one without a volume now never had one.
    let named = read_claims(reader, seen, &pods).await?;
    let (claims, prepared): (Vec<_>, Vec<_>) = named.into_iter().partition(|claim| ownership::is_labelled(&names, &claim.metadata));
    seen.prepared_volumes = prepared.iter().filter_map(workloads::prepared_volume).collect();
    applied.note(&sets);
    applied.note(&pods);
    applied.note(&claims);
    applied.unbound_versions = claims.iter().filter_map(workloads::unbound_version).collect();
    applied.pod_labels = pods.iter().map(|pod| pod.labels().clone()).collect();
    seen.sets = sets.iter().map(|set| (set.name_any(), workloads::set_fact(set))).collect();
    seen.claims = claims.iter().map(|claim| (claim.name_any(), workloads::claim_fact(claim))).collect();
    seen.pods = pods.iter().map(|pod| (pod.name_any(), workloads::fact(pod, &sets, &claims))).collect();
    if tokio::time::timeout(MACHINES_DEADLINE, machines::find_stranded(reader, seen, &pods, &claims)).await.is_err() {
        tracing::warn!("cannot look up the machines of volumes: the API server does not respond");
    }
    Ok(pods.iter().filter_map(|pod| Some((pod.name_any(), workloads::address(pod)?))).collect())
}

/// The claims that are named for the cluster's pods. Prepared ones have no label, so all claims of the namespace are listed where one may count.
async fn read_claims(reader: Reader<'_>, seen: &Observation, pods: &[Pod]) -> Result<Vec<PersistentVolumeClaim>, Error> {
    let is_of_pod = |claim: &PersistentVolumeClaim| places::pod_of(&claim.name_any()).is_some_and(|pod| names::is_pod(&seen.cluster, pod));
    let labelled = reader.list_labelled(&Names::of(&seen.cluster), is_of_pod).await?;
    let labelled_names = labelled.iter().map(ResourceExt::name_any).collect();
    if places::may_have_prepared_claims(seen, pods.iter().map(ResourceExt::name_any), &labelled_names) {
        reader.list(is_of_pod).await
    } else {
        Ok(labelled)
    }
}

/// Reads the restores, backups and loads that concern the cluster or its archive.
async fn read_jobs(reader: Reader<'_>, seen: &mut Observation) -> Result<(), Error> {
    let (name, path) = (seen.cluster.name_any(), origin::path(&seen.cluster));
    if let Some(reference) = &seen.cluster.spec.bootstrap.restore_ref {
        seen.restore = Some(restore_fact(reader, &reference.name).await?);
    }
    if seen.cluster.spec.archive.is_some() {
        // A cluster of another name may have had the path before.
        let is_at_path = |backup: &KVBackup| backup.status.as_ref().is_some_and(|status| status.path.as_ref() == Some(&path));
        seen.backups = reader.list(|backup: &KVBackup| backup.spec.cluster_ref.name == name || is_at_path(backup)).await?;
        seen.restores = reader.list(|restore: &KVRestore| restore.spec.source.path == path).await?;
        seen.namespace_uid = reader.namespace_uid().await?;
    }
    if !seen.cluster.spec.tables.is_empty() {
        seen.loads = reader.list(|load: &KVLoad| load.spec.cluster_ref.name == name).await?;
    }
    Ok(())
}

/// A KVRestore by its name, and the KVBackup that it refers to.
pub async fn restore_fact(reader: Reader<'_>, name: &str) -> Result<RestoreFact, Error> {
    let found = reader.get::<KVRestore>(name).await?;
    let backup = match found.as_ref().and_then(|restore| restore.spec.target.backup.as_ref()) {
        Some(backup) => reader.get(backup).await?,
        None => None,
    };
    Ok(RestoreFact { name: name.to_owned(), found, backup })
}

/// Asks buckets what a decision needs to know, one question after the other, as long as answers lead to questions.
pub async fn ask(context: &Context, seen: &mut Seen, next: impl Fn(&Observation) -> Option<Question>) -> Result<(), Error> {
    let Seen { observation: seen, buckets, .. } = seen;
    let mut has_asked = false;
    // Every life of an object asks anew.
    let incarnation = seen.state().map(|state| state.incarnation.to_string()).unwrap_or_default();
    let asker = format!("{}/{incarnation}", seen.cluster.uid().unwrap_or_default());
    while let Some(question) = next(seen) {
        let Some(access) = buckets.get(&question.store) else { break };
        if !has_asked {
            // Asked live, after everything else was read: who is not in it now is gone.
            let clusters = context.sources.api::<KVCluster>().list_metadata(&Default::default()).await?;
            seen.living = clusters.items.iter().filter_map(ResourceExt::uid).collect();
            has_asked = true;
        }
        let answer = context.inquiries.ask(seen.now, &asker, &question, access);
        seen.answers.insert(question, answer);
    }
    if !has_asked {
        context.inquiries.forget(&asker);
    }
    Ok(())
}

/// What the nodes say, and why others could not be asked.
async fn reports(
    client: Option<&NodeClient>,
    addresses: &BTreeMap<String, String>,
) -> (BTreeMap<String, Report>, BTreeMap<String, String>) {
    let Some(client) = client else { return Default::default() };
    let asked = addresses.iter().map(|(pod, address)| async move { (pod.clone(), client.report(address).await) });
    let (mut reports, mut unreached) = (BTreeMap::new(), BTreeMap::new());
    for (pod, answer) in join_all(asked).await {
        match answer {
            Ok(report) => drop(reports.insert(pod, report)),
            Err(error) => drop(unreached.insert(pod, error)),
        }
    }
    (reports, unreached)
}
