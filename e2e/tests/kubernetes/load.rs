//! Bulk load: a Job turns rows into an archive, and a cluster begins from it.

use crate::world::World;
use redis::Value;
use std::sync::Arc;
use strata_e2e::{
    failure::Failure,
    harness::kubernetes::{install::image, manifest::archived},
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
                       objectStoreRef:\n      name: s3\n    path: loads/rows\n";

pub async fn a_cluster_begins_from_rows_that_a_job_loaded(world: &mut World) -> Result<(), Failure> {
    world.object_store().await?;
    let endpoint = world.kube.kubectl(&["get", "kvobjectstore", "s3", "--output=jsonpath={.spec.endpoint}"]).await?;
    world.kube.apply(&job(endpoint.trim())).await?;
    let waited = world.kube.kubectl(&["wait", "--for=condition=Complete", "job/load", "--timeout=50s"]).await;
    if let Err(failure) = waited {
        let said = world.kube.kubectl(&["logs", "job/load"]).await;
        return Err(Failure::broken(format!("the Job does not end well: {failure}; it says {said:?}")));
    }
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
