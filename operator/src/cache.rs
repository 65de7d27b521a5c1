//! Watch caches: copies of the objects of one namespace, which the API server keeps up to date without being asked.
//!
//! A cache is used only while its watch runs. After any error its kind is read live until it has been listed again, so a Role without the verb `watch`
//! only costs requests. A connection that hangs without an error leaves a cache out of date for up to [`WATCH_SECONDS`].

use crate::limits::{WATCH_PAGE_OBJECTS, WATCH_RETRY, WATCH_SECONDS};
use futures_util::StreamExt;
use k8s_openapi::NamespaceResourceScope;
use kube::{
    Api, Resource,
    runtime::{
        reflector::{self, Store},
        watcher::{self, Event, watcher},
    },
};
use serde::de::DeserializeOwned;
use std::{
    any::{Any, TypeId},
    collections::BTreeMap,
    fmt::Debug,
    pin::pin,
    sync::{Mutex, MutexGuard, PoisonError},
};
use tokio::{
    sync::mpsc,
    time::{MissedTickBehavior, interval},
};

/// A kind of object that lives in a namespace.
pub trait Kind:
    Resource<Scope = NamespaceResourceScope, DynamicType = ()> + Clone + Debug + DeserializeOwned + Send + Sync + 'static
{
}

impl<K> Kind for K where
    K: Resource<Scope = NamespaceResourceScope, DynamicType = ()> + Clone + Debug + DeserializeOwned + Send + Sync + 'static
{
}

/// The caches of a namespace whose watches run, by kind.
#[derive(Default)]
pub struct Caches(Mutex<BTreeMap<TypeId, Box<dyn Any + Send>>>);

impl Caches {
    /// The cache of a kind; `None` while it may be out of date.
    pub fn current<K: Kind>(&self) -> Option<Store<K>> {
        self.stores().get(&TypeId::of::<K>())?.downcast_ref().cloned()
    }

    fn stores(&self) -> MutexGuard<'_, BTreeMap<TypeId, Box<dyn Any + Send>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// From a changed object to the names of the objects that need a pass.
type Affected<K> = Box<dyn Fn(&K) -> Vec<String> + Send + Sync>;

/// The watch of one kind.
pub struct Watch<K: Kind> {
    api: Api<K>,
    config: watcher::Config,
    writer: reflector::store::Writer<K>,
    triggers: Vec<(mpsc::Sender<String>, Affected<K>)>,
}

impl<K: Kind> Watch<K> {
    /// Of all objects of a namespace.
    pub fn new(api: Api<K>) -> Watch<K> {
        let config = watcher::Config::default().page_size(WATCH_PAGE_OBJECTS).timeout(WATCH_SECONDS);
        Watch { api, config, writer: reflector::store().1, triggers: Vec::new() }
    }

    /// Of only those that have a label.
    pub fn labelled(self, label: &str) -> Watch<K> {
        Watch { config: self.config.labels(label), ..self }
    }

    /// Sends the names that a change affects to a controller's queue, once the cache has the change.
    pub fn triggers(mut self, queue: &mpsc::Sender<String>, affected: impl Fn(&K) -> Vec<String> + Send + Sync + 'static) -> Watch<K> {
        self.triggers.push((queue.clone(), Box::new(affected)));
        self
    }

    /// The objects as last heard of, whether or not the watch runs.
    pub fn store(&self) -> Store<K> {
        self.writer.as_reader()
    }

    /// Keeps the cache up to date, for ever.
    pub async fn run(mut self, caches: &Caches) {
        let mut retry = interval(WATCH_RETRY);
        retry.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            retry.tick().await;
            let error = self.follow(caches).await;
            caches.stores().remove(&TypeId::of::<K>());
            tracing::warn!(kind = %K::kind(&()), error, "watch ended; this kind is read without a cache until it is listed again");
        }
    }

    /// Lists and then watches, up to the first error. A watcher that went on by itself would not tell when it has caught up.
    async fn follow(&mut self, caches: &Caches) -> Option<String> {
        let mut events = pin!(watcher(self.api.clone(), self.config.clone()));
        loop {
            let event = match events.next().await? {
                Ok(event) => event.modify(|object| object.meta_mut().managed_fields = None),
                Err(error) => return Some(error.to_string()),
            };
            self.writer.apply_watcher_event(&event);
            match event {
                Event::Apply(object) | Event::Delete(object) => self.trigger(&object).await,
                Event::Init | Event::InitApply(_) => {}
                Event::InitDone => {
                    caches.stores().insert(TypeId::of::<K>(), Box::new(self.store()));
                    for object in self.store().state() {
                        self.trigger(&object).await;
                    }
                }
            }
        }
    }

    async fn trigger(&self, object: &K) {
        for (queue, affected) in &self.triggers {
            for name in affected(object) {
                let _closed_only_at_exit = queue.send(name).await;
            }
        }
    }
}
