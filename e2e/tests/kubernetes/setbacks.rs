//! A restore loses volumes, nodes and the operator, and nobody helps. A gate before the lab's S3 server holds it in each phase that needs the bucket.
//! An admission policy holds it before the nodes join, and a blocked peer port between the creation of replicas and their first election.

use crate::world::World;
use k8s_openapi::api::core::v1::ConfigMap;
use redis::Value;
use std::{io, net::SocketAddr, sync::Arc, time::Duration};
use strata_crds::{JobPhase, KVBackup, KVClusterStatus, KVObjectStore};
use strata_e2e::{
    failure::Failure,
    harness::{
        kubernetes::{
            cluster::{Cluster, is_whole},
            install,
            manifest::{archived, manifest, object_store},
        },
        wait,
    },
    workload::client::{Door, RedisClient},
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
    sync::watch,
    task::JoinSet,
};

const DEADLINE: Duration = Duration::from_secs(180);
const KEYS: i64 = 100;
const NAME: &str = "resumed";
const STATE: &str = "resumed-operator-state";
const PODS: [&str; 3] = ["resumed-a-0", "resumed-b-0", "resumed-c-0"];

/// The method of the request that a phase cannot do without, and a part of its path.
type Phase = (&'static str, &'static str);

const PLANNING: Phase = ("GET", "/OWNER");
const FETCHING: Phase = ("GET", ".sst");
const CLAIMING: Phase = ("PUT", "/OWNER");
const PUBLISHING: Phase = ("PUT", "/cluster/");

/// The operator gives no order before the status names the incarnation.
const NO_INCARNATION: &str = "
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: no-incarnation}
spec:
  matchConstraints:
    resourceRules:
      - {apiGroups: [strata.dev], apiVersions: ['*'], operations: [UPDATE], resources: [kvclusters/status], resourceNames: [resumed]}
  validations:
    - expression: '!has(object.status) || !has(object.status.incarnation) || object.status.incarnation == null'
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: no-incarnation}
spec: {policyName: no-incarnation, validationActions: [Deny]}
";

pub async fn a_restore_outlasts_losses_in_each_phase(world: &mut World) -> Result<(), Failure> {
    let gate = Gate::start(world).await?;
    let spec = archived("").replace("name: s3", "name: gated");
    let cluster = world.declare(NAME, &spec).await?;
    world.fill(&cluster, (0..KEYS).map(|nth| format!("key:{nth}"))).await?;
    world.kube.apply(&crate::tables::resource("KVBackup", NAME, "clusterRef: {name: resumed}")).await?;
    let is_complete = |backup: &KVBackup| match &backup.status {
        Some(status) if status.phase == JobPhase::Complete => Ok(()),
        status => Err(format!("{status:?}")),
    };
    world.kube.until(NAME, DEADLINE, "every shard has a checkpoint", is_complete).await?;
    world.remove(&cluster).await?;

    gate.close(PLANNING);
    world.kube.apply(&manifest(NAME, &spec)).await?;
    let mut planned = None;
    for phase in [PLANNING, FETCHING, CLAIMING, PUBLISHING] {
        gate.close(phase);
        planned = planned.or(gate.until_held(&cluster).await?.incarnation);
        lose_one_of_each(world, &cluster, PODS[0]).await?;
        world.kube.delete(&["configmap", STATE]).await?;
    }
    check_same(planned, finish(world, &cluster, &gate).await?)?;

    gate.close(PLANNING);
    world.kube.apply(&manifest(NAME, &spec)).await?;
    world.kube.apply(NO_INCARNATION).await?;
    let planned = lose_while_joining(world, &cluster, &gate).await;
    world.kube.delete(&["validatingadmissionpolicybinding,validatingadmissionpolicy", "no-incarnation"]).await?;
    check_same(planned?, gate.until_held(&cluster).await?.incarnation)?;

    world.lab.block_peers(true).await?;
    let planned = begin_again_and_lose_while_creating(world, &cluster).await;
    world.lab.block_peers(false).await?;
    check_same(planned?, finish(world, &cluster, &gate).await?)?;
    world.kube.delete(&["kvbackup/resumed", "kvobjectstore/gated"]).await
}

