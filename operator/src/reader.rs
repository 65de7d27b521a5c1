//! Reads objects of the namespace: from the watch caches, or live from the API server.

use crate::{
    cache::{Caches, Kind},
    certificates::Entries,
    error::Error,
    limits::{OWN_SECRET_AGE_SECONDS_MAX, SECRET_AGE_SECONDS_MAX},
    names::{LABEL_CLUSTER, Names},
};
use k8s_openapi::{
    ByteString,
    api::core::v1::{LimitRange, Namespace, Node, PersistentVolume, Secret},
    apimachinery::pkg::apis::meta::v1::ObjectMeta,
    jiff::Timestamp,
};
use kube::{
    Api, Client, ResourceExt,
    api::{ApiResource, DynamicObject, ListParams},
    runtime::reflector::{ObjectRef, Store},
};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

/// A Secret, with its entries as text.
#[derive(Clone)]
pub struct SecretText {
    /// Its labels, owners and version.
    pub metadata: ObjectMeta,
    /// An entry that is not [text](strata_base::file_text) is empty.
    pub entries: Entries,
}

impl SecretText {
    /// The entries and the version.
    pub fn versioned(self) -> (Entries, String) {
        (self.entries, self.metadata.resource_version.unwrap_or_default())
    }
}

/// What readers of one namespace share.
pub struct Sources {
    client: Client,
    namespace: String,
    /// The watch caches.
    pub caches: Caches,
    /// The Secrets that clusters and object stores name: when each was last read, and what was found.
    secrets: Mutex<BTreeMap<String, (Timestamp, Option<SecretText>)>>,
    /// As last read. A namespace that is created again has new KVClusters, whose first pass is live.
    namespace_uid: Mutex<Option<String>>,
}

impl Sources {
    /// With no cache running yet.
    pub fn new(client: Client, namespace: String) -> Sources {
        Sources { client, namespace, caches: Caches::default(), secrets: Mutex::default(), namespace_uid: Mutex::default() }
    }

    /// A reader that sends few requests while the watches run. What it returns may be a moment old, and older for one kind than for another.
    pub fn cached(&self) -> Reader<'_> {
        Reader { sources: self, is_live: false }
    }

    /// A reader that asks the API server every time.
    pub fn live(&self) -> Reader<'_> {
        Reader { sources: self, is_live: true }
    }

    /// The API of a kind in this namespace.
    pub fn api<K: Kind>(&self) -> Api<K> {
        Api::namespaced(self.client.clone(), &self.namespace)
    }
}

/// One way to read.
#[derive(Clone, Copy)]
pub struct Reader<'a> {
    sources: &'a Sources,
    is_live: bool,
}

