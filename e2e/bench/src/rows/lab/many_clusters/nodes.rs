//! Nodes without data, as the operator meets them: over TLS, one at each address. They obey at once, and their archive is half a second behind.

use http_body_util::{BodyExt, Full};
use hyper::{
    Request, Response,
    body::{Bytes, Incoming},
    server::conn::http1,
    service::service_fn,
};
use hyper_util::rt::TokioIo;
use k8s_openapi::jiff::Timestamp;
use rustls::{
    ServerConfig,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject},
};
use std::{
    collections::BTreeMap,
    error::Error,
    net::{IpAddr, Ipv4Addr},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};
use strata_base::{FeatureLevel, Hlc, PeerId, ShardId, StoreId};
use strata_e2e::failure::Failure;
use strata_node_api::{
    Answer, ArchiveReport, ClaimState, DiskReport, NodeState, Order, OrderKind, Progress, Report, ShardArchive, ShardReport, ShardRole,
    Trust,
};
use strata_operator::{
    certificates::{self, Entries},
    names::PORT_API,
};
use tokio::{
    net::{TcpListener, TcpStream},
    task::JoinSet,
};
use tokio_rustls::TlsAcceptor;

type AnyError = Box<dyn Error + Send + Sync>;

/// The index of the last entry of every log.
const INDEX: u64 = 5;

/// All nodes, by their addresses.
#[derive(Clone, Default)]
pub(super) struct Nodes(Arc<Mutex<BTreeMap<IpAddr, Node>>>);

struct Node {
    cluster: String,
    tls: TlsAcceptor,
    report: Report,
}

impl Nodes {
    /// Adds a node with an empty volume, and the certificates that its pod would mount.
    pub(super) fn start(&self, address: Ipv4Addr, cluster: &str, zone: &str, mounted: &Entries) -> Result<(), Failure> {
        let tls = acceptor(mounted).map_err(|error| Failure::broken(format!("the certificates of {cluster}: {error}")))?;
        let facts = certificates::facts(None, Some(mounted), Timestamp::now()).nodes;
        let trust = facts.map(|facts| Trust { certificate: facts.fingerprint, authorities: facts.trusted, client_files: Vec::new() });
        let report = Report {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            newest_level: FeatureLevel::NEWEST,
            takes_outlines: true,
            takes_peer_ips: true,
            may_add_archive: false,
            stored_level: Default::default(),
            is_log_full: false,
            load: None,
            integrity: Default::default(),
            store: StoreId(address.to_bits().into()),
            life: 1,
            state: NodeState::Empty,
            epoch: Default::default(),
            zone: zone.to_owned(),
            uptime_millis: 3_600_000,
            evicted_millis: 0,
            clock_offset_millis: 0,
            time_millis: None,
            disk: DiskReport { total_bytes: 1 << 30, free_bytes: 1 << 29, ..DiskReport::default() },
            shards: Vec::new(),
            heard: Vec::new(),
            problems: Vec::new(),
            archive: None,
            restore: None,
            trust: trust.unwrap_or_default(),
            tables: Some(Default::default()),
            banned: Default::default(),
        };
        self.all().insert(address.into(), Node { cluster: cluster.to_owned(), tls, report });
        Ok(())
    }

    /// Answers for ever; ends only by a failure.
    pub(super) async fn serve(&self) -> Result<(), Failure> {
        let listener = TcpListener::bind((Ipv4Addr::UNSPECIFIED, PORT_API)).await.map_err(Failure::of("listen as nodes"))?;
        let mut connections = JoinSet::new();
        loop {
            let (stream, _) = listener.accept().await.map_err(Failure::of("accept the operator"))?;
            connections.spawn(self.clone().converse(stream));
            // A connection that fails shows as a silent node.
            while connections.try_join_next().is_some() {}
        }
    }

    async fn converse(self, stream: TcpStream) -> Result<(), AnyError> {
        stream.set_nodelay(true)?;
        let address = stream.local_addr()?.ip();
        let tls = self.all().get(&address).ok_or("no node has this address")?.tls.clone();
        let service = service_fn(|request| self.answer(address, request));
        Ok(http1::Builder::new().serve_connection(TokioIo::new(tls.accept(stream).await?), service).await?)
    }

    async fn answer(&self, address: IpAddr, request: Request<Incoming>) -> Result<Response<Full<Bytes>>, AnyError> {
        let body = request.into_body().collect().await?.to_bytes();
        let answer = if body.is_empty() {
            serde_json::to_vec(&self.report(address))
        } else {
            self.obey(address, serde_json::from_slice(&body)?);
            serde_json::to_vec(&Answer::Done)
        };
        Ok(Response::new(Full::new(answer?.into())))
    }

