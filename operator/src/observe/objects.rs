//! Which of a cluster's objects exist, and which of its names others have taken.

use crate::cache::Kind;
use crate::{
    error::Error,
    names::{ANNOTATION_FINGERPRINT, Names},
    ownership,
    reader::Reader,
    seen::Seen,
};
use k8s_openapi::api::{
    apps::v1::{Deployment, StatefulSet},
    core::v1::{ConfigMap, PersistentVolumeClaim, Pod, Service, ServiceAccount},
    networking::v1::NetworkPolicy,
    policy::v1::PodDisruptionBudget,
};
use kube::{Resource, ResourceExt, api::ApiResource};
use std::collections::BTreeMap;

/// The objects that exist, by kind and name.
#[derive(Default)]
pub(super) struct Applied {
    /// What those were made from that the operator applied.
    pub fingerprints: BTreeMap<(String, String), String>,
    pub uids: BTreeMap<(String, String), String>,
    pub unbound_versions: BTreeMap<String, String>,
    pub source_ranges: BTreeMap<String, Vec<String>>,
    /// The labels of each pod. They must be known before [`Applied::read`].
    pub pod_labels: Vec<BTreeMap<String, String>>,
    pub astray_services: Vec<String>,
    pub has_prepared_account: bool,
}

impl Applied {
    /// Adds the kinds that a decision knows only by their fingerprints.
    pub(super) async fn read(&mut self, reader: Reader<'_>, names: &Names) -> Result<(), Error> {
        let services: Vec<Service> = list(reader, names).await?;
        self.note(&services);
        let is_astray = |service: &&Service| {
            let selector = service.spec.as_ref().and_then(|spec| spec.selector.as_ref());
            let is_selected =
                |labels: &BTreeMap<String, String>| selector.into_iter().flatten().all(|(key, value)| labels.get(key) == Some(value));
            // That of a node selects nothing while its pod is gone.
            !names.is_node_service(&service.name_any()) && !self.pod_labels.is_empty() && !self.pod_labels.iter().any(is_selected)
        };
        self.astray_services = services.iter().filter(is_astray).map(ResourceExt::name_any).collect();
        let ranges = |service: Service| Some((service.name_any(), service.spec?.load_balancer_source_ranges?));
        self.source_ranges = services.into_iter().filter_map(ranges).collect();
        self.note(&list::<ConfigMap>(reader, names).await?);
        let accounts = reader.list_named::<ServiceAccount>(&names.account()).await?;
        self.has_prepared_account = accounts.iter().any(|account| !ownership::is_ours(names, &account.metadata));
        if !self.has_prepared_account {
            self.note(&accounts);
        }
        self.note(&list::<PodDisruptionBudget>(reader, names).await?);
        self.note(&list::<NetworkPolicy>(reader, names).await?);
        match list::<Deployment>(reader, names).await {
            // A Role that was written for an older operator still serves clusters without mirrors. Applying a mirror names the missing right.
            Err(Error::Kubernetes(error)) if matches!(&*error, kube::Error::Api(status) if status.code == 403) => {}
            listed => self.note(&listed?),
        }
        Ok(())
    }

    pub(super) fn note<K: Resource<DynamicType = ()>>(&mut self, objects: &[K]) {
        for object in objects {
            let key = (K::kind(&()).into_owned(), object.name_any());
            self.fingerprints
                .extend(object.annotations().get(ANNOTATION_FINGERPRINT).map(|fingerprint| (key.clone(), fingerprint.clone())));
            self.uids.extend(object.uid().map(|uid| (key, uid)));
        }
    }
}

/// The objects of a kind that the operator made for a cluster.
pub(super) async fn list<K: Kind>(reader: Reader<'_>, names: &Names) -> Result<Vec<K>, Error> {
    reader.list_labelled(names, |object: &K| ownership::is_ours(names, object.meta())).await
}

/// Finds out whose objects have these kinds and names, if any exist.
pub async fn owners(reader: Reader<'_>, seen: &mut Seen, wanted: Vec<(String, String)>) -> Result<(), Error> {
    let names = Names::of(&seen.observation.cluster);
    let claim = ApiResource::erase::<PersistentVolumeClaim>(&());
    let resources = [
        ApiResource::erase::<ConfigMap>(&()),
        ApiResource::erase::<Deployment>(&()),
        ApiResource::erase::<NetworkPolicy>(&()),
        ApiResource::erase::<PodDisruptionBudget>(&()),
        ApiResource::erase::<Service>(&()),
        ApiResource::erase::<ServiceAccount>(&()),
        ApiResource::erase::<StatefulSet>(&()),
        claim.clone(),
    ];
    let mut prepared = Vec::new();
    for (kind, name) in wanted {
        let resource = resources.iter().find(|resource| resource.kind == kind).expect("a cluster is made of these kinds");
        let Some(found) = reader.metadata(resource, &name).await? else { continue };
        let is_ours = if *resource == claim { ownership::is_labelled(&names, &found) } else { ownership::is_ours(&names, &found) };
        if is_ours {
            seen.uids.extend(found.uid.map(|uid| ((kind, name), uid)));
        } else if *resource == claim && !ownership::is_foreign_claim(&seen.observation.cluster.metadata, &found) {
            prepared.push((kind, name));
        } else {
            seen.observation.foreign.insert((kind, name));
        }
    }
    if !prepared.is_empty() {
        let others = reader.list(|pod: &Pod| !ownership::is_labelled(&names, &pod.metadata)).await?;
        seen.observation.foreign.extend(prepared.into_iter().filter(|(_, name)| others.iter().any(|pod| mounts(pod, name))));
    }
    Ok(())
}

/// Whether a pod uses a volume claim. One that has ended, as after filling the volume, does not.
fn mounts(pod: &Pod, claim: &str) -> bool {
    let has_ended = matches!(pod.status.as_ref().and_then(|status| status.phase.as_deref()), Some("Succeeded" | "Failed"));
    let mut volumes = pod.spec.iter().flat_map(|spec| spec.volumes.iter().flatten());
    !has_ended && volumes.any(|volume| volume.persistent_volume_claim.as_ref().is_some_and(|source| source.claim_name == claim))
}
