use super::*;
use strata_base::{Epoch, ShardId, TableId};
use strata_kv::command::scan::Cursor;
use strata_node_api::{Catalog, NodeAddress, Table, TableState};

const SECOND: u64 = 1_000_000;

/// Nodes 0 to 3, which all learn of a change at once.
#[derive(Default)]
struct Cluster {
    routes: RouteTable,
    nodes: [Coverage; 4],
    /// The members of every shard.
    stores: Vec<StoreId>,
    now: u64,
}

impl Cluster {
    fn steady(leaders: &str) -> Cluster {
        let mut cluster = Cluster::default();
        cluster.elect(leaders);
        cluster.now += 100 * SECOND;
        cluster
    }

    /// The routes list the nodes, and no shard yet.
    fn of_four_nodes() -> Cluster {
        let mut cluster = Cluster::default();
        cluster.routes.set_nodes(&[0, 1, 2, 3].map(|node| {
            let (zone, peer, client_host) = Default::default();
            NodeAddress { store: StoreId(node), zone, peer, client_host, plain_port: 1, cluster_port: 2 }
        }));
        cluster
    }

    /// Whether a client that sent CLUSTER NODES before an election is served after one refusal.
    fn admits_retry_after(&mut self, leaders: &str) -> bool {
        let mut client = self.connect("a");
        self.tell(0, &mut client, Told::AllNodes);
        self.elect(leaders);
        self.now += 100 * SECOND;
        self.tell(0, &mut client, Told::ToReload);
        self.admits(0, &mut client)
    }

    /// A digit for the leader of each shard, or `-` for none. Twice as many split every shard.
    fn elect(&mut self, leaders: &str) {
        self.now += 1;
        for (slots, leader) in SlotRange::split_evenly(leaders.len() as u16).into_iter().zip(leaders.chars()) {
            let (shard, leader) = (ShardId(slots.first().into()), leader.to_digit(10).map(|node| StoreId(node.into())));
            let stores = self.stores.clone();
            self.routes.learn(&Route { shard, table: TableId::DEFAULT, slots, epoch: Epoch(1), term: self.now, leader, stores });
        }
        (0..).zip(&mut self.nodes).for_each(|(node, coverage)| coverage.observe(StoreId(node), &self.routes, self.now));
    }

    fn node(&mut self, node: usize) -> &mut Leaders {
        self.nodes[node].of_table(b"").expect("the default table exists")
    }

    fn connect(&self, host: &str) -> Client {
        Client::new(&format!("{host}:{}", self.now % 60_000), self.now)
    }

    fn tell(&mut self, node: usize, client: &mut Client, told: Told) {
        let now = self.now;
        let Some(notice) = self.node(node).tell(client, told, now) else { return };
        let (notice, sent) = Notice::decode(&notice.encode(now)).expect("it was just encoded");
        (0..4).filter(|other| *other != node).for_each(|other| self.node(other).hear(&notice, sent));
    }

    /// On a connection of its own.
    fn tell_host(&mut self, node: usize, host: &str, told: Told) {
        let mut client = self.connect(host);
        self.tell(node, &mut client, told);
    }

    fn admits(&mut self, node: usize, client: &mut Client) -> bool {
        let now = self.now;
        self.node(node).begin_exact(client, now).is_some()
    }

    /// Node 3 becomes a primary, and a long time passes.
    fn add_primary(&mut self) {
        self.elect("0123");
        self.now += 100_000 * SECOND;
    }

    /// The first slots of the shards that node 0 would scan.
    fn covers(&mut self, client: &mut Client) -> Vec<u16> {
        let now = self.now;
        let round = self.node(0).begin_scan(client, now);
        self.node(0).to_scan(round).map(|slots| slots.first()).collect()
    }

    fn begin_scan(&mut self, node: usize) -> Option<Scan> {
        let (mut client, now) = (self.connect("scanner"), self.now);
        let round = self.node(node).begin_scan(&mut client, now);
        Scan::begin(Bytes::new(), self.node(node), round)
    }

