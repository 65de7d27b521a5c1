//! The nodes' configuration file. One for all zones: a pod's zone comes from its environment.

use super::{Stores, metadata, object_store};
use crate::{
    access::{self, CLIENT_CA, USERS},
    bucket,
    certificates::{CA, CERTIFICATE, KEY},
    names::Names,
    origin, sizing,
};
use k8s_openapi::api::core::v1::ConfigMap;
use strata_crds::{KVCluster, KVObjectStoreSpec, OnStoreDown, Period, ReadFrom, Reads, Scrub, Size, TlsMode};

/// The file's name in the ConfigMap.
pub(super) const FILE: &str = "node.toml";
/// Where the data volume is mounted.
pub(super) const DATA: &str = "/var/lib/strata";
/// Where the configuration is mounted.
pub(super) const CONFIGURATION: &str = "/etc/strata/configuration";
/// Where the certificates are mounted.
pub(super) const CERTIFICATES: &str = "/etc/strata/certificates";
/// Where the certificates and users of the client ports are mounted.
pub(super) const ACCESS: &str = "/etc/strata/access";
/// Where the password of clients is mounted.
pub(super) const PASSWORD: &str = "/etc/strata/password";

/// Where the credentials of the object store are mounted. Nodes read them anew for each request, so rotation restarts nothing.
pub(super) const OBJECT_STORE: &str = "/etc/strata/object-store";
/// Likewise, for the store of `spec.bootstrap.sourceStoreRef`.
pub(super) const SOURCE_STORE: &str = "/etc/strata/source-store";

/// The file, with the cluster's UUID in front once that is known. The UUID is no part of what pods are restarted for: those that run were told
/// by an order, and whoever starts later refuses a disk of another cluster at once. Nor are the bounds of the log that follow from the size of the
/// volumes: running nodes reread the bound of the unarchived log, and keep their log budget until they start again.
pub(super) fn config_map(cluster: &KVCluster, stores: Stores<'_>) -> ConfigMap {
    let metadata = metadata(cluster, Names::of(cluster).configuration(&configuration(cluster, stores)));
    let known = cluster.status.as_ref().and_then(|status| status.cluster_id.as_ref());
    let text =
        known.map(|uuid| format!("cluster = \"{uuid}\"\n")).unwrap_or_default() + &file(cluster, stores, cluster.spec.storage.size.bytes());
    ConfigMap { metadata, data: Some([(FILE.to_owned(), text)].into()), ..ConfigMap::default() }
}

pub(super) fn tls_authorities(cluster: &KVCluster, pem: &str) -> ConfigMap {
    let metadata = metadata(cluster, Names::of(cluster).tls_ca());
    ConfigMap { metadata, data: Some([(CA.to_owned(), pem.to_owned())].into()), ..ConfigMap::default() }
}

/// What a change of restarts pods.
pub fn configuration(cluster: &KVCluster, stores: Stores<'_>) -> String {
    file(cluster, stores, None)
}

/// The file for volumes of this size.
fn file(cluster: &KVCluster, stores: Stores<'_>, volume_bytes: Option<u64>) -> String {
    let limits = &cluster.spec.limits;
    // A key that is left out gets the node's own default.
    let size = |key: &str, bytes: Option<u64>| bytes.map(|bytes| format!("{key} = {bytes}\n")).unwrap_or_default();
    // Only what differs from the default: another operator must not restart the pods, nor tell an older node what it does not know.
    let Reads { max_staleness, plain_port } = &cluster.spec.reads;
    let staleness = Some(max_staleness).filter(|staleness| **staleness != Reads::default().max_staleness).and_then(Period::millis);
    let staleness = staleness.map(|millis| format!("staleness_millis = {millis}\n")).unwrap_or_default();
    let plain = if *plain_port == ReadFrom::Followers { "plain_reads_followers = true\n" } else { "" };
    let sampling = cluster.spec.traces_one_in.map(|one_in| format!("traces_one_in = {one_in}\n")).unwrap_or_default();
    let traces = cluster.spec.traces_endpoint.as_ref().map(|url| format!("traces_endpoint = \"{url}\"\n{sampling}"));
    format!(
        "# Written by the operator from the KVCluster.\n\
         data_dir = \"{DATA}/node\"\n\
         {}\n[tls]\n\
         ca = \"{CERTIFICATES}/ca.crt\"\n\
         certificate = \"{CERTIFICATES}/tls.crt\"\n\
         key = \"{CERTIFICATES}/tls.key\"\n\
         {}\n[raft]\n\
         leases = {}\n{staleness}{plain}\
         \n[limits]\n\
         connections = {}\n{}{}{}{}{}{}{}",
        traces.unwrap_or_default(),
        client_access(cluster),
        cluster.spec.leases,
        limits.connections,
        size("block_cache_bytes", sizing::block_cache_bytes(&cluster.spec)),
        size("write_buffer_bytes", sizing::write_buffer_bytes(&cluster.spec)),
        size("log_bytes", Some(sizing::log_bytes(&cluster.spec, volume_bytes))),
        size("disk_reserve_bytes", limits.disk_reserve.bytes()),
        size("compaction_bytes_per_second", limits.compaction_rate.as_ref().and_then(Size::bytes)),
        cluster.spec.scrub.as_ref().map(scrub).unwrap_or_default(),
        stores
            .archive
            .map(|store| archive(cluster, store, volume_bytes) + &stores.source.map(source).unwrap_or_default())
            .unwrap_or_default(),
    )
}

