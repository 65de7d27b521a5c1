//! A standalone node for `make conformance COLD=1`, which takes the flags of `strata-node standalone`.
//!
//! Clients reach it through a *gate*. Before the gate passes on what a client has sent, it moves every row that can move into tiny slabs. So each
//! command meets cold rows, except for the later ones of a pipeline. The node fetches them from its bucket, as it always does.
//!
//! The gate uploads the slabs by itself. A walk and its census read the row of every segment, and here nearly each write makes one.

use bytes::Bytes;
use clap::Parser;
use std::{
    collections::BTreeMap,
    net::{Ipv4Addr, SocketAddr},
    sync::Arc,
    time::Duration,
};
use strata_archive::{
    Call, CallId,
    format::{
        layout::{Layout, Name, ObjectId},
        segment::{FramePlace, SegmentWriter},
    },
    store::Request,
};
use strata_base::{Hlc, IncarnationId, ShardId};
use strata_engine::tablet::{Reach, Tablet};
use strata_kv::{
    format::{cold::Segment, record::Stub, slab},
    upkeep::tiering::{self, Found, Search, SlabLayout},
};
use strata_node::{
    bridge::read_atomically,
    cli::{run::Failure, standalone},
    config::Config,
    host::{Event, Machine, MachineId},
    shell::{runtime::threads::HostHandle, s3::object_stores::ObjectStores},
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
    runtime::Handle,
    sync::Mutex,
    task::JoinSet,
};

/// Few rows in a slab, and fingerprints that often collide.
const LAYOUT: SlabLayout =
    SlabLayout { rows_max: 8, bytes_max: 32 << 10, fingerprint_bits: 5, bytes_min: 0, frame_bytes_max: 0, newest_entries: 1 };

/// After so many milliseconds a step counts as out of date. Such a step leaves no trace.
const STEP_MILLIS: u32 = 100;

#[derive(Parser)]
struct Line {
    #[command(flatten)]
    standalone: standalone::Arguments,
}

fn main() {
    let ended = standalone::run_with(&Line::parse().standalone, serve).inspect_err(|error| tracing::error!(%error, "the node has failed"));
    // Threads may still be inside RocksDB.
    signal_hook::low_level::exit(i32::from(ended.is_err()))
}

async fn serve(host: HostHandle, config: Config, node: SocketAddr) -> Result<(), Failure> {
    let archive = config.archive.ok_or("name a bucket, and --path")?;
    let tablets = host.look_at(MachineId::Control, Machine::tablets).await.unwrap_or_default();
    let [(shard, tablet)] = <[_; 1]>::try_from(tablets).map_err(|_| "the node must have one shard")?;
    let (stores, layout) = (ObjectStores::new(&archive, Handle::current()), Layout::new(archive.path)?);
    let mover = Arc::new(Mutex::new(Mover { host, shard, tablet, stores, layout, number: 0, slabs: BTreeMap::new() }));
    let (listener, mut clients) = (TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?, JoinSet::new());
    tracing::info!(gate = %listener.local_addr()?, "listening");
    loop {
        tokio::select! {
            biased;
            Some(ended) = clients.join_next() => ended??,
            accepted = listener.accept() => drop(clients.spawn(pass_on(accepted?.0, node, mover.clone()))),
        }
    }
}

/// Connects a client to the node until the node closes. A broken connection is no failure.
async fn pass_on(mut client: TcpStream, node: SocketAddr, mover: Arc<Mutex<Mover>>) -> Result<(), Failure> {
    let mut node = TcpStream::connect(node).await?;
    client.set_nodelay(true).and(node.set_nodelay(true))?;
    let ((mut from_client, mut to_client), (mut from_node, mut to_node)) = (client.split(), node.split());
    let requests = async {
        let mut buffer = vec![0; 1 << 20];
        while let Ok(length @ 1..) = from_client.read(&mut buffer).await {
            mover.lock().await.make_all_cold().await?;
            let _closed_by_the_node = to_node.write_all(&buffer[..length]).await;
        }
        let _closed_by_the_node = to_node.shutdown().await;
        std::future::pending().await
    };
    tokio::select! {
        biased;
        _ = tokio::io::copy(&mut from_node, &mut to_client) => Ok(()),
        failed = requests => failed,
    }
}

struct Mover {
    host: HostHandle,
    shard: ShardId,
    tablet: Arc<dyn Tablet>,
    stores: ObjectStores,
    layout: Layout,
    /// The number of the next segment.
    number: u32,
    /// All that it has uploaded.
    slabs: BTreeMap<Stub, Bytes>,
}

impl Mover {
    /// Ends once it has seen the tablet without a row that could move.
    async fn make_all_cold(&mut self) -> Result<(), Failure> {
        loop {
            let (pieces, number) = (self.find(self.number, usize::MAX)?.pieces, self.number);
            let (mut writer, mut new) = (SegmentWriter::default(), Vec::new());
            let store = |slab: &[u8]| {
                let FramePlace { offset, bytes, crc32 } = writer.add(slab);
                let stub = Stub { segment: number, offset, bytes, crc32 };
                new.push((stub, Bytes::copy_from_slice(slab)));
                stub
            };
            let runs = tiering::merge(pieces, LAYOUT, |stub| slab::decode(self.slabs.get(&stub)?), store);
            if runs.is_empty() {
                return Ok(());
            }
            self.slabs.extend(new);
            self.number += 1;
            let segment = self.upload(number, writer.finish()).await?;
            self.host.give(Event::SlabsUploaded { shard: self.shard, step: Arc::new((number, segment, runs)) });
            self.until_attached(number).await?;
        }
    }

    fn find(&self, number_min: u32, keys_max: usize) -> Result<Found, Failure> {
        let search =
            Search { now_ms: self.host.clock.now().wall_ms, number_min, keys_max, moves_rows: true, slabs: LAYOUT, ..Search::default() };
        Ok(read_atomically(&*self.tablet, Reach::Disk, |moment| tiering::find(moment, &search))?)
    }

    async fn upload(&self, number: u32, bytes: Bytes) -> Result<Segment, Failure> {
        let (attached, detached, origin) = (Hlc::ZERO, Hlc::ZERO, String::new());
        let segment = Segment { incarnation: 0, shard: self.shard.0, object: 0, bytes: bytes.len() as u32, attached, detached, origin };
        let key = self.layout.key(Name::Segment(IncarnationId(0), self.shard, number.into(), ObjectId(0)));
        self.stores.ask(Call { id: CallId(0), place: self.stores.place(), request: Request::put(key, bytes) }).await?;
        Ok(segment)
    }

    async fn until_attached(&self, number: u32) -> Result<(), Failure> {
        let mut looks = tokio::time::interval(Duration::from_millis(1));
        for _ in 0..STEP_MILLIS {
            looks.tick().await;
            if self.find(number, 0)?.segments.contains_key(&number) {
                break;
            }
        }
        Ok(())
    }
}