    /// The first slots of the shards that a node scans, one page for each.
    fn scan(&mut self, node: usize, mut before_page: impl FnMut(&mut Cluster)) -> Vec<u16> {
        let (mut next, mut seen) = (self.begin_scan(node), Vec::new());
        while let Some(scan) = next {
            before_page(self);
            let slots = self.routes.table(b"").and_then(|table| table.by_slot(scan.position.slot)).expect("no gap").slots;
            seen.push(slots.first());
            next = scan.advance(self.node(node), Cursor::at_slot(slots.last() + 1));
        }
        seen
    }
}

#[test]
fn a_node_scans_what_it_leads_and_what_nobody_else_is_sure_to_scan() {
    assert_eq!(Cluster::steady("0101").scan(1, |_| ()), [4096, 12288]);
    assert_eq!(Cluster::steady("01-0").scan(1, |_| ()), [4096, 8192]);
    assert_eq!(Cluster::steady("01").scan(0, |cluster| cluster.elect("0011")), [0, 4096], "a split moves nothing");
    assert_eq!(Cluster::steady("0122").scan(1, |cluster| cluster.elect("2122")), [4096, 0], "it goes back");
    let mut mixed = Cluster::steady("0122");
    mixed.routes.older_builds.insert(StoreId(0));
    mixed.elect("0122");
    assert_eq!(mixed.scan(1, |_| ()), [0, 4096]);
}

#[test]
fn slow_scans_of_one_node_after_the_other_miss_no_shard_whatever_moves() {
    for seed in 0..500 {
        let (mut rng, mut leaders) = (fastrand::Rng::with_seed(seed), String::from("01201201"));
        let (mut cluster, mut all) = (Cluster::steady(&leaders), std::collections::BTreeSet::new());
        let mut change = |cluster: &mut Cluster, pause| {
            let shard = rng.usize(..8);
            leaders.replace_range(shard..=shard, ["0", "1", "2", "3", "-"][rng.usize(..5)]);
            cluster.elect(&leaders);
            cluster.now += pause;
        };
        for node in 0..3 {
            let seen = cluster.scan(node, |cluster| change(cluster, 1_000 * SECOND));
            assert!(seen.len() <= 8, "seed {seed}: {seen:?}");
            all.extend(seen);
            change(&mut cluster, SECOND);
        }
        assert_eq!(all.len(), 8, "seed {seed}");
    }
}

#[test]
fn a_move_disturbs_all_nodes_briefly_and_its_own_two_until_one_has_refused() {
    for (seconds, expected) in [(1, [false, false, false]), (10, [false, false, true]), (100_000, [false, false, true])] {
        let mut cluster = Cluster::steady("0012");
        let client = cluster.connect("a");
        cluster.elect("0112");
        cluster.now += seconds * SECOND;
        assert_eq!([0, 1, 2].map(|node| cluster.admits(node, &mut client.clone())), expected, "after {seconds} s");
        cluster.now += 2 * SECOND;
        let mut connections = [client.clone(), client.clone(), client];
        cluster.tell(0, &mut connections[0], Told::ToReload);
        assert_eq!([0, 1, 2].map(|node| cluster.admits(node, &mut connections[node])), [true; 3]);
    }
}

#[test]
fn a_scan_covers_a_new_primary_until_the_client_has_fetched_a_map() {
    let mut cluster = Cluster::steady("0122");
    let mut old = cluster.connect("a");
    cluster.tell_host(1, "a", Told::Primaries);
    cluster.add_primary();
    let [mut new, mut stranger] = ["a", "b"].map(|host| cluster.connect(host));
    assert_eq!(cluster.covers(&mut stranger), [0]);
    for _ in 0..2 {
        assert_eq!(cluster.covers(&mut new), [0, 12288]);
        cluster.tell(0, &mut new, Told::ToReload);
    }
    cluster.tell_host(2, "a", Told::Primaries);
    assert_eq!(cluster.covers(&mut new), [0]);
    assert_eq!(cluster.covers(&mut old), [0, 12288], "another process may have fetched");
    cluster.tell(0, &mut old, Told::Primaries);
    assert_eq!(cluster.covers(&mut old), [0]);
}

