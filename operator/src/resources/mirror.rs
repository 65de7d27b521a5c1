//! One Deployment of `strata-follow mirror` for each table that has a `mirror`.
//!
//! It does not depend on the table's role, so a switchover starts no pod. Two pods at once do no harm: each batch names the position that it continues.

use super::{
    metadata,
    stateful_set::{container_security, image, pod_security},
};
use crate::{
    certificates::{CA, CERTIFICATE, KEY},
    names::{LABEL_CLUSTER, LABEL_MIRROR_OF, Names, PORT_PLAIN, fingerprint},
    observation::Defaults,
};
use k8s_openapi::{
    api::{
        apps::v1::{Deployment, DeploymentSpec},
        core::v1::{
            ConfigMapProjection, Container, KeyToPath, LocalObjectReference, PodSpec, PodTemplateSpec, ProjectedVolumeSource,
            ResourceRequirements, SecretProjection, Toleration, Volume, VolumeMount, VolumeProjection,
        },
    },
    apimachinery::pkg::{
        api::resource::Quantity,
        apis::meta::v1::{LabelSelector, ObjectMeta},
    },
};
use std::collections::BTreeMap;
use strata_crds::{ClientTls, KVCluster, Mirror, MirrorLocal};

/// Tells the mirrors of one cluster apart. Its value is a fingerprint, since not every name of a table is a valid label.
const LABEL_MIRROR: &str = "strata.dev/mirror";
/// The file in a volume with a password.
const PASSWORD: &str = "password";
/// The pod holds some tens of MiB for each of its up to four mirrors while they catch up.
const REQUESTS: [(&str, &str); 2] = [("cpu", "50m"), ("memory", "128Mi")];
/// How long a mirror stays on a machine that has failed, in seconds. By default, Kubernetes would let the standby lag for five minutes.
const FAILED_MACHINE_SECONDS: i64 = 10;

pub(super) fn deployment(cluster: &KVCluster, table: &str, mirror: &Mirror, defaults: &Defaults) -> Deployment {
    let (names, overlay) = (Names::of(cluster), &cluster.spec.pod_template);
    let selector = BTreeMap::from([(LABEL_MIRROR_OF.to_owned(), names.cluster.clone()), (LABEL_MIRROR.to_owned(), fingerprint(table))]);
    let mut labels = overlay.labels.clone();
    labels.extend(names.labels().into_iter().chain(selector.clone()));
    labels.insert("app.kubernetes.io/name".to_owned(), "strata-mirror".to_owned());
    labels.remove(LABEL_CLUSTER);
    let spec = DeploymentSpec {
        replicas: Some(1),
        revision_history_limit: Some(0),
        selector: LabelSelector { match_labels: Some(selector), match_expressions: None },
        template: PodTemplateSpec {
            metadata: Some(ObjectMeta { labels: Some(labels), annotations: Some(overlay.annotations.clone()), ..ObjectMeta::default() }),
            spec: Some(pod(cluster, Command::of(cluster, table, mirror), defaults)),
        },
        ..DeploymentSpec::default()
    };
    Deployment { metadata: metadata(cluster, names.mirror(table)), spec: Some(spec), status: None }
}

fn pod(cluster: &KVCluster, command: Command, defaults: &Defaults) -> PodSpec {
    let overlay = cluster.spec.pod_template.clone();
    let requests = REQUESTS.map(|(name, amount)| (name.to_owned(), Quantity(amount.to_owned())));
    let container = Container {
        name: "mirror".to_owned(),
        image: Some(image(cluster, defaults)),
        image_pull_policy: Some(format!("{:?}", overlay.image_pull_policy)),
        command: Some(vec!["/usr/local/bin/strata-follow".to_owned(), "mirror".to_owned()]),
        args: Some(command.arguments),
        termination_message_policy: Some("FallbackToLogsOnError".to_owned()),
        resources: Some(ResourceRequirements { requests: Some(requests.into()), limits: None, claims: None }),
        security_context: Some(overlay.container_security_context.unwrap_or_else(container_security)),
        volume_mounts: Some(command.mounts),
        ..Container::default()
    };
    let failures = ["not-ready", "unreachable"].map(|taint| Toleration {
        key: Some(format!("node.kubernetes.io/{taint}")),
        operator: Some("Exists".to_owned()),
        effect: Some("NoExecute".to_owned()),
        toleration_seconds: Some(FAILED_MACHINE_SECONDS),
        value: None,
    });
    PodSpec {
        service_account_name: Some(Names::of(cluster).account()),
        automount_service_account_token: Some(false),
        enable_service_links: Some(false),
        // It has nothing to save.
        termination_grace_period_seconds: Some(1),
        security_context: Some(overlay.security_context.unwrap_or_else(pod_security)),
        node_selector: Some(overlay.node_selector),
        tolerations: Some(failures.into_iter().chain(overlay.tolerations).collect()),
        priority_class_name: overlay.priority_class_name,
        image_pull_secrets: Some(overlay.image_pull_secrets.into_iter().map(|secret| LocalObjectReference { name: secret.name }).collect()),
        containers: vec![container],
        volumes: Some(command.volumes),
        ..PodSpec::default()
    }
}

