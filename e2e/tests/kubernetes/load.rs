//! Bulk load: a Job turns rows into an archive, the Jobs of the example do so in tasks, and a cluster begins from that.

use crate::world::World;
use redis::Value;
use std::{fs, sync::Arc};
use strata_e2e::{
    failure::Failure,
    harness::{
        kubernetes::{install::image, manifest::archived},
        object_store::{BUCKET, Requests},
    },
    place::repository,
    workload::client::{Door, RedisClient},
};

/// Rows that are loaded.
const ROWS: usize = 300;

/// The Job of the guide, with its rows in a ConfigMap.
fn job(endpoint: &str) -> String {
    let rows: String = (0..ROWS).map(|row| format!("    {{\"key\": \"row:{row}\", \"value\": \"{row}\"}}\n")).collect();
    let image = image();
    format!(
        "apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: rows\ndata:\n  rows.jsonl: |\n{rows}---
apiVersion: batch/v1
kind: Job
metadata:
  name: load
spec:
  template:
    spec:
      restartPolicy: OnFailure
      containers:
        - name: load
          image: {image}
          command: [strata-load, build, --endpoint={endpoint}, --bucket=strata, --path=loads/rows, --shards=4]
          args: [--access-key-id-file=/credentials/accessKeyID, --secret-access-key-file=/credentials/secretAccessKey, --work-dir=/work, /rows/rows.jsonl]
          volumeMounts:
            - {{name: credentials, mountPath: /credentials}}
            - {{name: work, mountPath: /work}}
            - {{name: rows, mountPath: /rows}}
          securityContext: {{allowPrivilegeEscalation: false, capabilities: {{drop: [ALL]}}}}
      securityContext:
        runAsNonRoot: true
        seccompProfile: {{type: RuntimeDefault}}
        fsGroup: 65532
      volumes:
        - name: credentials
          secret: {{secretName: s3-credentials}}
        - name: work
          emptyDir: {{}}
        - name: rows
          configMap: {{name: rows}}
"
    )
}

const RESTORE: &str = "apiVersion: strata.dev/v1alpha1\nkind: KVRestore\nmetadata:\n  name: rows\nspec:\n  mode: NewCluster\n  source:\n    \
                       objectStoreRef:\n      name: s3\n    path: loads/orders-2026-03-01\n";

/// Returns the Job's log.
async fn until_complete(world: &World, job: &str) -> Result<String, Failure> {
    let waited = world.kube.kubectl(&["wait", "--for=condition=Complete", job, "--timeout=50s"]).await;
    let said = world.kube.kubectl(&["logs", job]).await;
    waited.map_err(|failure| Failure::broken(format!("{job} does not end well: {failure}; it says {said:?}"))).and(said)
}

/// Applies the example as its comment says, with fewer tasks and with the rows in the lab's bucket. Returns the log of the last step.
async fn build_in_tasks(world: &World, endpoint: &str) -> Result<String, Failure> {
    fs::create_dir_all(world.folder.join("s3").join(BUCKET)).map_err(Failure::of("make a bucket for the rows"))?;
    for part in 0..3 {
        let rows: String = (part..ROWS).step_by(3).map(|row| format!("row:{row},{row}\n")).collect();
        Requests(endpoint.to_owned()).put(&format!("rows/{part}.csv"), format!("key,value\n{rows}").as_bytes())?;
    }
    let example = fs::read_to_string(repository().join("crds/examples/build-in-tasks.yaml")).map_err(Failure::of("read the example"))?;
    let edits = [
        ("https://s3.example.com", endpoint),
        ("strata:0.1.0", &image()),
        ("s3://exports/orders", &format!("s3://{BUCKET}/rows")),
        ("=32", "=3"),
        (": 32", ": 3"),
        ("=16", "=4"),
        (": 16", ": 4"),
        ("cpu: \"1\", memory: 1Gi", "cpu: 10m"),
    ];
    let (manifest, mut said) = (edits.iter().fold(example, |text, (old, new)| text.replace(old, new)), String::new());
    for step in ["plan", "sort", "build", "finish"] {
        world.kube.kubectl_with(&["apply", "--filename", "-", "--selector", &format!("step={step}")], &manifest).await?;
        said = until_complete(world, &format!("job/load-{step}")).await?;
    }
    world.kube.delete(&["jobs", "--selector", "step"]).await.map(|()| said)
}

pub async fn a_cluster_begins_from_rows_that_a_job_loaded(world: &mut World) -> Result<(), Failure> {
    world.object_store().await?;
    let endpoint = world.kube.kubectl(&["get", "kvobjectstore", "s3", "--output=jsonpath={.spec.endpoint}"]).await?;
    world.kube.apply(&job(endpoint.trim())).await?;
    let single = until_complete(world, "job/load").await?;
    let in_tasks = build_in_tasks(world, endpoint.trim()).await?;
    let summary = format!("{ROWS} keys in 4 shards");
    Failure::unless(single.contains(&summary) && in_tasks.contains(&summary), || format!("the builds say {single} and {in_tasks}"))?;
    world.kube.apply(RESTORE).await?;
    let policy = "  bootstrap:\n    policy: RestoreOnly\n    restoreRef:\n      name: rows\n";
    let cluster = world.declare("loaded", &archived(policy)).await?;
    let mut client = RedisClient::new(Door::Plain, Arc::new(cluster.endpoints().await?), 0);
    for row in 0..ROWS {
        let value = client.ask(redis::cmd("GET").arg(format!("row:{row}"))).await.map_err(Failure::Broken)?;
        Failure::unless(value == Value::BulkString(row.to_string().into_bytes()), || format!("row:{row} is {value:?}"))?;
    }
    world.kube.delete(&["job/load", "configmap/rows", "kvrestore/rows"]).await?;
    world.remove(&cluster).await
}