#[test]
fn a_node_scans_what_the_map_gave_it_however_long_the_client_pauses() {
    let mut cluster = Cluster::steady("0012");
    cluster.tell_host(1, "a", Told::Primaries);
    cluster.elect("0112");
    cluster.now += 100_000 * SECOND;
    let mut client = cluster.connect("a");
    assert_eq!(cluster.covers(&mut client), [0, 4096], "node 1 may have been scanned before the move");
    cluster.tell_host(1, "a", Told::Primaries);
    assert_eq!(cluster.covers(&mut client), [0]);
}

#[test]
fn a_new_map_from_a_node_that_lags_counts_as_stale() {
    let mut cluster = Cluster::steady("0122");
    let lagging = std::mem::take(&mut cluster.nodes[1]);
    cluster.add_primary();
    cluster.nodes[1] = lagging;
    for (seed, covered, is_admitted) in [(1, vec![0, 12288], false), (2, vec![0], true)] {
        cluster.tell_host(seed, "a", Told::Primaries);
        let mut client = cluster.connect("a");
        assert_eq!((cluster.covers(&mut client), cluster.admits(0, &mut client)), (covered, is_admitted));
    }
}

#[test]
fn one_refusal_clears_a_client_at_all_nodes_but_not_its_neighbour() {
    let mut cluster = Cluster::steady("0122");
    let (mut connections, mut neighbour) = (["a"; 3].map(|host| cluster.connect(host)), cluster.connect("a"));
    cluster.add_primary();
    cluster.tell_host(3, "a", Told::ToReload);
    assert_eq!([0, 1, 2].map(|node| cluster.admits(node, &mut connections[node])), [false; 3], "none relies on the new primary");
    cluster.tell(0, &mut connections[0], Told::ToReload);
    cluster.tell_host(3, "a", Told::Primaries);
    for _ in 0..2 {
        assert_eq!([0, 1, 2].map(|node| cluster.admits(node, &mut connections[node])), [true; 3]);
        assert!(!cluster.admits(0, &mut neighbour));
        cluster.now += 10 * SECOND;
    }
    cluster.tell(0, &mut connections[0], Told::ToReload);
    cluster.tell(1, &mut connections[1], Told::ToReload);
    assert_eq!([0, 1].map(|node| cluster.admits(node, &mut neighbour)), [false; 2], "both have refused at once");
}

#[test]
fn a_restarted_node_serves_plain_clients_at_their_first_call() {
    let mut cluster = Cluster::steady("0122");
    cluster.nodes[0] = Coverage::default();
    cluster.add_primary();
    let [mut library, mut tool] = ["a", "b"].map(|host| cluster.connect(host));
    library.set_library(b"redis-py");
    for client in [&mut library, &mut tool] {
        cluster.tell(0, client, Told::Part);
        assert_eq!((cluster.covers(client), cluster.admits(0, client)), (vec![0], true));
    }
}

#[test]
fn a_nightly_script_is_not_refused_for_an_election_of_the_day() {
    let mut cluster = Cluster::steady("0012");
    cluster.tell_host(1, "a", Told::Part);
    cluster.elect("0112");
    cluster.now += 40_000 * SECOND;
    let mut client = cluster.connect("a");
    assert_eq!((cluster.covers(&mut client), cluster.admits(0, &mut client)), (vec![0], true));
}

#[test]
fn a_script_without_a_map_may_pause_between_two_nodes() {
    let mut cluster = Cluster::steady("0012");
    cluster.tell_host(1, "a", Told::Part);
    cluster.elect("0112");
    cluster.now += 500 * SECOND;
    let mut client = cluster.connect("a");
    cluster.tell(0, &mut client, Told::Part);
    assert_eq!((cluster.covers(&mut client), cluster.admits(0, &mut client)), (vec![0, 4096], false));
    cluster.tell(0, &mut client, Told::ToReload);
    cluster.now += 10 * SECOND;
    let again = cluster.connect("a");
    assert_eq!([0, 1, 2].map(|node| cluster.admits(node, &mut again.clone())), [true; 3]);
}