fn check_same(planned: Option<String>, found: Option<String>) -> Result<(), Failure> {
    Failure::unless(found == planned, || format!("a majority was left of {planned:?}, and it began again as {found:?}"))
}

/// Returns the planned incarnation. The state stays: no node knows the plan yet, so its loss would only lead back to planning.
async fn lose_while_joining(world: &World, cluster: &Cluster, gate: &Gate) -> Result<Option<String>, Failure> {
    let patch = r#"--patch={"status":{"incarnation":"0000000000000001"}}"#;
    let probe = ["patch", "kvcluster", NAME, "--subresource=status", "--type=merge", "--dry-run=server", patch];
    let is_denied = async || match world.kube.kubectl(&probe).await.map_err(|failure| failure.to_string()) {
        Err(said) if said.contains("no-incarnation") => Ok(()),
        Ok(said) | Err(said) => Err(said),
    };
    gate.until_held(cluster).await?;
    wait::until(DEADLINE, "the admission policy is in effect", is_denied).await?;
    gate.close(CLAIMING);
    let incarnation = |state: &ConfigMap| {
        let text = state.data.as_ref().and_then(|data| data.get("state.json")).cloned().unwrap_or_default();
        let state: serde_json::Value = serde_json::from_str(&text).unwrap_or_default();
        state["incarnation"].as_str().map(str::to_owned).ok_or(text)
    };
    let planned = world.kube.until(STATE, DEADLINE, "the restore is planned", incarnation).await?;
    lose_one_of_each(world, cluster, PODS[2]).await.map(|()| Some(planned))
}

/// Loses a majority, and returns the next incarnation. Its nodes cannot connect to each other, while the operator and the bucket use other ports.
async fn begin_again_and_lose_while_creating(world: &World, cluster: &Cluster) -> Result<Option<String>, Failure> {
    let lost = cluster.status().await?.incarnation;
    for pod in &PODS[1..] {
        lose_volume(world, cluster, pod).await?;
    }
    let has_replicas = |status: &KVClusterStatus| {
        let is_creating = status.incarnation != lost && status.members.iter().any(|member| member.replicas > 0);
        if is_creating { Ok(()) } else { Err(format!("{:?}, {:?}", status.problems, status.waiting)) }
    };
    let planned = cluster.until(DEADLINE, "begins again and creates replicas", has_replicas).await?.incarnation;
    lose_one_of_each(world, cluster, PODS[0]).await?;
    world.kube.delete(&["configmap", STATE]).await?;
    let members = cluster.status().await?.members;
    Failure::unless(members.iter().all(|member| member.leaders == 0), || format!("the restore was not held: {members:?}")).map(|()| planned)
}

/// A new pod starts at once, while the kubelet restarts a container later each time.
async fn lose_volume(world: &World, cluster: &Cluster, pod: &str) -> Result<(), Failure> {
    world.lab.empty_disk(&cluster.volume_of(pod).await?).await?;
    world.kube.delete(&["pod", pod, "--grace-period=1"]).await
}

/// Loses the volume of a pod, the node of another, and the operator.
async fn lose_one_of_each(world: &World, cluster: &Cluster, emptied: &str) -> Result<(), Failure> {
    lose_volume(world, cluster, emptied).await?;
    world.kube.delete(&["pod", PODS[1], "--grace-period=1"]).await?;
    for pod in install::operators(&world.kube).await? {
        let (name, namespace) = (pod.metadata.name.unwrap_or_default(), pod.metadata.namespace.unwrap_or_default());
        world.kube.delete(&["pod", &name, "--namespace", &namespace, "--grace-period=1"]).await?;
    }
    Ok(())
}