/// The arguments of a mirror, and the files that they name.
#[derive(Default)]
struct Command {
    arguments: Vec<String>,
    volumes: Vec<Volume>,
    mounts: Vec<VolumeMount>,
}

impl Command {
    fn of(cluster: &KVCluster, table: &str, mirror: &Mirror) -> Command {
        let (names, local, mut command) = (Names::of(cluster), mirror.local.clone().unwrap_or_default(), Command::default());
        command.server("from", mirror.tls.is_some(), mirror.user.as_deref(), &mirror.address);
        if let Some(password) = &mirror.secret_ref {
            command.mount("from-password-file", PASSWORD, vec![secret(&password.name, &[(&password.key, PASSWORD)])]);
        }
        if let Some(files) = mirror.tls.as_ref().and_then(|tls| tls.secret_ref.as_ref()) {
            command.mount("from-tls-dir", "", vec![secret(&files.name, &[])]);
        }
        let address = local.address.clone().unwrap_or_else(|| format!("{}:{PORT_PLAIN}", names.service_host()));
        command.server("to", cluster.spec.tls.is_some(), Some(&Names::mirror_user(table)), &address);
        command.mount("to-password-file", PASSWORD, vec![secret(&names.mirror_logins(), &[(table, PASSWORD)])]);
        if let Some(tls) = &cluster.spec.tls {
            command.mount("to-tls-dir", "", local_tls(&names, tls, &local));
        }
        command
    }

    fn server(&mut self, option: &str, has_tls: bool, user: Option<&str>, address: &str) {
        let (scheme, user) = (if has_tls { "rediss" } else { "redis" }, user.map(|user| format!("{user}@")).unwrap_or_default());
        self.arguments.push(format!("--{option}={scheme}://{user}{address}"));
    }

    /// Adds a volume, and an option that names a file in it.
    fn mount(&mut self, option: &str, file: &str, sources: Vec<VolumeProjection>) {
        let (name, mount_path) = (option.to_owned(), format!("/etc/strata/{option}"));
        self.arguments.push(format!("--{option}={mount_path}/{file}"));
        self.mounts.push(VolumeMount { name: name.clone(), mount_path, read_only: Some(true), ..VolumeMount::default() });
        let projected = Some(ProjectedVolumeSource { sources: Some(sources), default_mode: None });
        self.volumes.push(Volume { name, projected, ..Volume::default() });
    }
}

/// The CA of the mirror's own cluster, and its client certificate. It never gets the server's key.
fn local_tls(names: &Names, tls: &ClientTls, local: &MirrorLocal) -> Vec<VolumeProjection> {
    match (&tls.secret_ref, &local.tls_secret_ref) {
        (Some(_), Some(files)) => vec![secret(&files.name, &[])],
        (Some(server), None) => vec![secret(&server.name, &[(CA, CA)])],
        (None, client) => {
            let config_map = Some(ConfigMapProjection { name: names.tls_ca(), items: None, optional: None });
            let client = client.as_ref().map(|client| secret(&client.name, &[(CERTIFICATE, CERTIFICATE), (KEY, KEY)]));
            [VolumeProjection { config_map, ..VolumeProjection::default() }].into_iter().chain(client).collect()
        }
    }
}

/// Entries of a Secret with the names of their files; all entries if none is listed.
fn secret(name: &str, entries: &[(&str, &str)]) -> VolumeProjection {
    let items = entries.iter().map(|&(key, path)| KeyToPath { key: key.to_owned(), path: path.to_owned(), mode: None });
    let secret = SecretProjection { name: name.to_owned(), items: (!entries.is_empty()).then(|| items.collect()), optional: None };
    VolumeProjection { secret: Some(secret), ..VolumeProjection::default() }
}