#[test]
fn a_map_that_lacks_a_primary_is_refused_until_it_is_reloaded() {
    let mut cluster = Cluster::steady("0122");
    let mut client = cluster.connect("a");
    cluster.tell(0, &mut client, Told::Primaries);
    cluster.add_primary();
    cluster.tell(0, &mut client, Told::ToReload);
    assert_eq!([0, 1, 2].map(|node| cluster.admits(node, &mut client.clone())), [false; 3]);
    let now = cluster.now;
    assert!(cluster.node(0).awaits_notice(&client, now), "its repetition may outrun the notice of its reload");
    cluster.tell_host(1, "a", Told::Primaries);
    assert_eq!([0, 1, 2, 3].map(|node| cluster.admits(node, &mut client.clone())), [true; 4]);
}

#[test]
fn an_old_map_of_its_host_does_not_shut_out_a_script_for_ever() {
    let mut cluster = Cluster::steady("0122");
    cluster.tell_host(0, "a", Told::Primaries);
    cluster.add_primary();
    for _ in 0..limits::RELOAD_MICROS / SECOND {
        let mut script = cluster.connect("a");
        assert!(!cluster.admits(0, &mut script));
        cluster.tell(0, &mut script, Told::ToReload);
        cluster.now += SECOND;
    }
    let script = cluster.connect("a");
    assert_eq!([0, 1, 2, 3].map(|node| cluster.admits(node, &mut script.clone())), [true; 4]);
}

#[test]
fn go_redis_is_trusted_just_after_its_own_reload() {
    let mut cluster = Cluster::steady("0122");
    let mut client = cluster.connect("a");
    client.set_library(b"go-redis(,go1.24)");
    cluster.add_primary();
    cluster.tell_host(1, "a", Told::Primaries);
    assert!(!cluster.admits(0, &mut client), "that was another library");
    cluster.tell(1, &mut client.clone(), Told::Primaries);
    assert!(cluster.admits(0, &mut client.clone()));
    assert_eq!(cluster.covers(&mut client.clone()), [0]);
    cluster.now += 10 * SECOND;
    assert!(!cluster.admits(0, &mut client));
}

#[test]
fn an_idle_node_answers_if_there_are_enough_shards() {
    let mut cluster = Cluster::steady("0123");
    cluster.tell_host(0, "a", Told::Primaries);
    cluster.elect("0122");
    cluster.now += 100 * SECOND;
    let mut stale = cluster.connect("a");
    assert!(!cluster.admits(3, &mut stale), "node 2 may have answered before the move");
    cluster.tell(3, &mut stale, Told::ToReload);
    for mut client in ["a", "b"].map(|host| cluster.connect(host)) {
        assert!(cluster.admits(3, &mut client) && !cluster.node(3).is_mistaken_for_primary(&client, true));
    }
}

#[test]
fn a_former_primary_answers_only_clients_that_ask_every_node() {
    let mut cluster = Cluster::steady("0");
    cluster.elect("1");
    let client = cluster.connect("a");
    for _ in 0..2 {
        assert!(!cluster.node(0).is_mistaken_for_primary(&client, true));
        cluster.tell_host(1, "a", Told::Primaries);
        for (is_flush, expected) in [(false, [true, false, false]), (true, [true, false, true])] {
            assert_eq!([0, 1, 2].map(|node| cluster.node(node).is_mistaken_for_primary(&client, is_flush)), expected);
        }
        cluster.tell_host(2, "a", Told::AllNodes);
    }
}

#[test]
fn lettuce_is_refused_until_its_map_has_every_primary() {
    for has_restarted in [false, true] {
        let mut cluster = Cluster::steady("0");
        let mut client = cluster.connect("a");
        client.set_library(b"Lettuce(replicas)");
        cluster.tell(0, &mut client.clone(), Told::AllNodes);
        assert!(cluster.admits(0, &mut client));
        if has_restarted {
            cluster.nodes[0] = Coverage::default();
        }
        cluster.elect("1");
        for _ in 0..3 {
            cluster.now += 100 * SECOND;
            assert!(!cluster.admits(0, &mut client), "it takes node 1 for a replica");
            cluster.tell(0, &mut client, Told::ToReload);
        }
        cluster.tell(0, &mut client.clone(), Told::AllNodes);
        assert!(!cluster.admits(0, &mut client), "the round may have begun before the refresh");
        cluster.now += limits::SETTLE_MICROS;
        cluster.tell(0, &mut client.clone(), Told::AllNodes);
        assert!(cluster.admits(1, &mut client));
    }
}

