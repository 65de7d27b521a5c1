//! Does what was decided. The only writer to Kubernetes, and the only one who gives orders.

mod orders;

use crate::{
    access,
    certificates::{self, Entries},
    context::Context,
    decision::{Act, CertificateStep},
    error::Error,
    limits::EVENT_NOTE_BYTES_MAX,
    names::{FIELD_MANAGER, Names},
    resources,
    seen::Seen,
    state::OperatorState,
    status::{Told, news},
};
use k8s_openapi::{
    ByteString, NamespaceResourceScope,
    api::{
        apps::v1::{Deployment, StatefulSet},
        batch::v1::Job,
        coordination::v1::Lease,
        core::v1::{ConfigMap, PersistentVolumeClaim, Pod, Secret, Service},
        networking::v1::NetworkPolicy,
    },
    apimachinery::pkg::apis::meta::v1::ObjectMeta,
};
use kube::{
    Api, Resource, ResourceExt,
    api::{ApiResource, DeleteParams, DynamicObject, Patch, PatchParams, PostParams, Preconditions},
    core::GroupVersionKind,
    runtime::events::{Event, EventType, Recorder},
};
use serde::{Serialize, de::DeserializeOwned};
use std::{collections::BTreeSet, fmt::Debug};
use strata_base::ShardId;
use strata_crds::{ErrorClass, KVBackup, KVCluster, KVClusterStatus, Size};
use strata_node_api::Answer;

/// Does all acts in their order. What the API server rejects keeps nothing else from being done. Persisting that fails ends the pass at once, since the
/// status says what was persisted. An order that is refused or lost fails nothing: orders of one plan do not depend on each other, and the next plan is
/// made from what became of them.
pub async fn act(context: &Context, seen: &Seen, acts: &[Act]) -> Result<Outcome, Error> {
    let (mut outcome, mut hanging) = (Outcome::default(), BTreeSet::new());
    for run in acts.chunk_by(|one, next| matches!((one, next), (Act::Order { .. }, Act::Order { .. }))) {
        match &run[0] {
            Act::Certificates(step) => outcome.note("the cluster's certificates", change_certificates(context, seen, *step).await),
            Act::ClientAccess => outcome.note("the Secrets of the client ports", write_access(context, seen).await),
            Act::Apply(object) => outcome.note(&subject(object), apply(context, seen, object).await),
            Act::Remove { kind, name } => outcome.note(&format!("{kind} {name}"), remove(context, seen, kind, name).await),
            Act::Grow { claim, size } => outcome.note(&format!("PersistentVolumeClaim {claim}"), grow(context, claim, size).await),
            Act::Release { claim } => outcome.note(&format!("PersistentVolumeClaim {claim}"), release(context, seen, claim).await),
            Act::Discard { pod } => outcome.note(&format!("Pod {pod}"), discard(context, seen, pod).await),
            Act::Persist(state) => persist(context, seen, state).await?,
            Act::Order { .. } => {
                outcome.transferred.extend(orders::give_all(run, &mut hanging, |pod, order, reason| give(seen, pod, order, reason)).await)
            }
            Act::Restart { pod } => outcome.note(&format!("Pod {pod}"), restart(context, seen, pod).await),
        }
    }
    Ok(outcome)
}

/// What became of the acts.
#[derive(Default)]
pub struct Outcome {
    /// What the API server rejected: the object, and its words.
    pub rejected: Vec<String>,
    /// The first failure of another kind.
    pub failed: Option<Error>,
    /// The shards whose leaders accepted the order to hand over.
    pub transferred: Vec<ShardId>,
}

impl Outcome {
    fn note(&mut self, subject: &str, done: Result<(), Error>) {
        let Err(error) = done else { return };
        if let Some(words) = error.rejection() {
            return self.rejected.push(format!("{subject}: {words}"));
        }
        tracing::warn!(%error, subject, "cannot apply change");
        self.failed = self.failed.take().or(Some(error));
    }
}

fn subject(object: &DynamicObject) -> String {
    let kind = object.types.as_ref().map(|types| types.kind.clone()).unwrap_or_default();
    format!("{kind} {}", object.name_any())
}

