//! One controller for each kind, and one pass for each object: what is seen of it, what is decided, what is done, and what is said.
//!
//! This file connects them to the watches: which change calls for a pass over which object. Every pass also says when the next one is due.

pub mod backup;
pub mod cluster;
pub mod load;
pub mod object_store;
pub mod restore;
pub mod scheduled_backup;

use crate::{
    cache::{Kind, Watch},
    context::{Context, back_off},
    error::Error,
    limits::{RECONCILES_MAX, TRIGGERS_MAX},
    metrics::Exported,
    names::LABEL_CLUSTER,
    origin,
};
use futures_util::{FutureExt, StreamExt, future::join_all, stream};
use k8s_openapi::api::{
    apps::v1::{Deployment, StatefulSet},
    core::v1::{ConfigMap, PersistentVolumeClaim, Pod, Service, ServiceAccount},
    networking::v1::NetworkPolicy,
    policy::v1::PodDisruptionBudget,
};
use kube::{
    ResourceExt,
    runtime::{
        applier,
        controller::{Action, Config},
        reflector::{ObjectRef, Store},
        utils::CancelableJoinHandle,
    },
};
use std::{convert::Infallible, sync::Arc};
use strata_crds::{KVBackup, KVCluster, KVLoad, KVRestore};
use tokio::{runtime::Handle, sync::mpsc};

/// Runs the watches and controllers of one namespace, for ever.
pub async fn run(context: Arc<Context>) {
    let caches = &context.sources.caches;
    let (clusters, queue, over_clusters) = controller(&context, cluster::reconcile);
    let (stores, _, over_stores) = controller(&context, object_store::reconcile);
    let (backups, _, over_backups) = controller(&context, backup::reconcile);
    let (loads, _, over_loads) = controller(&context, load::reconcile);
    let (restores, _, over_restores) = controller(&context, restore::reconcile);
    let (schedules, _, over_schedules) = controller(&context, scheduled_backup::reconcile);
    let known = clusters.store();
    let watches = [
        clusters.run(caches).boxed(),
        stores.run(caches).boxed(),
        schedules.run(caches).boxed(),
        backups.triggers(&queue, |backup: &KVBackup| vec![backup.spec.cluster_ref.name.clone()]).run(caches).boxed(),
        loads.triggers(&queue, |load: &KVLoad| vec![load.spec.cluster_ref.name.clone()]).run(caches).boxed(),
        restores.triggers(&queue, move |restore| affected_by(restore, &known)).run(caches).boxed(),
        parts::<StatefulSet>(&context).triggers(&queue, its_cluster).run(caches).boxed(),
        parts::<Pod>(&context).triggers(&queue, its_cluster).run(caches).boxed(),
        parts::<Deployment>(&context).run(caches).boxed(),
        parts::<Service>(&context).run(caches).boxed(),
        parts::<ConfigMap>(&context).run(caches).boxed(),
        // Those that a user has prepared have no label.
        Watch::<PersistentVolumeClaim>::new(context.sources.api()).run(caches).boxed(),
        Watch::<ServiceAccount>::new(context.sources.api()).run(caches).boxed(),
        parts::<PodDisruptionBudget>(&context).run(caches).boxed(),
        parts::<NetworkPolicy>(&context).run(caches).boxed(),
    ];
    tokio::join!(join_all(watches), over_clusters, over_stores, over_backups, over_loads, over_restores, over_schedules);
}

/// The watch of the objects of a kind that clusters are made of.
fn parts<K: Kind>(context: &Context) -> Watch<K> {
    Watch::new(context.sources.api()).labelled(LABEL_CLUSTER)
}

fn its_cluster<K: Kind>(object: &K) -> Vec<String> {
    object.labels().get(LABEL_CLUSTER).cloned().into_iter().collect()
}

/// The cluster that a restore fills, and the one that must stop trimming its archive for it.
fn affected_by(restore: &KVRestore, clusters: &Store<KVCluster>) -> Vec<String> {
    let is_filled = |cluster: &KVCluster| cluster.spec.bootstrap.restore_ref.as_ref().is_some_and(|named| named.name == restore.name_any());
    let affected = clusters.state_filter(|cluster| is_filled(cluster) || origin::path(cluster) == restore.spec.source.path);
    affected.iter().map(|cluster| cluster.name_any()).collect()
}

/// The controller of a kind: the watch that feeds it, its queue of names, and the future that runs its passes.
fn controller<K, Pass>(
    context: &Arc<Context>,
    pass: fn(Arc<K>, Arc<Context>) -> Pass,
) -> (Watch<K>, mpsc::Sender<String>, impl Future<Output = ()> + use<K, Pass>)
where
    K: Kind + Exported,
    Pass: Future<Output = Result<Action, Error>> + Send + 'static,
{
    let (queue, mut names) = mpsc::channel::<String>(TRIGGERS_MAX);
    let watch = Watch::new(context.sources.api()).triggers(&queue, |object: &K| vec![object.name_any()]);
    context.metrics.read_from(watch.store());
    let namespace = context.settings.namespace.clone();
    let due = stream::poll_fn(move |task| names.poll_recv(task))
        .map(move |name| Ok::<_, Infallible>(ObjectRef::<K>::new(&name).within(&namespace)));
    let spawned = move |object, context| CancelableJoinHandle::spawn(pass(object, context), &Handle::current());
    let passes = applier(spawned, back_off, context.clone(), watch.store(), due, Config::default().concurrency(RECONCILES_MAX));
    (watch, queue, passes.for_each(|_| std::future::ready(())))
}