#[test]
fn a_replica_refuses_a_client_with_roles_although_its_neighbour_has_a_new_map() {
    let mut cluster = Cluster { stores: [0, 1, 2].map(StoreId).into(), ..Cluster::of_four_nodes() };
    cluster.elect("0");
    let mut client = cluster.connect("a");
    client.set_library(b"Lettuce(replicas)");
    cluster.tell(0, &mut client.clone(), Told::AllNodes);
    cluster.elect("1");
    cluster.tell(1, &mut client.clone(), Told::AllNodes);
    cluster.now += 100 * SECOND;
    cluster.tell(0, &mut client, Told::ToReload);
    assert_eq!([0, 1, 3].map(|node| cluster.admits(node, &mut client.clone())), [false, true, true], "node 3 is a master without slots");
}

#[test]
fn lettuce_with_its_default_name_is_refused_only_once() {
    let mut cluster = Cluster::steady("0");
    let mut client = cluster.connect("a");
    client.set_library(b"Lettuce");
    cluster.nodes[0] = Coverage::default();
    cluster.elect("1");
    cluster.now += 100 * SECOND;
    cluster.tell(0, &mut client, Told::ToReload);
    assert!(cluster.admits(0, &mut client), "it asks every node, and never reloads");
}

#[test]
fn cluster_nodes_omits_an_idle_node_only_if_it_may_be_a_replica() {
    for (before, after, is_asked) in [("0122", "0123", true), ("01", "03", false)] {
        let mut cluster = Cluster::of_four_nodes();
        cluster.elect(before);
        assert_eq!(cluster.admits_retry_after(after), is_asked, "{before}");
    }
}

#[test]
fn finished_scans_displace_no_handle() {
    let (mut cluster, mut scans) = (Cluster::steady("01"), Scans::new(0));
    let scan = cluster.begin_scan(0).expect("it leads a shard");
    let slow = scans.keep(scan.clone());
    for _ in 0..limits::CURSORS_MAX {
        let handle = scans.keep(scan.clone());
        let resumed = scans.resume(&Bytes::new(), handle).expect("it was kept");
        assert_eq!(scans.advance(resumed, cluster.node(0), Cursor::default()), Cursor::default());
    }
    assert!(scans.resume(&Bytes::new(), slow).is_some());
}

#[test]
fn a_load_changes_the_primaries_of_its_own_table_only() {
    let mut cluster = Cluster::steady("012");
    let [mut client, _] = [1, 2].map(|id: u32| {
        let (table, leader) = (TableId(id), Some(StoreId(id.into())));
        let tables = vec![Table { id: table, name: "carts".to_owned(), state: TableState::Serving, shards: vec![], load: None }];
        cluster.routes.set_catalog(Catalog { tables, last_table: table, ..Catalog::default() }.into());
        let shard = ShardId(id.into());
        cluster.routes.learn(&Route { shard, table, slots: SlotRange::ALL, epoch: Epoch(1), term: 1, leader, stores: vec![] });
        cluster.elect("012");
        cluster.connect("a")
    });
    let carts = cluster.nodes[1].of_table(b"carts").expect("it exists");
    carts.tell(&mut client, Told::Primaries, cluster.now);
    assert!(carts.is_mistaken_for_primary(&client, false));
    assert!(cluster.admits(1, &mut client));
}

#[test]
fn a_handle_can_be_repeated_until_the_next_is_used_or_too_many_follow() {
    let (scan, table) = (Cluster::steady("01").begin_scan(0).expect("it leads a shard"), Bytes::new());
    let mut scans = Scans::new(u32::MAX - 1);
    let first = scans.keep(scan.clone());
    let second = scans.resume(&table, first).map(|scan| scans.keep(scan)).expect("it was kept");
    assert!(scans.resume(&"other".into(), first).is_none() && scans.resume(&table, Cursor { window: 0, ..first }).is_none());
    assert_eq!([first, second, first, second].map(|handle| scans.resume(&table, handle).is_some()), [true, true, false, true]);
    for _ in 0..limits::CURSORS_MAX {
        scans.keep(scan.clone());
    }
    assert!(scans.resume(&table, second).is_none());
}
