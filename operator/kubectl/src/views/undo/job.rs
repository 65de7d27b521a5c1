//! The Job of an undo: a scratch copy as a sidecar, and `strata-follow copy --merge` from it into the cluster.
//!
//! It has the nodes' image, configuration and bucket identity, but none of their certificates or labels. Only the scratch copy gets the
//! bucket's credentials, and it listens only within the pod.

use super::items;
use crate::{
    Result,
    arguments::Undo,
    kubectl::{name, namespace},
};
use serde_json::{Map, Value, json};
use strata_crds::{DEFAULT_TABLE, DeclaredState, KVCluster, SecretKeyReference};

/// The container of `strata-follow`.
pub const MERGE: &str = "merge";

/// The entry of the ConfigMap that lets it write.
pub const APPROVAL: &str = "approved";

/// The user of the scratch copy. Its users file outranks the users in the archive, whose passwords nobody here knows.
const SCRATCH_USER: &str = "strata-undo";

/// The annotation of the pod that becomes that file.
const USERS: &str = "strata.dev/scratch-users";

/// The volumes of a node that the scratch copy needs.
const NODE_VOLUMES: [&str; 2] = ["configuration", "object-store"];

/// How long both containers put up with a failing bucket or cluster, in seconds.
const PATIENCE_SECONDS: u32 = 300;

/// How long a finished Job stays, with its log and its volume, in seconds.
const KEPT_SECONDS: u32 = 3_600;

/// Maximum number of new pods after an eviction or a kill.
const RETRIES_MAX: u32 = 6;

/// Whether the container of `strata-follow` has started in a pod.
pub fn has_log(pod: &Value) -> bool {
    let state = &pod["status"]["containerStatuses"][0]["state"];
    state["running"].is_object() || state["terminated"]["startedAt"].is_string()
}

