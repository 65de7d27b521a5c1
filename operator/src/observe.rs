//! Reads all that a decision needs: the cluster live, what exists of it, and what its nodes say.

use crate::{
    access::{self, AccessFact, Review, Secrets},
    bucket::Access,
    bucket_access,
    certificates::{self, Entries},
    context::Context,
    controllers::object_store,
    decide,
    error::Error,
    names::{self, ANNOTATION_FINGERPRINT, LABEL_ZONE, Names},
    node_client::NodeClient,
    observation::{ClaimFact, Observation, PodFact, RestoreFact, SetFact, StoreFact},
    state::OperatorState,
};
use futures_util::future::join_all;
use k8s_openapi::{
    api::{
        apps::v1::StatefulSet,
        core::v1::{ConfigMap, ContainerState, ContainerStatus, Namespace, PersistentVolumeClaim, Pod, Secret, Service, ServiceAccount},
        networking::v1::NetworkPolicy,
        policy::v1::PodDisruptionBudget,
    },
    apimachinery::pkg::apis::meta::v1::ObjectMeta,
    jiff::Timestamp,
};
use kube::{Api, Resource, ResourceExt, api::ListParams};
use serde::de::DeserializeOwned;
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Debug,
};
use strata_crds::{ErrorClass, KVBackup, KVCluster, KVObjectStore, KVRestore, SecretKeyReference, Size};
use strata_node_api::Report;

/// What was read, and how the nodes are reached.
pub struct Seen {
    /// What the decision is made from.
    pub observation: Observation,
    /// The addresses of pods that have one.
    pub addresses: BTreeMap<String, String>,
    /// The UIDs of the objects, by kind and name: a successor has the name of the one that was looked at, and another UID.
    pub uids: BTreeMap<(String, String), String>,
    /// How nodes are called; `None` before there are certificates.
    pub client: Option<NodeClient>,
    /// The ConfigMap with the operator's state, whichever KVCluster it was written for.
    pub state: Option<ObjectMeta>,
    /// The Secret of the certificate authority, and its version.
    pub authority: Option<(Entries, String)>,
    /// The Secret that nodes mount, and its version.
    pub certificates: Option<(Entries, String)>,
    /// The Secrets of the client ports, and what follows from them.
    pub client_access: (Secrets, Review),
}

/// Reads a cluster. `None` where it is gone or going.
pub async fn observe(context: &Context, name: &str) -> Result<Option<Seen>, Error> {
    let clusters: Api<KVCluster> = Api::namespaced(context.client.clone(), &context.settings.namespace);
    let Some(cluster) = clusters.get_opt(name).await?.filter(|cluster| cluster.metadata.deletion_timestamp.is_none()) else {
        return Ok(None);
    };
    let names = Names::of(&cluster);
    let authority = secret_and_version(context, &names.authority()).await?;
    let certificates = secret_and_version(context, &names.certificates()).await?;
    let of = |secret: &'_ Option<(Entries, String)>| secret.as_ref().map(|(entries, _)| entries.clone());
    let client = of(&certificates).and_then(|entries| NodeClient::new(&entries).ok());
    let (state, state_object) = state(context, &cluster, &names).await?;
    let sets: Vec<StatefulSet> = list(context, &names).await?;
    let pods: Vec<Pod> = list(context, &names).await?;
    // After the pods: a claim is bound before its pod is placed, so that one without a volume now never had one.
    let claims: Vec<PersistentVolumeClaim> = list(context, &names).await?;
    let addresses: BTreeMap<String, String> = pods.iter().filter_map(|pod| Some((pod.name_any(), address(pod)?))).collect();
    let mut applied = Applied::default();
    applied.note(&pods);
    applied.note(&claims);
    applied.read(context, &names, &sets).await?;
    let (reports, unreached) = reports(client.as_ref(), &addresses).await;
    let now = Timestamp::now();
    let restore = restore(context, &cluster).await?;
    let (stores, access) = stores(context, &cluster, restore.as_ref()).await?;
    let (backups, restores) = if cluster.spec.archive.is_some() {
        (all::<KVBackup>(context).await?, all::<KVRestore>(context).await?)
    } else {
        (Vec::new(), Vec::new())
    };
    let mut observation = Observation {
        now,
        identity: context.identity.clone(),
        lease_transitions: context.lease_transitions,
        defaults: context.defaults.clone(),
        applied: applied.fingerprints,
        source_ranges: applied.source_ranges,
        sets: sets.iter().map(|set| (set.name_any(), set_fact(set))).collect(),
        claims: claims.iter().map(|claim| (claim.name_any(), claim_fact(claim))).collect(),
        state,
        secrets: certificates::facts(of(&authority).as_ref(), of(&certificates).as_ref(), now),
        access: AccessFact::default(),
        pods: pods.iter().map(|pod| (pod.name_any(), fact(pod, &sets, &claims))).collect(),
        reports,
        unreached,
        namespace_uid: if cluster.spec.archive.is_some() { namespace_uid(context).await? } else { String::new() },
        living: BTreeSet::new(),
        stores,
        restore,
        backups,
        restores,
        loads: if cluster.spec.tables.is_empty() { Vec::new() } else { all(context).await? },
        table_passwords: table_passwords(context, &cluster).await?,
        answers: BTreeMap::new(),
        cluster,
    };
    ask(context, &mut observation, &access).await?;
    let client_access = review_access(context, &mut observation).await?;
    let uids = applied.uids;
    Ok(Some(Seen { observation, addresses, uids, client, state: state_object, authority, certificates, client_access }))
}