/// Lets the restore end, counts its keys, and removes the cluster. Returns its incarnation.
async fn finish(world: &World, cluster: &Cluster, gate: &Gate) -> Result<Option<String>, Failure> {
    gate.state.send_replace(GateState::default());
    let status = cluster.until(DEADLINE, "is restored and whole", is_whole).await?;
    let mut client = RedisClient::new(Door::Plain, Arc::new(cluster.endpoints().await?), 0);
    let found = wait::until(DEADLINE, "the keys are counted", async || client.ask(&redis::cmd("DBSIZE")).await).await?;
    Failure::unless(found == Value::Int(KEYS), || format!("{found:?} of {KEYS} keys were restored"))?;
    world.remove(cluster).await.map(|()| status.incarnation)
}

#[derive(Clone, Copy, Default)]
struct GateState {
    closed_for: Option<Phase>,
    has_held: bool,
}

/// The endpoint of the KVObjectStore `gated`.
struct Gate {
    state: Arc<watch::Sender<GateState>>,
    _tasks: JoinSet<()>,
}

impl Gate {
    async fn start(world: &World) -> Result<Gate, Failure> {
        world.object_store().await?;
        let endpoint = world.kube.find::<KVObjectStore>("s3").await?.and_then(|store| store.spec.endpoint).unwrap_or_default();
        let server = endpoint.trim_start_matches("http://").parse::<SocketAddr>().map_err(Failure::of("read the S3 server's address"))?;
        let listener = TcpListener::bind((server.ip(), 0)).await.map_err(Failure::of("listen beside the S3 server"))?;
        let address = listener.local_addr().map_err(Failure::of("read the gate's address"))?;
        let (state, mut tasks) = (Arc::new(watch::channel(GateState::default()).0), JoinSet::new());
        let shared = state.clone();
        tasks.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((client, _)) = listener.accept().await {
                connections.spawn(forward(client, server, shared.clone()));
            }
        });
        world.kube.apply(&object_store(&format!("http://{address}")).replace("name: s3\n", "name: gated\n")).await?;
        Ok(Gate { state, _tasks: tasks })
    }

    fn close(&self, phase: Phase) {
        self.state.send_modify(|state| state.has_held &= state.closed_for.replace(phase) == Some(phase));
    }

    async fn until_held(&self, cluster: &Cluster) -> Result<KVClusterStatus, Failure> {
        let has_held = async || {
            let GateState { closed_for, has_held } = *self.state.borrow();
            if has_held { Ok(()) } else { Err(format!("nobody has asked for {closed_for:?}")) }
        };
        wait::until(DEADLINE, "the restore reaches its next phase", has_held).await?;
        cluster.status().await
    }
}

/// A request that was held never reaches the server: its connection ends when the gate opens.
async fn forward(client: TcpStream, server: SocketAddr, state: Arc<watch::Sender<GateState>>) -> io::Result<()> {
    let (mut from_client, mut to_client) = client.into_split();
    let (mut from_server, mut to_server) = TcpStream::connect(server).await?.into_split();
    let requests = async {
        let mut piece: Vec<u8> = Vec::with_capacity(64 << 10);
        while from_client.read_buf(&mut piece).await? > 0 {
            let line = String::from_utf8_lossy(&piece).lines().next().unwrap_or_default().to_owned();
            let closed_for = state.borrow().closed_for;
            if closed_for.is_some_and(|(method, path)| line.starts_with(method) && line.contains(path)) {
                state.send_modify(|now| now.has_held |= now.closed_for == closed_for);
                drop(state.subscribe().wait_for(|now| now.closed_for != closed_for).await);
                break;
            }
            to_server.write_all(&piece).await?;
            piece.clear();
        }
        Ok::<(), io::Error>(())
    };
    tokio::select! {
        biased;
        ended = requests => ended,
        ended = tokio::io::copy(&mut from_server, &mut to_client) => ended.map(drop),
    }
}