/// `nodes` is a StatefulSet of the cluster, and `path` that of its archive.
pub fn manifest(job_name: &str, undo: &Undo, cluster: &KVCluster, nodes: &Value, path: &str) -> Result<Value> {
    let (theirs, overlay) = (&nodes["spec"]["template"]["spec"], json!(cluster.spec.pod_template));
    let node = &theirs["containers"][0];
    let named = |list: &'_ Value| Vec::from_iter(items(list).filter(|item| NODE_VOLUMES.iter().any(|name| item["name"] == *name)).cloned());
    if named(&node["volumeMounts"]).len() != NODE_VOLUMES.len() {
        return Err(format!("the nodes of {} have no archive yet: check kubectl strata status", name(cluster)));
    }
    let mut scratch = container("scratch", node, &undo.memory, "strata-node", scratch_arguments(undo, path));
    let mounts = [json!({"name": "data", "mountPath": "/var/lib/strata"}), mount("scratch-users")];
    scratch["volumeMounts"] =
        mounts.into_iter().chain(named(&node["volumeMounts"])).chain(items(&overlay["volumeMounts"]).cloned()).collect();
    // Ambient credentials may come from the template's variables and volumes.
    (scratch["env"], scratch["restartPolicy"]) = (overlay["env"].clone(), json!("Always"));
    if let (None, Some(size)) = (&undo.scratch_class, &undo.scratch_size) {
        scratch["resources"]["requests"]["ephemeral-storage"] = json!(size);
    }
    let (arguments, merge_volumes) = merge_arguments(job_name, undo, cluster)?;
    let mut merge = container(MERGE, node, "2Gi", "strata-follow", arguments);
    merge["volumeMounts"] = merge_volumes.iter().map(|volume| mount(volume["name"].as_str().unwrap_or_default())).collect();
    merge["env"] = json!([{"name": "SOURCE_PASSWORD", "value": "any"}]);
    let users = json!({"path": "users.acl", "fieldRef": {"fieldPath": format!("metadata.annotations['{USERS}']")}});
    let volumes = [data_volume(undo), json!({"name": "scratch-users", "downwardAPI": {"items": [users]}})];
    let volumes = volumes.into_iter().chain(merge_volumes).chain(named(&theirs["volumes"])).chain(items(&overlay["volumes"]).cloned());
    let mut pod = json!({
        "restartPolicy": "Never",
        "automountServiceAccountToken": false,
        "enableServiceLinks": false,
        // Nobody sets this condition, so a Service that selects a --pod-label sends the pod no traffic.
        "readinessGates": [{"conditionType": "strata.dev/never-ready"}],
        // It has nothing to save.
        "terminationGracePeriodSeconds": 1,
        "affinity": {"nodeAffinity": overlay["affinity"]["nodeAffinity"]},
        "initContainers": [scratch],
        "containers": [merge],
        "volumes": Vec::from_iter(volumes),
    });
    for field in ["serviceAccountName", "securityContext", "nodeSelector", "tolerations", "imagePullSecrets"] {
        pod[field] = theirs[field].clone();
    }
    let mut labels = Map::from_iter(undo.pod_label.iter().map(|(name, value)| (name.clone(), json!(value))));
    labels.entry("app.kubernetes.io/name").or_insert(json!("strata-undo"));
    let mut annotations = cluster.spec.pod_template.annotations.clone();
    annotations.insert(USERS.to_owned(), format!("user {SCRATCH_USER} on nopass ~* +@all\n"));
    let is_final = json!({"action": "FailJob", "onExitCodes": {"containerName": MERGE, "operator": "In", "values": [1, 2]}});
    let spec = json!({
        "activeDeadlineSeconds": undo.timeout.as_secs().max(1),
        "backoffLimit": RETRIES_MAX,
        "podFailurePolicy": {"rules": [is_final]},
        "ttlSecondsAfterFinished": KEPT_SECONDS,
        "template": {"metadata": {"labels": labels, "annotations": annotations}, "spec": pod},
    });
    Ok(json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": job_name}, "spec": spec}))
}

fn container(name: &str, node: &Value, memory: &str, program: &str, arguments: Vec<String>) -> Value {
    let mut resources = json!({"requests": {"cpu": "100m", "memory": "256Mi"}, "limits": {"memory": memory}});
    // A quota that demands a CPU limit of the nodes demands one here too.
    if !node["resources"]["limits"]["cpu"].is_null() {
        resources["limits"]["cpu"] = json!("2");
    }
    json!({
        "name": name,
        "image": node["image"],
        "imagePullPolicy": node["imagePullPolicy"],
        "command": [format!("/usr/local/bin/{program}")],
        // The kubelet would expand `$(NAME)` in a prefix.
        "args": Vec::from_iter(arguments.iter().map(|argument| argument.replace('$', "$$"))),
        "resources": resources,
        "securityContext": node["securityContext"],
        "terminationMessagePolicy": "FallbackToLogsOnError",
    })
}

fn mount(name: &str) -> Value {
    json!({"name": name, "mountPath": format!("/etc/strata/{name}"), "readOnly": true})
}

fn data_volume(undo: &Undo) -> Value {
    let Some(class) = &undo.scratch_class else { return json!({"name": "data", "emptyDir": {}}) };
    let claim =
        json!({"accessModes": ["ReadWriteOnce"], "storageClassName": class, "resources": {"requests": {"storage": undo.scratch_size}}});
    json!({"name": "data", "ephemeral": {"volumeClaimTemplate": {"spec": claim}}})
}

fn scratch_arguments(undo: &Undo, path: &str) -> Vec<String> {
    let moment =
        undo.time.map_or_else(|| format!("--backup={}", undo.backup.as_deref().unwrap_or_default()), |time| format!("--at={time}"));
    let fixed = "standalone --config=/etc/strata/configuration/node.toml --data=/var/lib/strata/copy --users-file=/etc/strata/scratch-users/users.acl";
    let chosen = [format!("--from={path}"), moment, format!("--table={}", undo.table), format!("--patience-seconds={PATIENCE_SECONDS}")];
    fixed.split(' ').map(str::to_owned).chain(chosen).collect()
}

/// The arguments of `strata-follow`, and the volumes that they name.
fn merge_arguments(job_name: &str, undo: &Undo, cluster: &KVCluster) -> Result<(Vec<String>, Vec<Value>)> {
    let (login, tls) = (login(undo, cluster)?, tls_volume(undo, cluster)?);
    let (scheme, user) = (if tls.is_some() { "rediss" } else { "redis" }, login.as_ref().map(|(user, _)| format!("{user}@")));
    let mut arguments = vec![
        "copy".to_owned(),
        "--merge".to_owned(),
        format!("--from=redis://{SCRATCH_USER}@127.0.0.1"),
        format!("--to={scheme}://{}{}.{}.svc", user.unwrap_or_default(), name(cluster), namespace(cluster)),
        format!("--to-table={}", undo.table),
        undo.prefix.as_ref().map_or_else(|| "--all-keys".to_owned(), |prefix| format!("--prefix={prefix}")),
        if undo.dry_run { "--dry-run".to_owned() } else { format!("--approval-file=/etc/strata/approval/{APPROVAL}") },
        format!("--startup-seconds={}", undo.timeout.as_secs()),
        format!("--patience-seconds={PATIENCE_SECONDS}"),
    ];
    let switches = [("--only-new", undo.only_new), ("--delete-others", !undo.only_new && !undo.keep_others)];
    arguments.extend(switches.into_iter().filter(|(_, is_on)| *is_on).map(|(switch, _)| switch.to_owned()));
    arguments.extend(undo.rate.map(|rate| format!("--rate={rate}")));
    let mut volumes = vec![json!({"name": "approval", "configMap": {"name": job_name, "optional": true}})];
    if let Some((_, SecretKeyReference { name, key })) = login {
        arguments.push("--to-password-file=/etc/strata/login/password".to_owned());
        // Without it the pod starts all the same, and says what is missing.
        volumes
            .push(json!({"name": "login", "secret": {"secretName": name, "items": [{"key": key, "path": "password"}], "optional": true}}));
    }
    arguments.extend(tls.as_ref().map(|_| "--to-tls-dir=/etc/strata/client-tls".to_owned()));
    volumes.extend(tls);
    Ok((arguments, volumes))
}

/// The user that writes, and where its password is; none if the cluster needs no login.
fn login(undo: &Undo, cluster: &KVCluster) -> Result<Option<(String, SecretKeyReference)>> {
    let (table, auth) = (&undo.table, cluster.spec.auth.as_ref());
    let declared = match cluster.spec.tables.iter().find(|declared| declared.name == *table && declared.state == DeclaredState::Active) {
        Some(declared) => declared.password_secret_ref.clone(),
        None if table == DEFAULT_TABLE => auth.and_then(|auth| auth.password_secret_ref.clone()),
        None => return Err(format!("{} has no table {table}: correct --table, or declare the table again", name(cluster))),
    };
    let given = undo.password_secret.as_ref().map(|secret| {
        let (name, key) = secret.split_once('/').unwrap_or((secret, "password"));
        SecretKeyReference { name: name.to_owned(), key: key.to_owned() }
    });
    match given.or(declared) {
        // A table's own user has the table's name.
        Some(secret) => Ok(Some((undo.user.as_ref().unwrap_or(table).clone(), secret))),
        None if table == DEFAULT_TABLE && auth.is_none_or(|auth| auth.users_secret_ref.is_none()) => Ok(None),
        None => Err(format!("table {table} has no passwordSecretRef: name a user that is bound to it with --user and --password-secret")),
    }
}

/// The cluster's CA, and never its key.
fn tls_volume(undo: &Undo, cluster: &KVCluster) -> Result<Option<Value>> {
    let secret = |name: &str, items: Value| json!({"name": "client-tls", "secret": {"secretName": name, "items": items, "optional": true}});
    Ok(Some(match (&cluster.spec.tls, &undo.tls_secret) {
        (None, None) => return Ok(None),
        (None, Some(_)) => return Err(format!("{} has no spec.tls: leave out --tls-secret", name(cluster))),
        (Some(_), Some(given)) => secret(given, Value::Null),
        (Some(tls), None) if tls.client_ca_secret_ref.is_some() => {
            return Err(format!("{} demands a client certificate: name its Secret with --tls-secret", name(cluster)));
        }
        (Some(tls), None) => match &tls.secret_ref {
            Some(server) => secret(&server.name, json!([{"key": "ca.crt", "path": "ca.crt"}])),
            None => json!({"name": "client-tls", "configMap": {"name": format!("{}-tls-ca", name(cluster))}}),
        },
    }))
}