/// Tells of a change, for `kubectl describe`.
pub async fn tell(context: &Context, seen: &Seen, type_: EventType, reason: String, mut note: String) -> Result<(), Error> {
    while note.len() > EVENT_NOTE_BYTES_MAX {
        note.pop();
    }
    let recorder = Recorder::new(context.client.clone(), FIELD_MANAGER.into());
    let reference = kube::Resource::object_ref(&seen.observation.cluster, &());
    let event = Event { type_, reason, note: Some(note), action: "Reconcile".to_owned(), secondary: None };
    Ok(recorder.publish(&event, &reference).await?)
}

/// Writes the status of an object of another kind, under the resourceVersion that it was decided from, and tells of what changed in it.
pub async fn replace_status<K>(context: &Context, before: &K, after: &K) -> Result<(), Error>
where
    K: Resource<DynamicType = (), Scope = NamespaceResourceScope> + Told + Clone + Debug + PartialEq + Serialize + DeserializeOwned,
{
    if before == after {
        return Ok(());
    }
    let api: Api<K> = Api::namespaced(context.client.clone(), &context.settings.namespace);
    let mut written = after.clone();
    written.meta_mut().managed_fields = None;
    match api.replace_status(&after.name_any(), &PostParams::default(), &written).await {
        // It has changed since it was read, and that change brings another pass.
        Err(kube::Error::Api(status)) if status.is_conflict() => return Ok(()),
        written => drop(written?),
    }
    let Some(news) = news(before.conditions(), after.conditions()) else { return Ok(()) };
    let (kind, name) = (K::kind(&()), after.name_any());
    tracing::info!(%kind, name, condition = news.type_, status = news.status, reason = news.reason, message = news.message, "condition changed");
    let is_bad = ErrorClass::named(&news.reason).is_some();
    let type_ = if is_bad { EventType::Warning } else { EventType::Normal };
    let event =
        Event { type_, reason: news.reason.clone(), note: Some(news.message.clone()), action: "Reconcile".to_owned(), secondary: None };
    let recorder = Recorder::new(context.client.clone(), FIELD_MANAGER.into());
    Ok(recorder.publish(&event, &after.object_ref(&())).await?)
}

/// Writes the status where it is news, under the resourceVersion that the decision was made from: somebody else's newer status is never overwritten.
pub async fn write_status(context: &Context, seen: &KVCluster, status: &KVClusterStatus) -> Result<(), Error> {
    if seen.status.as_ref() == Some(status) {
        return Ok(());
    }
    let mut cluster = seen.clone();
    cluster.status = Some(status.clone());
    cluster.metadata.managed_fields = None;
    let api: Api<KVCluster> = Api::namespaced(context.client.clone(), &context.settings.namespace);
    api.replace_status(&cluster.name_any(), &PostParams::default(), &cluster).await?;
    Ok(())
}

/// Applies by force only over the object that was seen to be ours, and over no successor of its name. Without force, the API server refuses to change
/// the fields of an object that somebody else has created since.
async fn apply(context: &Context, seen: &Seen, object: &DynamicObject) -> Result<(), Error> {
    let types = object.types.clone().unwrap_or_default();
    let (group, version) = types.api_version.split_once('/').unwrap_or(("", &types.api_version));
    let resource = ApiResource::from_gvk(&GroupVersionKind::gvk(group, version, &types.kind));
    let api: Api<DynamicObject> = Api::namespaced_with(context.client.clone(), &context.settings.namespace, &resource);
    let name = object.name_any();
    let mut object = object.clone();
    object.metadata.uid = seen.uids.get(&(types.kind.clone(), name.clone())).cloned();
    let options = PatchParams { force: object.metadata.uid.is_some(), ..PatchParams::apply(FIELD_MANAGER) };
    let written = api.patch(&name, &options, &Patch::Apply(&object)).await;
    if let Err(error) = written {
        let found = context.sources.live().metadata(&resource, &name);
        keep_owners(&mut object.metadata, error.into(), found).await?;
        api.patch(&name, &options, &Patch::Apply(&object)).await?;
    }
    tracing::info!(kind = types.kind, name, "applied");
    Ok(())
}

