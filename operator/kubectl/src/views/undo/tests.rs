use super::*;
use crate::arguments::{Arguments, Command};
use clap::Parser as _;
use serde_json::json;

fn parsed(flags: &[&str]) -> (Kubectl, Undo) {
    let line = ["kubectl-strata", "undo", "--time=2026-03-01T15:01:00+01:00"].iter().chain(flags);
    let Arguments { command: Command::Undo(undo), kubectl, .. } = Arguments::parse_from(line) else { panic!("it is an undo") };
    (kubectl, *undo)
}

/// The pod of an undo in a cluster whose spec also has these fields.
fn pod(flags: &[&str], mut spec: Value) -> Result<Value, String> {
    (spec["version"], spec["nodes"], spec["storage"]) = (json!("0.1.0"), json!(3), json!({"size": "1Gi"}));
    let cluster = json!({"metadata": {"name": "orders", "namespace": "shop"}, "spec": spec});
    let all = json!([{"name": "configuration"}, {"name": "certificates"}, {"name": "object-store"}, {"name": "password"}]);
    let nodes = json!({"spec": {"template": {"spec": {"volumes": all, "containers": [{"image": "strata", "volumeMounts": all}]}}}});
    let job = job::manifest("job", &parsed(flags).1, &serde_json::from_value(cluster).expect("a cluster"), &nodes, "shop/orders")?;
    Ok(job["spec"]["template"]["spec"].clone())
}

fn words(list: &Value, field: &str) -> String {
    Vec::from_iter(items(list).map(|item| text(item.get(field).unwrap_or(item)))).join(" ")
}

#[test]
fn each_container_gets_only_its_own_secrets() {
    let spec = json!({"auth": {"passwordSecretRef": {"name": "main"}}, "tls": {"secretRef": {"name": "server"}}});
    let pod = pod(&["--prefix=$(SOURCE_PASSWORD)"], spec).expect("a pod");
    assert_eq!(words(&pod["initContainers"][0]["volumeMounts"], "name"), "data scratch-users configuration object-store");
    assert_eq!(words(&pod["containers"][0]["volumeMounts"], "name"), "approval login client-tls");
    assert_eq!(pod["volumes"][4]["secret"]["items"], json!([{"key": "ca.crt", "path": "ca.crt"}]));
    assert!(words(&pod["initContainers"][0]["args"], "").contains("--from=shop/orders --at=2026-03-01T14:01:00Z --table=default"));
    let arguments = words(&pod["containers"][0]["args"], "");
    assert!(arguments.contains("--to=rediss://default@orders.shop.svc --to-table=default --prefix=$$(SOURCE_PASSWORD) "), "{arguments}");
    assert!(arguments.contains("--delete-others") && arguments.contains("--approval-file"), "{arguments}");
}

#[test]
fn a_login_that_cannot_work_is_refused_before_any_job() {
    let tables = json!({"tables": [{"name": "features"}]});
    for (flag, spec, remedy) in [
        ("--table=featurs", tables.clone(), "correct --table"),
        ("--table=features", tables, "--user and --password-secret"),
        ("--yes", json!({"auth": {"usersSecretRef": {"name": "users"}}}), "--user and --password-secret"),
        ("--yes", json!({"tls": {"clientCASecretRef": {"name": "clients"}}}), "--tls-secret"),
    ] {
        assert!(pod(&["--all-keys", flag], spec).is_err_and(|error| error.contains(remedy)), "{flag}: {remedy}");
    }
}

#[test]
fn the_reversal_keeps_a_prefix_as_text_and_deletes_what_was_added() {
    let (kubectl, undo) = parsed(&["--prefix=it's *", "--only-new", "--yes", "-n", "shop"]);
    let expected = r"kubectl strata undo orders --time=2026-03-02T00:00:00Z --prefix='it'\''s *' --namespace=shop";
    assert_eq!(reversal(&kubectl, &undo, "orders", "2026-03-02T00:00:00Z"), expected);
}

#[test]
fn the_phase_follows_the_job_its_pod_and_its_log() {
    let asking = "strata-follow: at slot 7\ncompared: 1 keys to add, 2 to change, 3 to delete, 4 to keep\nwaiting for approval by FILE\n";
    let job = |kind: &str| json!({"status": {"conditions": [{"type": kind, "status": "True"}]}});
    let merge = |state: Value| json!({"status": {"containerStatuses": [{"state": state}]}});
    let running = merge(json!({"running": {}}));
    assert_eq!(Phase::of(&Value::Null, &running, &Report::of(asking)), Phase::AwaitsApproval);
    let writing = format!("{asking}the state before this merge is that of NOW\nstrata-follow: at slot 9\n");
    assert_eq!(Phase::of(&Value::Null, &running, &Report::of(&writing)), Phase::Running("at slot 9".to_owned()));
    let (refused, exited) =
        (format!("{writing}left out: \"k\"\nstrata-follow: 1 keys were left\n"), merge(json!({"terminated": {"exitCode": 1}})));
    assert_eq!(Phase::of(&job("Failed"), &exited, &Report::of(&refused)), Phase::Failed("left out: \"k\"\n1 keys were left".to_owned()));
    let crash = json!({"status": {"initContainerStatuses": [{"lastState": {"terminated": {"exitCode": 1, "message": "log\nchoose another --at"}}}]}});
    assert_eq!(
        Phase::of(&Value::Null, &crash, &Report::default()),
        Phase::Failed("the scratch copy fails: choose another --time".to_owned())
    );
    assert_eq!(json!(Undone::new(Report::of(asking), None))["differences"], json!({"add": 1, "change": 2, "delete": 3, "keep": 4}));
}