fn scrub(scrub: &Scrub) -> String {
    let seconds = (scrub.interval.millis().unwrap_or(u64::MAX) / 1_000).min(365 * 86_400);
    format!("\n[scrub]\ninterval_seconds = {}\n", if scrub.enabled { seconds } else { 0 })
}

/// Who gets in on the client ports.
fn client_access(cluster: &KVCluster) -> String {
    let (auth, tls) = (cluster.spec.auth.as_ref(), cluster.spec.tls.as_ref());
    let lines = [
        auth.map(|_| "\n[auth]\n".to_owned()),
        auth.and_then(|auth| auth.password_secret_ref.as_ref()).map(|_| format!("password_file = \"{PASSWORD}/password\"\n")),
        access::users_of(cluster).map(|_| format!("users_file = \"{ACCESS}/{USERS}\"\n")),
        tls.map(|_| format!("\n[client_tls]\ncertificate = \"{ACCESS}/{CERTIFICATE}\"\nkey = \"{ACCESS}/{KEY}\"\n")),
        tls.and_then(|tls| tls.client_ca_secret_ref.as_ref()).map(|_| format!("client_ca = \"{ACCESS}/{CLIENT_CA}\"\n")),
        tls.filter(|tls| tls.mode == TlsMode::Optional).map(|_| "optional = true\n".to_owned()),
    ];
    lines.into_iter().flatten().collect()
}

/// Where the log and the checkpoints go.
fn archive(cluster: &KVCluster, store: &KVObjectStoreSpec, volume_bytes: Option<u64>) -> String {
    let Some(archive) = &cluster.spec.archive else { return String::new() };
    let place = bucket::place(store);
    // Within what a node takes: a value that it refuses would keep it from serving.
    let millis = |period: &Period| period.millis().map(|millis| format!("flush_interval_millis = {}\n", millis.clamp(10, 60_000)));
    let log = sizing::log_bytes(&cluster.spec, volume_bytes);
    let bound = archive.local_log_bound.as_ref().and_then(Size::bytes).or(volume_bytes.map(|bytes| bytes / 4));
    let bound = bound.map(|bytes| format!("local_log_bound_bytes = {}\n", bytes.max(log))).unwrap_or_default();
    let on_store_down = match archive.on_store_down {
        OnStoreDown::KeepThenRefuseWrites => "KeepThenRefuseWrites",
        OnStoreDown::KeepThenDrop => "KeepThenDrop",
    };
    let cold_after = cluster.spec.tiering.as_ref().and_then(|tiering| tiering.cold_after.millis());
    let cold_after = cold_after.map(|millis| millis.div_ceil(1_000).min(10 * 365 * 86_400));
    let interval = cluster.spec.checkpoint.interval.millis().map(|millis| millis.div_ceil(1_000).min(30 * 86_400));
    format!(
        "\n[archive]\n\
         endpoint = \"{}\"\n\
         region = \"{}\"\n\
         bucket = \"{}\"\n\
         path = \"{}\"\n\
         {}{}{bound}on_store_down = \"{on_store_down}\"\n\
         {}{}",
        place.store,
        store.region,
        place.bucket,
        origin::path(cluster),
        object_store::settings(store, OBJECT_STORE),
        millis(&archive.flush_interval).unwrap_or_default(),
        interval.map(|seconds| format!("\n[checkpoint]\ninterval_seconds = {seconds}\n")).unwrap_or_default(),
        cold_after.map(|seconds| format!("\n[tiering]\ncold_after_seconds = {seconds}\n")).unwrap_or_default(),
    )
}

/// The store that a restore reads from. Settings for uploads are left out.
fn source(store: &KVObjectStoreSpec) -> String {
    let (place, read_only) =
        (bucket::place(store), KVObjectStoreSpec { encryption: None, omit_multipart_checksums: false, ..store.clone() });
    // TOML reads the escapes of JSON.
    let [endpoint, region, bucket] = [place.store, store.region.clone(), place.bucket].map(serde_json::Value::String);
    format!("\n[source]\nendpoint = {endpoint}\nregion = {region}\nbucket = {bucket}\n{}", object_store::settings(&read_only, SOURCE_STORE))
}