impl Reader<'_> {
    fn cache<K: Kind>(self) -> Option<Store<K>> {
        self.sources.caches.current().filter(|_| !self.is_live)
    }

    /// An object by its name.
    pub async fn get<K: Kind>(self, name: &str) -> Result<Option<K>, Error> {
        match self.cache() {
            Some(cache) => Ok(cache.get(&ObjectRef::new(name).within(&self.sources.namespace)).map(Arc::unwrap_or_clone)),
            None => Ok(self.sources.api().get_opt(name).await?),
        }
    }

    /// The same, unless it is being deleted.
    pub async fn get_living<K: Kind>(self, name: &str) -> Result<Option<K>, Error> {
        Ok(self.get::<K>(name).await?.filter(|object| object.meta().deletion_timestamp.is_none()))
    }

    /// The objects of a kind that meet a condition, in the order of their names.
    pub async fn list<K: Kind>(self, is_wanted: impl Fn(&K) -> bool) -> Result<Vec<K>, Error> {
        self.select(&ListParams::default(), is_wanted).await
    }

    /// The same, among those with the label of a cluster.
    pub async fn list_labelled<K: Kind>(self, names: &Names, is_wanted: impl Fn(&K) -> bool) -> Result<Vec<K>, Error> {
        self.list_by_label(LABEL_CLUSTER, &names.cluster, is_wanted).await
    }

    /// The same, among those with any label.
    pub async fn list_by_label<K: Kind>(self, key: &str, value: &str, is_wanted: impl Fn(&K) -> bool) -> Result<Vec<K>, Error> {
        let is_labelled = |object: &K| object.labels().get(key).is_some_and(|found| found == value);
        self.select(&ListParams::default().labels(&format!("{key}={value}")), |object: &K| is_labelled(object) && is_wanted(object)).await
    }

    /// The object with a name, if there is one. It needs only the right to list.
    pub async fn list_named<K: Kind>(self, name: &str) -> Result<Vec<K>, Error> {
        let named = ListParams::default().fields(&format!("metadata.name={name}"));
        self.select(&named, |object: &K| object.meta().name.as_deref() == Some(name)).await
    }

    async fn select<K: Kind>(self, live: &ListParams, is_wanted: impl Fn(&K) -> bool) -> Result<Vec<K>, Error> {
        let mut found: Vec<K> = match self.cache() {
            Some(cache) => cache.state_filter(is_wanted).into_iter().map(Arc::unwrap_or_clone).collect(),
            None => self.sources.api().list(live).await?.items.into_iter().filter(is_wanted).collect(),
        };
        found.sort_by(|one, other| one.meta().name.cmp(&other.meta().name));
        Ok(found)
    }

    /// The metadata of whoever's object has a name, always live. It is a list, since the operator's Role allows `get` for few kinds.
    pub async fn metadata(self, resource: &ApiResource, name: &str) -> Result<Option<ObjectMeta>, Error> {
        let api: Api<DynamicObject> = Api::namespaced_with(self.sources.client.clone(), &self.sources.namespace, resource);
        let named = ListParams::default().fields(&format!("metadata.name={name}"));
        Ok(api.list_metadata(&named).await?.items.pop().map(|found| found.metadata))
    }

    /// A Secret that somebody else writes.
    pub async fn secret(self, name: &str) -> Result<Option<SecretText>, Error> {
        self.secret_within(name, SECRET_AGE_SECONDS_MAX).await
    }

    /// A Secret that the operator writes. A pass that does is followed by a live one.
    pub async fn own_secret(self, name: &str) -> Result<Option<SecretText>, Error> {
        self.secret_within(name, OWN_SECRET_AGE_SECONDS_MAX).await
    }

    /// Secrets are not watched, since that needs the right to list all of them. A cached reader asks again when its copy has reached an age.
    async fn secret_within(self, name: &str, seconds_max: i64) -> Result<Option<SecretText>, Error> {
        let now = Timestamp::now();
        let is_younger = |read: &Timestamp, seconds_max: i64| (0..seconds_max).contains(&now.duration_since(*read).as_secs());
        if let Some((_, known)) = lock(&self.sources.secrets).get(name).filter(|(read, _)| !self.is_live && is_younger(read, seconds_max)) {
            return Ok(known.clone());
        }
        let text = |(key, bytes): (String, ByteString)| (key, strata_base::file_text(&bytes.0).unwrap_or_default());
        let found = self.sources.api().get_opt(name).await?.map(|Secret { metadata, data, .. }| SecretText {
            metadata: ObjectMeta { annotations: None, managed_fields: None, ..metadata },
            entries: data.into_iter().flatten().map(text).collect(),
        });
        let mut secrets = lock(&self.sources.secrets);
        secrets.retain(|_, (read, _)| *read > now || is_younger(read, OWN_SECRET_AGE_SECONDS_MAX));
        secrets.insert(name.to_owned(), (now, found.clone()));
        Ok(found)
    }

    /// A PersistentVolume, always live.
    pub async fn volume(self, name: &str) -> Result<PersistentVolume, Error> {
        Ok(Api::all(self.sources.client.clone()).get(name).await?)
    }

    /// The metadata of a Kubernetes Node that is selected, always live.
    pub async fn machine(self, selected: &ListParams) -> Result<Option<ObjectMeta>, Error> {
        Ok(Api::<Node>::all(self.sources.client.clone()).list_metadata(selected).await?.items.pop().map(|found| found.metadata))
    }

    /// The LimitRanges of the namespace, always live.
    pub async fn limit_ranges(self) -> Result<Vec<LimitRange>, Error> {
        let api: Api<LimitRange> = Api::namespaced(self.sources.client.clone(), &self.sources.namespace);
        Ok(api.list(&ListParams::default()).await?.items)
    }

    /// The UID of the namespace.
    pub async fn namespace_uid(self) -> Result<String, Error> {
        if let Some(known) = lock(&self.sources.namespace_uid).clone().filter(|_| !self.is_live) {
            return Ok(known);
        }
        let api: Api<Namespace> = Api::all(self.sources.client.clone());
        let uid = api.get(&self.sources.namespace).await?.uid().unwrap_or_default();
        *lock(&self.sources.namespace_uid) = Some(uid.clone());
        Ok(uid)
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