async fn review_access(context: &Context, seen: &mut Observation) -> Result<(Secrets, Review), Error> {
    let mut secrets = Secrets::new();
    for name in access::secrets(&seen.cluster) {
        secrets.extend(secret_and_version(context, &name).await?.map(|secret| (name, secret)));
    }
    let files = |pod: &String| seen.reports.get(pod).map(|report| report.trust.client_files.clone()).unwrap_or_default();
    let in_use = seen.started_pods().map(|pod| (pod.clone(), files(&pod))).collect();
    let review = access::review(&seen.cluster, &secrets, &in_use, seen.now);
    seen.access = review.fact.clone();
    Ok((secrets, review))
}

/// Only their hashes go on, into decisions and orders.
async fn table_passwords(context: &Context, cluster: &KVCluster) -> Result<BTreeMap<String, Result<String, String>>, Error> {
    let mut hashes = BTreeMap::new();
    for table in &cluster.spec.tables {
        let Some(SecretKeyReference { name, key }) = &table.password_secret_ref else { continue };
        let secret = secret_and_version(context, name).await?;
        let password = secret.as_ref().and_then(|(entries, _)| entries.get(key)).map(|text| text.trim_end_matches(['\r', '\n']));
        let hash = password.filter(|text| !text.is_empty()).map(access::digest);
        let missing = || format!("the password of table {} is missing: create the Secret {name} with the entry {key}", table.name);
        hashes.insert(table.name.clone(), hash.ok_or_else(missing));
    }
    Ok(hashes)
}

type State = (Result<Option<OperatorState>, String>, Option<ObjectMeta>);

/// The operator's state, and the object that holds it. One that was written for another KVCluster of this name is no state of this one.
async fn state(context: &Context, cluster: &KVCluster, names: &Names) -> Result<State, Error> {
    let api: Api<ConfigMap> = Api::namespaced(context.client.clone(), &names.namespace);
    let Some(found) = api.get_opt(&names.operator_state()).await? else { return Ok((Ok(None), None)) };
    let read = OperatorState::read(&found.data.unwrap_or_default());
    let is_ours = |state: &OperatorState| Some(&state.kv_cluster_uid) == cluster.metadata.uid.as_ref();
    Ok((read.map(|state| Some(state).filter(is_ours)), Some(found.metadata)))
}