/// Prepares a second write that leaves the object's owners as they are, or returns the error of the first if owners cannot be its cause.
///
/// With the admission plugin OwnerReferencesPermissionEnforcement, adopting an orphan takes the right to delete it. The operator lacks that for
/// Secrets, ServiceAccounts and disruption budgets. Their labels still mark them as the cluster's.
async fn keep_owners(
    wanted: &mut ObjectMeta,
    error: Error,
    found: impl Future<Output = Result<Option<ObjectMeta>, Error>>,
) -> Result<(), Error> {
    let is_update = wanted.uid.is_some() || wanted.resource_version.is_some();
    if !is_update || !error.is_forbidden() {
        return Err(error);
    }
    let found = found.await?.filter(|found| found.owner_references != wanted.owner_references);
    wanted.owner_references = found.ok_or(error)?.owner_references;
    Ok(())
}

/// Deletes an object as it was looked at, and no successor of its name. The pods of a StatefulSet go on without it, and one that is applied
/// again takes them over.
async fn remove(context: &Context, seen: &Seen, kind: &str, name: &str) -> Result<(), Error> {
    let (resource, options) = match kind {
        "StatefulSet" => (ApiResource::erase::<StatefulSet>(&()), DeleteParams::orphan()),
        "Deployment" => (ApiResource::erase::<Deployment>(&()), DeleteParams::background()),
        "Service" => (ApiResource::erase::<Service>(&()), DeleteParams::background()),
        "ConfigMap" => (ApiResource::erase::<ConfigMap>(&()), DeleteParams::background()),
        _ => (ApiResource::erase::<NetworkPolicy>(&()), DeleteParams::background()),
    };
    let api: Api<DynamicObject> = Api::namespaced_with(context.client.clone(), &context.settings.namespace, &resource);
    if delete(&api, seen, kind, name, options).await? {
        tracing::info!(kind, name, "deleted");
    }
    Ok(())
}

/// Requests a larger volume. Kubernetes expands it while it is in use.
async fn grow(context: &Context, claim: &str, size: &Size) -> Result<(), Error> {
    let api: Api<PersistentVolumeClaim> = Api::namespaced(context.client.clone(), &context.settings.namespace);
    let patch = serde_json::json!({ "spec": { "resources": { "requests": { "storage": size.0 } } } });
    api.patch(claim, &PatchParams::default(), &Patch::Merge(&patch)).await?;
    tracing::info!(claim, size = size.0, "volume expansion requested");
    Ok(())
}

/// Writes the operator's state in the place of the one that was observed, and of no other: somebody else may have written meanwhile. What is there of
/// another KVCluster is deleted first, since it goes with that one.
async fn persist(context: &Context, seen: &Seen, state: &OperatorState) -> Result<(), Error> {
    let cluster = &seen.observation.cluster;
    let names = Names::of(cluster);
    let api: Api<ConfigMap> = Api::namespaced(context.client.clone(), &names.namespace);
    let name = names.operator_state();
    let mut metadata = resources::metadata(cluster, name.clone());
    let known = seen.state.as_ref();
    if seen.observation.state().is_some() {
        metadata.resource_version = known.and_then(|known| known.resource_version.clone());
        api.replace(&name, &PostParams::default(), &config_map(metadata, state)).await?;
    } else {
        if let Some(known) = known {
            let looked_at = Preconditions { uid: known.uid.clone(), resource_version: known.resource_version.clone() };
            api.delete(&name, &DeleteParams::default().preconditions(looked_at)).await?;
        }
        api.create(&PostParams::default(), &config_map(metadata, state)).await?;
    }
    tracing::info!(name, epoch = state.epoch, incarnation = %state.incarnation, "operator state persisted");
    Ok(())
}

fn config_map(metadata: ObjectMeta, state: &OperatorState) -> ConfigMap {
    ConfigMap { metadata, data: Some(state.entries()), ..ConfigMap::default() }
}