    fn report(&self, address: IpAddr) -> Report {
        let mut report = self.all()[&address].report.clone();
        let recovery_latest_millis = Timestamp::now().as_millisecond().unsigned_abs() - 500;
        for shard in report.shards.iter_mut().filter(|shard| shard.role == ShardRole::Leader) {
            shard.archive =
                Some(ShardArchive { archived: INDEX, recovery_latest_millis, lag_millis: 0, bytes_at_risk: 0, gaps: Vec::new() });
        }
        report
    }

    fn obey(&self, address: IpAddr, order: Order) {
        let mut all = self.all();
        let Some(Node { cluster, report, .. }) = all.get_mut(&address) else { return };
        report.epoch = order.epoch;
        match &order.order {
            OrderKind::Join => report.state = NodeState::Member { cluster: order.cluster.clone(), incarnation: order.incarnation },
            OrderKind::OpenArchive { .. } => report.archive = Some(open_archive()),
            OrderKind::CreateShard { .. } => report.shards.extend(replica(&order)),
            _ => {}
        }
        let cluster = cluster.clone();
        for Node { report, .. } in all.values_mut().filter(|node| node.cluster == cluster) {
            match &order.order {
                OrderKind::CreateShard { shard, members, .. } => elect(report, *shard, members[0].peer),
                OrderKind::TransferLeader { shard, to } => elect(report, *shard, *to),
                OrderKind::ChangeCatalog { catalog } => report.tables.get_or_insert_default().catalog = catalog.clone(),
                _ => {}
            }
        }
    }

    fn all(&self) -> MutexGuard<'_, BTreeMap<IpAddr, Node>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn acceptor(mounted: &Entries) -> Result<TlsAcceptor, AnyError> {
    let pem = |key: &str| mounted.get(key).map(String::as_bytes).ok_or("an entry is missing");
    let chain = CertificateDer::pem_slice_iter(pem(certificates::CERTIFICATE)?).collect::<Result<_, _>>()?;
    let config =
        ServerConfig::builder().with_no_client_auth().with_single_cert(chain, PrivateKeyDer::from_pem_slice(pem(certificates::KEY)?)?)?;
    Ok(Arc::new(config).into())
}

fn open_archive() -> ArchiveReport {
    ArchiveReport {
        epoch: Default::default(),
        is_published: true,
        unpublished: None,
        is_registered: true,
        is_unchecked: false,
        claim: ClaimState::Taken,
        refuses_writes: false,
        objects: 0,
        restore_millis: None,
        // As if it had just been trimmed.
        floor_millis: Timestamp::now().as_millisecond().unsigned_abs() - 7 * 86_400_000,
        obstacles: None,
        removed: 0,
        backups: Vec::new(),
        cold_requests: None,
        problem: None,
    }
}

/// The replica that an order creates.
fn replica(order: &Order) -> Option<ShardReport> {
    let OrderKind::CreateShard { shard, table, slots, members, .. } = order.order.clone() else { return None };
    Some(ShardReport {
        shard,
        table,
        slots,
        shard_epoch: strata_base::Epoch(1),
        peer: members.iter().find(|member| member.store == order.store)?.peer,
        role: ShardRole::Follower,
        term: 1,
        leader: None,
        leaderless_millis: None,
        members,
        is_joint: false,
        last_index: INDEX,
        committed: INDEX,
        applied: INDEX,
        flushed: INDEX,
        first_index: 1,
        hlc: Hlc::ZERO,
        keys: 0,
        expires: 0,
        file_bytes: 0,
        progress: Vec::new(),
        archive: None,
        checkpoint: None,
        checkpointing: None,
        comparison: None,
        stopped: None,
        frozen: None,
        needs_source: None,
        half_bytes: None,
        shard_loop: None,
        load: None,
        split_work: None,
        stream: None,
        recoveries: Vec::new(),
        survivor: None,
    })
}

fn elect(report: &mut Report, shard: ShardId, leader: PeerId) {
    let Some(replica) = report.shards.iter_mut().find(|replica| replica.shard == shard) else { return };
    let leads = replica.peer == leader;
    (replica.leader, replica.role) = (Some(leader), if leads { ShardRole::Leader } else { ShardRole::Follower });
    let followers = replica.members.iter().map(|member| member.peer).filter(|peer| leads && *peer != leader);
    let keeps_up = |peer| Progress { peer, matched: INDEX, in_snapshot: false, is_active: true, behind_millis: None, copied: None };
    replica.progress = followers.map(keeps_up).collect();
}