/// Asks buckets what the decision needs to know, one question after the other, as long as answers lead to questions.
async fn ask(context: &Context, seen: &mut Observation, access: &BTreeMap<String, Access>) -> Result<(), Error> {
    let mut has_asked = false;
    // Every life of an object asks anew.
    let incarnation = seen.state().map(|state| state.incarnation.to_string()).unwrap_or_default();
    let asker = format!("{}/{incarnation}", seen.cluster.uid().unwrap_or_default());
    while let Some(question) = decide::question(seen) {
        let Some(access) = access.get(&question.store) else { break };
        if !has_asked {
            // Asked live, after the lists above: who is not in it now is gone.
            let clusters: Api<KVCluster> = Api::namespaced(context.client.clone(), &context.settings.namespace);
            seen.living = clusters.list(&ListParams::default()).await?.items.iter().filter_map(ResourceExt::uid).collect();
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

/// Read in every pass: the operator may outlive a namespace that it manages.
async fn namespace_uid(context: &Context) -> Result<String, Error> {
    let api: Api<Namespace> = Api::all(context.client.clone());
    Ok(api.get(&context.settings.namespace).await?.uid().unwrap_or_default())
}

/// The KVRestore that a cluster refers to, and the KVBackup that this one refers to.
async fn restore(context: &Context, cluster: &KVCluster) -> Result<Option<RestoreFact>, Error> {
    let Some(reference) = &cluster.spec.bootstrap.restore_ref else { return Ok(None) };
    restore_fact(context, &reference.name).await.map(Some)
}

/// A KVRestore by its name, and the KVBackup that it refers to.
pub async fn restore_fact(context: &Context, name: &str) -> Result<RestoreFact, Error> {
    let restores: Api<KVRestore> = Api::namespaced(context.client.clone(), &context.settings.namespace);
    let backups: Api<KVBackup> = Api::namespaced(context.client.clone(), &context.settings.namespace);
    let found = restores.get_opt(name).await?;
    let backup = match found.as_ref().and_then(|restore| restore.spec.target.backup.as_ref()) {
        Some(backup) => backups.get_opt(backup).await?,
        None => None,
    };
    Ok(RestoreFact { name: name.to_owned(), found, backup })
}

type Stores = (BTreeMap<String, StoreFact>, BTreeMap<String, Access>);

/// The object stores that a cluster refers to, and how they are asked.
async fn stores(context: &Context, cluster: &KVCluster, restore: Option<&RestoreFact>) -> Result<Stores, Error> {
    let archive = cluster.spec.archive.as_ref().map(|archive| archive.object_store_ref.name.clone());
    let source = restore.and_then(|fact| fact.found.as_ref()).map(|restore| restore.spec.source.object_store_ref.name.clone());
    let (mut facts, mut all) = Stores::default();
    for name in archive.into_iter().chain(source).collect::<BTreeSet<String>>() {
        let (fact, access) = store(context, &name).await?;
        all.extend(access.map(|access| (name.clone(), access)));
        facts.insert(name, fact);
    }
    Ok((facts, all))
}

/// A KVObjectStore by its name, and how it is asked.
pub async fn store(context: &Context, name: &str) -> Result<(StoreFact, Option<Access>), Error> {
    let stores: Api<KVObjectStore> = Api::namespaced(context.client.clone(), &context.settings.namespace);
    let Some(found) = stores.get_opt(name).await? else {
        let message = format!("the KVObjectStore {name} does not exist: create it, or correct the reference");
        return Ok((StoreFact { spec: None, problem: Some((ErrorClass::ReferenceMissing, message)), verified: None }, None));
    };
    let access = bucket_access::read(context, &found.spec).await?;
    let (verified, failed) = object_store::unverified_change(&found);
    let problem = access.as_ref().err().cloned().or(failed);
    // An inquiry that fails must begin anew when the store is corrected, or replaced.
    let settings = format!("{}/{}", found.uid().unwrap_or_default(), found.metadata.generation.unwrap_or_default());
    let access = access.ok().map(|access| Access { version: format!("{settings}/{}", access.version), ..access });
    Ok((StoreFact { spec: Some(found.spec), problem, verified }, access))
}

/// All objects of a kind in the namespace.
pub(crate) async fn all<K>(context: &Context) -> Result<Vec<K>, Error>
where
    K: Resource<Scope = k8s_openapi::NamespaceResourceScope, DynamicType = ()> + Clone + Debug + DeserializeOwned,
{
    let api: Api<K> = Api::namespaced(context.client.clone(), &context.settings.namespace);
    Ok(api.list(&ListParams::default()).await?.items)
}

async fn list<K>(context: &Context, names: &Names) -> Result<Vec<K>, Error>
where
    K: Resource<Scope = k8s_openapi::NamespaceResourceScope, DynamicType = ()> + Clone + Debug + DeserializeOwned,
{
    let api: Api<K> = Api::namespaced(context.client.clone(), &names.namespace);
    let labels = format!("{}={}", names::LABEL_CLUSTER, names.cluster);
    Ok(api.list(&ListParams::default().labels(&labels)).await?.items)
}

/// The entries of a Secret as text, and its version; `None` where there is no such Secret.
pub async fn secret_and_version(context: &Context, name: &str) -> Result<Option<(Entries, String)>, Error> {
    let api: Api<Secret> = Api::namespaced(context.client.clone(), &context.settings.namespace);
    let found = api.get_opt(name).await?;
    let text = |bytes: k8s_openapi::ByteString| String::from_utf8(bytes.0).unwrap_or_default();
    Ok(found.map(|secret| {
        let version = secret.resource_version().unwrap_or_default();
        (secret.data.unwrap_or_default().into_iter().map(|(key, bytes)| (key, text(bytes))).collect(), version)
    }))
}

/// The objects that exist, by kind and name.
#[derive(Default)]
struct Applied {
    /// What those were made from that the operator applied.
    fingerprints: BTreeMap<(String, String), String>,
    uids: BTreeMap<(String, String), String>,
    source_ranges: BTreeMap<String, Vec<String>>,
}

impl Applied {
    async fn read(&mut self, context: &Context, names: &Names, sets: &[StatefulSet]) -> Result<(), Error> {
        self.note(sets);
        let services: Vec<Service> = list(context, names).await?;
        self.note(&services);
        let ranges = |service: Service| Some((service.name_any(), service.spec?.load_balancer_source_ranges?));
        self.source_ranges = services.into_iter().filter_map(ranges).collect();
        self.note(&list::<ConfigMap>(context, names).await?);
        self.note(&list::<ServiceAccount>(context, names).await?);
        self.note(&list::<PodDisruptionBudget>(context, names).await?);
        self.note(&list::<NetworkPolicy>(context, names).await?);
        Ok(())
    }

    fn note<K: Resource<DynamicType = ()>>(&mut self, objects: &[K]) {
        for object in objects {
            let key = (K::kind(&()).into_owned(), object.name_any());
            self.fingerprints
                .extend(object.annotations().get(ANNOTATION_FINGERPRINT).map(|fingerprint| (key.clone(), fingerprint.clone())));
            self.uids.extend(object.uid().map(|uid| (key, uid)));
        }
    }
}

fn set_fact(set: &StatefulSet) -> SetFact {
    let templates = set.spec.iter().flat_map(|spec| spec.volume_claim_templates.iter().flatten());
    SetFact {
        claim_size: templates.filter_map(requested).next(),
        nodes: set.spec.as_ref().and_then(|spec| spec.replicas),
        is_unobserved: !is_observed(set),
        is_going: set.metadata.deletion_timestamp.is_some(),
    }
}

fn is_observed(set: &StatefulSet) -> bool {
    set.status.as_ref().is_some_and(|status| status.observed_generation >= set.metadata.generation)
}

fn requested(claim: &PersistentVolumeClaim) -> Option<Size> {
    let requests = claim.spec.as_ref()?.resources.as_ref()?.requests.as_ref()?;
    requests.get("storage").map(|size| Size(size.0.clone()))
}

fn claim_fact(claim: &PersistentVolumeClaim) -> ClaimFact {
    let status = claim.status.clone().unwrap_or_default();
    // Those of an expansion; all have a message but the one that merely says that it goes on.
    let says = status.conditions.unwrap_or_default().into_iter().filter(|condition| condition.status == "True");
    ClaimFact {
        requested: requested(claim).unwrap_or(Size(String::new())),
        capacity: status.capacity.and_then(|capacity| Some(Size(capacity.get("storage")?.0.clone()))),
        has_volume: claim.spec.as_ref().is_some_and(|spec| spec.volume_name.is_some()),
        is_going: claim.metadata.deletion_timestamp.is_some(),
        condition: says.filter_map(|condition| condition.message.filter(|message| !message.is_empty())).next(),
    }
}

fn address(pod: &Pod) -> Option<String> {
    pod.status.as_ref()?.pod_ip.clone().filter(|address| !address.is_empty())
}

fn fact(pod: &Pod, sets: &[StatefulSet], claims: &[PersistentVolumeClaim]) -> PodFact {
    let zone = pod.labels().get(LABEL_ZONE);
    let set = sets.iter().find(|set| set.labels().get(LABEL_ZONE) == zone);
    // Before the set's controller has seen the newest template, nothing can be said of its pods.
    let wanted = set.filter(|set| is_observed(set)).and_then(|set| set.status.as_ref()?.update_revision.clone());
    let statuses = pod.status.iter().flat_map(|status| status.container_statuses.iter().flatten());
    // A container that ran once comes back by itself, from the image that it had.
    let has_run = |status: &ContainerStatus| {
        let is_past = |state: &ContainerState| state.running.is_some() || state.terminated.is_some();
        status.restart_count > 0 || status.state.as_ref().is_some_and(is_past) || status.last_state.as_ref().is_some_and(is_past)
    };
    let mut conditions = pod.status.iter().flat_map(|status| status.conditions.iter().flatten());
    let is_ready = conditions.any(|condition| condition.type_ == "Ready" && condition.status == "True");
    let phase = pod.status.as_ref().and_then(|status| status.phase.clone());
    let mut fact = PodFact {
        waits: unschedulable(pod).or(phase.filter(|phase| phase != "Running")),
        is_idle: pod.metadata.deletion_timestamp.is_none() && !statuses.clone().any(has_run),
        machine: pod.spec.as_ref().and_then(|spec| spec.node_name.clone()).unwrap_or_default(),
        is_outdated: wanted.is_some_and(|wanted| pod.labels().get("controller-revision-hash") != Some(&wanted)),
        configuration: configuration(pod),
        protection: pod.annotations().get(names::ANNOTATION_PROTECTION).iter().flat_map(|all| all.split(',')).map(str::to_owned).collect(),
        lacks_volume: lacks_volume(pod, claims),
        is_ready,
        held_back: held_back(pod),
        ..PodFact::default()
    };
    for status in statuses {
        let waiting = status.state.as_ref().and_then(|state| state.waiting.as_ref());
        let reason = waiting.and_then(|waiting| waiting.reason.clone());
        fact.is_crashed |= reason.as_deref() == Some("CrashLoopBackOff");
        fact.waits = reason.or(fact.waits);
        fact.last_error = last_error(status).or(fact.last_error);
        let running = status.state.as_ref().and_then(|state| state.running.as_ref()).filter(|_| status.restart_count == 0);
        fact.started = running.and_then(|running| Some(running.started_at.as_ref()?.0));
    }
    fact.waits = waiting_sidecar(pod).or(fact.waits);
    fact
}

fn configuration(pod: &Pod) -> Option<String> {
    let volume = pod.spec.as_ref()?.volumes.as_ref()?.iter().find(|volume| volume.name == names::VOLUME_CONFIGURATION)?;
    Some(volume.config_map.as_ref()?.name.clone())
}

/// The sidecars or readiness gates that keep a pod out of its Service while its node is ready.
fn held_back(pod: &Pod) -> Option<String> {
    let status = pod.status.as_ref()?;
    let is_node_ready = status.container_statuses.iter().flatten().any(|status| status.name == names::CONTAINER_NODE && status.ready);
    let ready = status.conditions.iter().flatten().find(|condition| condition.type_ == "Ready")?;
    let is_held = matches!(ready.reason.as_deref(), Some("ContainersNotReady" | "ReadinessGatesNotReady"));
    ready.message.clone().filter(|_| is_node_ready && is_held)
}

/// A sidecar that cannot start. The node's container says only `PodInitializing` then.
fn waiting_sidecar(pod: &Pod) -> Option<String> {
    pod.status.as_ref()?.init_container_statuses.iter().flatten().find_map(|status| {
        let reason = status.state.as_ref()?.waiting.as_ref()?.reason.as_ref().filter(|reason| *reason != "PodInitializing")?;
        Some(format!("{reason} of the container {}", status.name))
    })
}

/// The error at the end of the log of a node that has exited. Kubernetes keeps at most 2 KiB of that log.
fn last_error(status: &ContainerStatus) -> Option<String> {
    let state = status.state.as_ref().filter(|state| state.running.is_none())?;
    let ended = state.terminated.as_ref().or_else(|| status.last_state.as_ref()?.terminated.as_ref())?;
    ended.message.as_ref()?.lines().rev().find_map(|line| line.strip_prefix("strata-node: ")).map(str::to_owned)
}

/// Why no machine takes the pod, in the scheduler's words.
fn unschedulable(pod: &Pod) -> Option<String> {
    let mut conditions = pod.status.iter().flat_map(|status| status.conditions.iter().flatten());
    let found = conditions.find(|condition| condition.type_ == "PodScheduled" && condition.status == "False")?;
    Some(format!("{}: {}", found.reason.clone()?, found.message.clone()?))
}

/// Whether the pod was placed, and stays, while one of the claims that it names is bound to no volume.
fn lacks_volume(pod: &Pod, claims: &[PersistentVolumeClaim]) -> bool {
    let Some(spec) = &pod.spec else { return false };
    let is_placed = spec.node_name.is_some() && pod.metadata.deletion_timestamp.is_none();
    let mut named = spec.volumes.iter().flatten().filter_map(|volume| Some(&volume.persistent_volume_claim.as_ref()?.claim_name));
    let has_none = |claim: &PersistentVolumeClaim| claim.spec.as_ref().is_none_or(|spec| spec.volume_name.is_none());
    is_placed && named.any(|name| claims.iter().any(|claim| claim.name_any() == *name && has_none(claim)))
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

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn pod(node: Value, deleted: Value) -> Pod {
        let volume = json!({"name": "data", "persistentVolumeClaim": {"claimName": "data-orders-a-0"}});
        let metadata = json!({"name": "orders-a-0", "deletionTimestamp": deleted});
        serde_json::from_value(json!({"metadata": metadata, "spec": {"containers": [], "nodeName": node, "volumes": [volume]}}))
            .expect("a pod")
    }

    fn claim(name: &str, volume: Value) -> PersistentVolumeClaim {
        serde_json::from_value(json!({"metadata": {"name": name}, "spec": {"volumeName": volume}})).expect("a claim")
    }

    #[test]
    fn a_pod_that_was_placed_before_its_claim_had_a_volume_lacks_it() {
        let (here, nowhere, never, now) = (json!("node-1"), Value::Null, Value::Null, json!("2026-01-01T00:00:00Z"));
        let unbound = claim("data-orders-a-0", Value::Null);
        assert!(lacks_volume(&pod(here.clone(), never.clone()), &[claim("data-orders-b-0", json!("disk-2")), unbound.clone()]));
        let cases = [
            (pod(nowhere, never.clone()), unbound.clone(), "it waits to be placed"),
            (pod(here.clone(), now), unbound, "it goes already"),
            (pod(here.clone(), never.clone()), claim("data-orders-a-0", json!("disk-1")), "it has one"),
            (pod(here, never), claim("data-orders-b-0", Value::Null), "the claim is another one's"),
        ];
        for (pod, claim, why) in cases {
            assert!(!lacks_volume(&pod, &[claim]), "{why}");
        }
    }

    #[test]
    fn a_pod_is_held_back_only_while_its_node_is_ready() {
        for (is_node_ready, reason, expected) in
            [(true, "ContainersNotReady", Some("why")), (false, "ContainersNotReady", None), (true, "NodeNotReady", None)]
        {
            let node = json!({"name": "strata-node", "image": "", "imageID": "", "ready": is_node_ready, "restartCount": 0});
            let injected = json!({"name": "proxy", "image": "", "imageID": "", "ready": true, "restartCount": 0});
            let ready = json!({"type": "Ready", "status": "False", "reason": reason, "message": "why"});
            let pod =
                serde_json::from_value(json!({"status": {"containerStatuses": [node, injected], "conditions": [ready]}})).expect("a pod");
            assert_eq!(held_back(&pod).as_deref(), expected, "{is_node_ready} {reason}");
        }
    }

    #[test]
    fn a_pod_is_idle_until_a_container_ran() {
        let pod = |status: Value, deleted: Value| -> Pod {
            serde_json::from_value(json!({"metadata": {"name": "orders-a-0", "deletionTimestamp": deleted}, "status": status}))
                .expect("a pod")
        };
        let container = |state: Value| json!({"phase": "Pending", "containerStatuses": [{"name": "strata-node", "image": "", "imageID": "", "ready": false, "restartCount": 0, "state": state}]});
        let missing = container(json!({"waiting": {"reason": "ErrImagePull"}}));
        let homeless = json!({"phase": "Pending", "conditions": [{"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": "0/3 nodes are available"}]});
        let cases = [
            (missing.clone(), Value::Null, true, Some("ErrImagePull")),
            (homeless, Value::Null, true, Some("Unschedulable: 0/3 nodes are available")),
            (container(json!({"running": {}})), Value::Null, false, Some("Pending")),
            (container(json!({"terminated": {"exitCode": 137}})), Value::Null, false, Some("Pending")),
            (missing, json!("2026-01-01T00:00:00Z"), false, Some("ErrImagePull")),
        ];
        for (status, deleted, is_idle, waits) in cases {
            let fact = fact(&pod(status, deleted), &[], &[]);
            assert_eq!((fact.is_idle, fact.waits.as_deref()), (is_idle, waits));
        }
    }

    #[test]
    fn sizes_are_read_of_claims_and_of_templates() {
        let requests = json!({"resources": {"requests": {"storage": "2Gi"}}, "volumeName": "disk-1"});
        let condition = json!({"type": "Resizing", "status": "True", "message": "the driver is busy"});
        let status = json!({"capacity": {"storage": "1Gi"}, "conditions": [condition]});
        let claim: PersistentVolumeClaim =
            serde_json::from_value(json!({"metadata": {}, "spec": requests, "status": status})).expect("a claim");
        let size = |text: &str| Size(text.to_owned());
        let wanted = ClaimFact {
            requested: size("2Gi"),
            capacity: Some(size("1Gi")),
            has_volume: true,
            is_going: false,
            condition: Some("the driver is busy".to_owned()),
        };
        assert_eq!(claim_fact(&claim), wanted);
        let spec = json!({"selector": {}, "serviceName": "", "template": {}, "volumeClaimTemplates": [claim]});
        let set: StatefulSet = serde_json::from_value(json!({"metadata": {}, "spec": spec})).expect("a StatefulSet");
        assert_eq!(set_fact(&set), SetFact { claim_size: Some(size("2Gi")), nodes: None, is_unobserved: true, is_going: false });
    }
}
