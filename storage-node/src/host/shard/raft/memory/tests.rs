use crate::{
    clock::Moment,
    descriptor::Descriptor,
    host::{Command, Effect, Event, Host, Outcome, Placement, ReplyRoom, shard::write::maintenance::Maintenance, testing},
    limits,
    memory::{Account, Purpose},
};
use bytes::Bytes;
use std::sync::Arc;
use strata_base::{PeerId, ShardId, SlotRange, StoreId, TableId};
use strata_engine::tablet::MemoryTabletStore;
use strata_kv::command::parse;
use strata_node_api::{Member, MemberRole};

const SHARDS: u64 = 6;
const CAPACITY_BYTES: usize = 32 << 20;

/// One such value fills a round, and the loop's share.
const VALUE_BYTES: usize = 1 << 20;

/// A node that leads some shards by itself, on a disk that writes at once.
struct Node {
    host: Host<()>,
    now_ms: u64,
    /// The shard and the size of the entries of each append.
    appends: Vec<Vec<(u64, usize)>>,
    replies: usize,
    peak_bytes: usize,
    is_log_stalled: bool,
}

impl Node {
    fn new() -> Node {
        let mut host = testing::host_with_voters(1);
        host.env().settings.memory = Account::new(CAPACITY_BYTES);
        host.first_loop_mut().shared.memory.reservation = None;
        host.state_mut().placement = Arc::new(Placement::new(&testing::settings(), (1..=SHARDS).map(ShardId).collect()));
        let members = [Member { peer: PeerId(1), store: StoreId(1), role: MemberRole::Voter }];
        for shard in 2..=SHARDS {
            let descriptor = Descriptor::create(ShardId(shard), TableId(0), SlotRange::ALL, &members);
            assert_eq!(host.shards().create_shard(Some(shard), descriptor, None), Ok(()));
        }
        let mut node = Node { host, now_ms: 1_000, appends: Vec::new(), replies: 0, peak_bytes: 0, is_log_stalled: false };
        (0..=limits::UNHEARD_TICKS).for_each(|_| node.take(Event::Tick));
        node.appends.clear();
        node
    }

    fn take(&mut self, event: Event<()>) {
        self.now_ms += 50;
        let mut events = vec![event];
        while !events.is_empty() {
            for effect in self.host.turn(Moment { monotonic_ms: self.now_ms, wall_ms: self.now_ms }, std::mem::take(&mut events)) {
                match effect {
                    Effect::WriteLog { .. } if self.is_log_stalled => {}
                    Effect::WriteLog { batch, id } => {
                        let entries = batch.replicas.iter().flat_map(|of| of.entries.iter().map(|entry| (of.shard.0, entry.data.len())));
                        self.appends.push(entries.collect());
                        self.host.env().log.writable().write(batch).expect("memory takes it");
                        events.push(Event::LogWritten(id));
                    }
                    Effect::Make(making) => events.push(Event::Made(Box::new(making.perform(&MemoryTabletStore::default())))),
                    Effect::Prefetch(job) => events.push(Event::Prefetched(Box::new(job.perform(|| self.now_ms)))),
                    Effect::Done { outcome: Outcome::Reply(_), .. } => self.replies += 1,
                    _ => {}
                }
            }
            self.peak_bytes = self.peak_bytes.max(self.reserved_bytes());
        }
    }

    fn reserved_bytes(&mut self) -> usize {
        self.host.env().settings.memory.usage().bytes[Purpose::Replication as usize]
    }
}

fn set(shard: u64, bytes: usize) -> Command<()> {
    let call = parse(vec![Bytes::from("SET"), Bytes::from("key"), Bytes::from(vec![b'v'; bytes])]).expect("well formed");
    let room = ReplyRoom::default();
    Command { shard: ShardId(shard), call: call.into(), is_beside_queue: false, grant: None, room, token: (), slots: None, tag: None }
}

#[test]
fn shards_take_turns_with_large_writes_and_small_ones_pass() {
    let mut node = Node::new();
    let large = (1..SHARDS).flat_map(|shard| [shard; 3]).map(|shard| set(shard, VALUE_BYTES));
    node.take(Event::Commands(large.chain([set(SHARDS, 10)]).collect()));
    assert_eq!(node.replies, 16, "no command waits for a tick");
    assert_eq!(node.appends[0].iter().map(|(shard, _)| *shard).collect::<Vec<_>>(), [1, SHARDS]);
    let turns: Vec<u64> = node.appends.concat().into_iter().filter(|(_, bytes)| *bytes > VALUE_BYTES).map(|(shard, _)| shard).collect();
    assert_eq!(turns[..5], [1, 2, 3, 4, 5]);
    assert!((VALUE_BYTES..CAPACITY_BYTES / 4).contains(&node.peak_bytes), "{} bytes at the peak", node.peak_bytes);
    assert!(node.reserved_bytes() < VALUE_BYTES, "applied entries leave the cache");
}

#[test]
fn a_hot_shard_gets_the_memory_that_idle_ones_do_not_use() {
    let mut node = Node::new();
    let cached_bytes = |node: &mut Node| node.host.first_loop().replicas[&ShardId(1)].group.cached_bytes();
    for _ in 0..12 {
        node.take(Event::Commands(vec![set(1, VALUE_BYTES / 8)]));
        node.take(Event::Tick);
    }
    assert!((VALUE_BYTES / 2..=VALUE_BYTES).contains(&cached_bytes(&mut node)));
    (0..3).for_each(|_| node.take(Event::Tick));
    assert!(cached_bytes(&mut node) <= VALUE_BYTES / SHARDS as usize);
}

#[test]
fn access_times_add_nothing_to_a_backlog() {
    for is_log_stalled in [false, true] {
        let mut node = Node { is_log_stalled, ..Node::new() };
        node.take(Event::Commands(vec![set(1, VALUE_BYTES)]));
        let mut turn = node.host.shards();
        let replica = turn.replicas.get_mut(&ShardId(1)).expect("it is there");
        let kept = replica.run_maintenance(&mut turn.cx, &Maintenance::NoteUses(Arc::default()));
        assert_eq!(kept.is_none(), is_log_stalled);
    }
}