/// Changes the cluster's Secrets, as they were observed: what was decided holds for those, and not for what another operator may have made of them.
async fn change_certificates(context: &Context, seen: &Seen, step: CertificateStep) -> Result<(), Error> {
    let cluster = &seen.observation.cluster;
    let names = Names::of(cluster);
    let version = |secret: &Option<(Entries, String)>| secret.as_ref().map(|(_, version)| version.clone());
    let nodes = seen.certificates.as_ref().map(|(entries, _)| entries);
    let authority = match &seen.authority {
        Some((authority, _)) if step != CertificateStep::NewAuthority => authority.clone(),
        _ => {
            let wanted = certificates::wanted_rotation(cluster.metadata.annotations.as_ref());
            let made = certificates::new_authority(&names, seen.observation.now, wanted)?;
            write_secret(context, seen, names.authority(), &made, version(&seen.authority)).await?;
            made
        }
    };
    let changed = match (step, nodes) {
        // They trust it first, in the next pass.
        (CertificateStep::NewAuthority, Some(_)) if seen.observation.secrets.nodes.is_some() => return Ok(()),
        (CertificateStep::Trust, Some(nodes)) => certificates::trust(&authority, nodes),
        (CertificateStep::DistrustOthers, Some(nodes)) => certificates::distrust_others(&authority, nodes),
        _ => certificates::issue(&names, &authority, nodes.filter(|_| seen.observation.secrets.nodes.is_some()))?,
    };
    write_secret(context, seen, names.certificates(), &changed, version(&seen.certificates)).await
}

async fn write_access(context: &Context, seen: &Seen) -> Result<(), Error> {
    let (secrets, review) = &seen.client_access;
    let (name, entries) = access::generate(&seen.observation.cluster, secrets, review, seen.observation.now)?;
    let version = secrets.get(&name).map(|(_, version)| version.clone());
    write_secret(context, seen, name, &entries, version).await
}

async fn write_secret(context: &Context, seen: &Seen, name: String, entries: &Entries, version: Option<String>) -> Result<(), Error> {
    let cluster = &seen.observation.cluster;
    let api: Api<Secret> = Api::namespaced(context.client.clone(), &context.settings.namespace);
    let data = entries.iter().map(|(key, text)| (key.clone(), ByteString(text.clone().into_bytes()))).collect();
    let metadata = ObjectMeta { resource_version: version, ..resources::metadata(cluster, name.clone()) };
    let mut secret = Secret { metadata, data: Some(data), ..Secret::default() };
    let written = if secret.metadata.resource_version.is_some() {
        api.replace(&name, &PostParams::default(), &secret).await
    } else {
        api.create(&PostParams::default(), &secret).await
    };
    if let Err(error) = written {
        let found = async { Ok::<_, Error>(api.get_opt(&name).await?.map(|found| found.metadata)) };
        keep_owners(&mut secret.metadata, error.into(), found).await?;
        api.replace(&name, &PostParams::default(), &secret).await?;
    }
    tracing::info!(name, "Secret written");
    Ok(())
}

/// Gives an order to the node of a pod.
pub async fn give(seen: &Seen, pod: &str, order: &strata_node_api::Order, reason: &str) -> Result<(), Error> {
    let failed = |message: String| Error::Node { pod: pod.to_owned(), message };
    let client = seen.client.as_ref().ok_or_else(|| failed("there are no certificates yet".to_owned()))?;
    let address = seen.addresses.get(pod).ok_or_else(|| failed("it has no address".to_owned()))?;
    match client.order(address, order).await.map_err(failed)? {
        Answer::Done | Answer::Accepted => {
            tracing::debug!(pod, reason, epoch = order.epoch.0, "ordered");
            Ok(())
        }
        Answer::Refused { class, message } => Err(failed(format!("refused ({class}): {message}"))),
    }
}

/// Deletes a pod, so that its StatefulSet makes it anew.
async fn restart(context: &Context, seen: &Seen, pod: &str) -> Result<(), Error> {
    let api: Api<Pod> = Api::namespaced(context.client.clone(), &context.settings.namespace);
    let is_ours = delete(&api, seen, "Pod", pod, DeleteParams::default()).await?;
    tracing::info!(pod, deleted = is_ours, "restarting pod");
    Ok(())
}

/// Deletes a pod whose machine does not confirm that it has ended. No shard needs its store, so it does no harm if it has not.
async fn discard(context: &Context, seen: &Seen, pod: &str) -> Result<(), Error> {
    let api: Api<Pod> = Api::namespaced(context.client.clone(), &context.settings.namespace);
    let is_ours = delete(&api, seen, "Pod", pod, DeleteParams::default().grace_period(0)).await?;
    tracing::warn!(pod, deleted = is_ours, "deleted a pod without waiting for its machine");
    Ok(())
}

/// Deletes a volume claim. Its volume goes with it, once the pod is gone.
async fn release(context: &Context, seen: &Seen, claim: &str) -> Result<(), Error> {
    let api: Api<PersistentVolumeClaim> = Api::namespaced(context.client.clone(), &context.settings.namespace);
    let is_ours = delete(&api, seen, "PersistentVolumeClaim", claim, DeleteParams::default()).await?;
    tracing::info!(claim, deleted = is_ours, "deleted a volume claim that no shard needs");
    Ok(())
}

/// Deletes the object that was looked at, and no successor of its name. Whether it was still there.
async fn delete<K>(api: &Api<K>, seen: &Seen, kind: &str, name: &str, options: DeleteParams) -> Result<bool, Error>
where
    K: Clone + Debug + DeserializeOwned,
{
    // An object that was not seen as the cluster's may be a user's.
    let Some(uid) = seen.uids.get(&(kind.to_owned(), name.to_owned())).cloned() else { return Ok(false) };
    let resource_version = seen.unbound_versions.get(&uid).cloned();
    match api.delete(name, &options.preconditions(Preconditions { uid: Some(uid), resource_version })).await {
        Ok(_) => Ok(true),
        Err(kube::Error::Api(status)) if status.is_not_found() || status.is_conflict() => Ok(false),
        Err(error) => Err(error.into()),
    }
}

/// Creates a backup of a schedule, unless an earlier pass has.
pub async fn create_backup(context: &Context, backup: &KVBackup) -> Result<(), Error> {
    let api: Api<KVBackup> = Api::namespaced(context.client.clone(), &context.settings.namespace);
    match api.create(&PostParams::default(), backup).await {
        Ok(_) => tracing::info!(name = backup.name_any(), "created a scheduled backup"),
        Err(kube::Error::Api(status)) if status.is_already_exists() => {}
        Err(error) => return Err(error.into()),
    }
    Ok(())
}

/// Creates the Job of a rehearsal.
pub async fn create_job(context: &Context, job: &Job) -> Result<(), Error> {
    context.sources.api::<Job>().create(&PostParams::default(), job).await?;
    tracing::info!(name = job.name_any(), "started a rehearsal");
    Ok(())
}

/// Deletes the Job of a rehearsal with its pods, and no successor of its name.
pub async fn delete_job(context: &Context, job: &Job) -> Result<(), Error> {
    let as_read = Preconditions { uid: job.uid(), resource_version: None };
    context.sources.api::<Job>().delete(&job.name_any(), &DeleteParams::background().preconditions(as_read)).await?;
    tracing::info!(name = job.name_any(), "deleted a waiting rehearsal whose settings have changed");
    Ok(())
}

/// Deletes a backup of a schedule, unless it has changed since it was read: its label may be gone.
pub async fn delete_backup(context: &Context, backup: &KVBackup) -> Result<(), Error> {
    let api: Api<KVBackup> = Api::namespaced(context.client.clone(), &context.settings.namespace);
    let as_read = Preconditions { uid: backup.uid(), resource_version: backup.resource_version() };
    api.delete(&backup.name_any(), &DeleteParams::default().preconditions(as_read)).await?;
    tracing::info!(name = backup.name_any(), "deleted a backup that is older than spec.keepFor");
    Ok(())
}

/// Creates the lease of the leading operator; the election decides what is in it.
pub async fn create_lease(api: &Api<Lease>, lease: &Lease) -> kube::Result<Lease> {
    api.create(&PostParams::default(), lease).await
}

/// Replaces the lease of the leading operator, if nobody else has since.
pub async fn replace_lease(api: &Api<Lease>, name: &str, lease: &Lease) -> kube::Result<Lease> {
    api.replace(name, &PostParams::default(), lease).await
}
