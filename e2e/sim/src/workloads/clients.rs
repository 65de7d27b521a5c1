//! Clients: one command or one short pipeline at a time each, on whatever node they believe in.

mod followers;
mod generator;
pub(crate) mod ledger;
mod pairs;

use super::mixture;
use crate::{
    models::cluster::Cluster,
    planted::Planted,
    runtime::{
        Context,
        action::{Action, Token},
    },
    shell::observer::Connections,
    time::{EPOCH_MILLIS, MILLI, SECOND},
    violation::Check,
};
use bytes::Bytes;
use followers::FollowerReads;
use generator::Generator;
use ledger::{Ledger, Pending};
use serde_json::{Value, json};
use std::collections::{BTreeMap, VecDeque};
use strata_base::Hlc;
use strata_e2e::history::{Call, Fate};
use strata_kv::{ErrorReply, Overlay, Reply, View, command};
use strata_node::{
    bridge::TabletReader,
    host::{Command, Event, NotDone, Outcome, ReplyRoom},
    pipeline::PipelineOrder,
};

/// Commands twice are told apart from their originals by this bit; nobody waits for their outcome.
const GHOST: Token = 1 << 63;

/// The longest that a node may keep a client waiting, in microseconds: a command's deadline, and some.
const PATIENCE: u64 = 8 * SECOND;

#[derive(Default)]
struct Client {
    target: usize,
    /// What had no effect, and is given again, one by one.
    again: VecDeque<(String, Call)>,
    /// Commands that it waits for.
    waiting: usize,
}

/// All clients.
#[derive(Default)]
pub(crate) struct Clients {
    clients: Vec<Client>,
    pending: BTreeMap<Token, Pending>,
    next_token: Token,
    /// Once it is there, what is left to do; nothing else is begun.
    closing: Option<VecDeque<(String, Call)>>,
    /// Why each node last refused a command.
    refusals: BTreeMap<usize, NotDone>,
    generator: Generator,
    followers: FollowerReads,
    pub(crate) ledger: Ledger,
}

impl Clients {
    pub(crate) fn new(clients: usize) -> Clients {
        Clients { clients: (0..clients).map(|_| Client::default()).collect(), ..Clients::default() }
    }

    /// Whether nobody waits and nothing is left to do.
    pub(crate) fn is_idle(&self) -> bool {
        let is_done = self.clients.iter().all(|client| client.waiting == 0 && client.again.is_empty());
        is_done && self.pending.is_empty() && self.closing.as_ref().is_some_and(VecDeque::is_empty)
    }

    /// Begins nothing any more but `calls`.
    pub(crate) fn close_with(&mut self, calls: Vec<(String, Call)>) {
        self.closing = Some(calls.into());
    }

    pub(crate) fn is_closing(&self) -> bool {
        self.closing.is_some()
    }

    /// Begins new commands again.
    pub(crate) fn reopen(&mut self) {
        self.closing = None;
    }

    /// Every disk is lost: what was acknowledged is another incarnation's. The next one begins with what is found at its cuts.
    pub(crate) fn forget(&mut self) {
        self.ledger.begin_life();
        self.followers = FollowerReads::default();
        self.clients.iter_mut().for_each(|client| client.again.clear());
    }

    /// What is left to do, for a failure's sentence.
    pub(crate) fn unserved(&self) -> String {
        let waiting = self.pending.values().map(|pending| (&pending.key, pending.call.name));
        let again = self.clients.iter().flat_map(|client| &client.again).map(|(key, call)| (key, call.name));
        let left = self.closing.iter().flatten().map(|(key, call)| (key, call.name));
        format!("{:?}, last refusals {:?}", waiting.chain(again).chain(left).take(8).collect::<Vec<_>>(), self.refusals)
    }

    /// Whether any command waits for its outcome.
    pub(crate) fn is_waiting(&self) -> bool {
        !self.pending.is_empty()
    }

    /// A client that waits for nothing gives its next command.
    pub(crate) fn step(&mut self, cx: &mut Context, cluster: &Cluster, number: usize) {
        if cluster.shards.is_empty() {
            // Nobody serves yet.
            return cx.queue.after(100 * MILLI, Action::Client { number });
        }
        self.followers.read(cx, cluster, &self.ledger);
        let client = &mut self.clients[number];
        if client.waiting > 0 {
            return;
        }
        let next = match (client.again.pop_front(), &mut self.closing) {
            (Some(again), _) => vec![again],
            (None, Some(closing)) => closing.pop_front().into_iter().collect(),
            (None, None) if number == 0 && cx.options.has_reader => {
                if cx.rng.clients.u8(..3) == 0 {
                    client.target = cx.rng.clients.usize(..cluster.nodes.len());
                }
                vec![self.generator.choose_read(&mut cx.rng.clients)]
            }
            (None, None) => self.generator.choose(number, &mut cx.rng.clients, &cx.options),
        };
        if next.is_empty() {
            return cx.queue.after(10 * MILLI, Action::Client { number });
        }
        let target = self.clients[number].target;
        if cluster.nodes[target].host.is_none() {
            // Nobody takes the connection: nothing happened.
            let client = &mut self.clients[number];
            client.again.extend(next);
            client.target = cx.rng.clients.usize(..cluster.nodes.len());
            let pause = cx.rng.clients.u64(5 * MILLI..50 * MILLI);
            return cx.queue.after(pause, Action::Client { number });
        }
        self.give(cx, cluster, number, target, &next);
    }

    /// Gives a pipeline to a node.
    fn give(&mut self, cx: &mut Context, cluster: &Cluster, number: usize, node: usize, calls: &[(String, Call)]) {
        let since = cx.now();
        let mut tokens = Vec::new();
        for (nth, (key, call)) in calls.iter().enumerate() {
            self.next_token += 1;
            let expected = self.ledger.account.expect(key, call, &calls[..nth]);
            let pending = Pending { client: number, node, key: key.clone(), call: call.clone(), expected, since };
            self.pending.insert(self.next_token, pending);
            tokens.push(self.next_token);
        }
        self.clients[number].waiting = calls.len();
        send_commands(cx, cluster, node, &tokens, calls);
        if cx.planted == Some(Planted::CommandsTwice) && cx.rng.clients.u8(..20) == 0 {
            let ghosts: Vec<Token> = tokens.iter().map(|token| token | GHOST).collect();
            send_commands(cx, cluster, node, &ghosts, calls);
        }
        if cx.options.abandons {
            let is_hasty = cx.rng.clients.u8(..100) == 0;
            let patience = if is_hasty { cx.rng.clients.u64(..500 * MILLI) } else { cx.rng.clients.u64(100 * MILLI..1_500 * MILLI) };
            tokens.iter().for_each(|token| cx.queue.after(patience, Action::Abandon { token: *token }));
        }
        if cx.planted == Some(Planted::StaleReads) {
            for (token, (key, call)) in tokens.into_iter().zip(calls) {
                if let Some(reply) = self.read_stale(cx, cluster, node, key, call) {
                    self.hear(cx, cluster, token, &Outcome::Reply(reply));
                }
            }
        }
    }

    /// What the tablet of a node holds, whoever leads.
    fn read_stale(&self, cx: &Context, cluster: &Cluster, node: usize, key: &str, call: &Call) -> Option<Reply> {
        let tablet =
            cluster.nodes[node].disk.tablets.newest(cluster.shard_of(key)).filter(|_| call.name == "get" && self.closing.is_none())?;
        let (reader, mut nothing) = (TabletReader(tablet), Overlay::default());
        let mut view = View::new(&reader, &mut nothing, Hlc::from_millis(EPOCH_MILLIS + cx.now() / MILLI));
        let words = ["get", key].map(|word| Bytes::copy_from_slice(word.as_bytes()));
        command::parse(words.to_vec()).ok().map(|call| call.evaluate(&mut view))
    }

    /// A node says what became of a command.
    pub(super) fn hear(&mut self, cx: &mut Context, cluster: &Cluster, token: Token, outcome: &Outcome) {
        let Some(pending) = self.pending.remove(&token) else { return };
        check_quota(cx, &pending.call, outcome);
        let believed = cx.planted == Some(Planted::RefusalsBelieved) && pending.call.name == "set";
        let fate = match outcome {
            Outcome::Reply(reply) if is_refusal(cluster, reply) => Fate::Failed,
            Outcome::Reply(reply) => Fate::Ok(value(&pending.call, reply)),
            Outcome::NotDone(_) if believed => Fate::Ok("OK".into()),
            Outcome::NotDone(_) => Fate::Failed,
            Outcome::Unknown(_) => Fate::Unknown,
        };
        self.ledger.refused += u64::from(matches!(outcome, Outcome::Reply(_)) && fate == Fate::Failed);
        let mut pause = cx.rng.clients.u64(MILLI..=cx.options.think_micros);
        if let (Outcome::NotDone(why), Fate::Failed) = (outcome, &fate) {
            self.refusals.insert(pending.node, *why);
            let hinted = match why {
                NotDone::NotLeader(Some(store)) => cluster.nodes.iter().position(|node| node.store() == *store),
                _ => None,
            };
            let hinted = hinted.filter(|node| *node != pending.node && cx.rng.clients.u8(..10) > 0);
            if hinted.is_none() {
                pause = cx.rng.clients.u64(10 * MILLI..100 * MILLI);
            }
            let client = &mut self.clients[pending.client];
            client.target = hinted.unwrap_or_else(|| cx.rng.clients.usize(..cluster.nodes.len()));
            client.again.push_back((pending.key.clone(), pending.call.clone()));
        }
        self.settle(cx, &pending, fate, pause);
    }

    /// A client stops waiting: it will never know.
    pub(crate) fn abandon(&mut self, cx: &mut Context, cluster: &Cluster, token: Token) {
        if let Some(pending) = self.pending.remove(&token) {
            self.clients[pending.client].target = cx.rng.clients.usize(..cluster.nodes.len());
            self.settle(cx, &pending, Fate::Unknown, MILLI);
        }
    }

    fn settle(&mut self, cx: &mut Context, pending: &Pending, fate: Fate, pause: u64) {
        // A last look that failed is taken again.
        if fate == Fate::Unknown && self.closing.is_some() && pending.call.name == "get" {
            self.clients[pending.client].again.push_back((pending.key.clone(), pending.call.clone()));
        }
        if fate == Fate::Unknown {
            self.generator.note_unknown(&pending.key);
        }
        if let Err(sentence) = self.ledger.record(pending, cx.now(), fate) {
            cx.fail(Check::Account.says(sentence));
        }
        let client = &mut self.clients[pending.client];
        client.waiting -= 1;
        if client.waiting == 0 {
            cx.queue.after(pause, Action::Client { number: pending.client });
        }
    }

    /// Every command is answered in time, or its node is gone.
    pub(crate) fn check_patience(&self, cx: &mut Context, cluster: &Cluster) {
        let now = cx.now();
        let late = self.pending.iter().find(|(_, pending)| {
            let awake_since = pending.since.max(cluster.nodes[pending.node].any_stalled_until());
            now > awake_since + PATIENCE
        });
        if let Some((token, pending)) = late {
            let sentence =
                format!("node {} never said what became of command {token}, {} {}", pending.node, pending.call.name, pending.key);
            cx.fail(Check::Liveness.says(sentence));
        }
    }
}

impl Connections for Clients {
    fn disconnect(&mut self, cx: &mut Context, cluster: &Cluster, node: usize) {
        let at_node = self.pending.iter().filter(|(_, pending)| pending.node == node);
        let tokens: Vec<Token> = at_node.map(|(token, _)| *token).collect();
        tokens.into_iter().for_each(|token| self.abandon(cx, cluster, token));
    }
}

/// A write for every shard.
pub(crate) fn probes(cluster: &Cluster) -> Vec<(String, Call)> {
    let names = || (0..).map(|nth| format!("probe:{nth}"));
    let of = |shard| names().find(|key| cluster.shard_of(key) == shard).map(|key| (key, Call::with("set", "alive")));
    cluster.shards.iter().filter_map(|(shard, _)| of(*shard)).collect()
}

/// What a connection makes of a pipeline.
fn send_commands(cx: &mut Context, cluster: &Cluster, node: usize, tokens: &[Token], calls: &[(String, Call)]) {
    let (mut order, mut commands, room) = (PipelineOrder::default(), Vec::new(), ReplyRoom::default());
    for (token, (key, call)) in tokens.iter().zip(calls) {
        let is_torn = cx.planted == Some(Planted::PairsTorn) && call.name == "mset";
        let arguments = if is_torn { &call.arguments[..1] } else { &call.arguments[..] };
        let words = [call.name, key].into_iter().chain(arguments.iter().map(String::as_str));
        let parse = || command::parse(words.map(|word| Bytes::copy_from_slice(word.as_bytes())).collect());
        let call = if mixture::has(key) { mixture::for_shard(call) } else { parse().expect("the simulation's commands are well-formed") };
        let ((shard, slots), is_write) = (cluster.route_of(cx, node, key), call.spec.is_write());
        // A read that was forwarded in vain goes through the queue the second time.
        let is_beside_queue = order.is_beside_queue(shard, is_write) && cx.rng.clients.u8(..4) > 0;
        commands.push(Command {
            shard,
            slots,
            call: call.into(),
            is_beside_queue,
            grant: None,
            room: room.clone(),
            token: *token,
            tag: None,
        });
        order.begin(shard, is_write, &mut commands);
    }
    let delay = cx.rng.clients.u64(50..2 * MILLI);
    cluster.nodes[node].arrive_after(cx, delay, Event::Commands(commands));
}

/// A quota refuses no command that only removes data.
fn check_quota(cx: &mut Context, call: &Call, outcome: &Outcome) {
    if matches!(outcome, Outcome::Reply(Reply::Error(error)) if error.text().contains("quota.storage")) {
        cx.counts.quota_refusals += 1;
        if matches!(call.name, "del" | "unlink" | "getdel" | "hdel" | "srem" | "zrem" | "lpop" | "rpop" | "xdel") {
            cx.fail(Check::Liveness.says(format!("a table at its quota refuses {}", call.name)));
        }
    }
}

/// Whether a full or damaged disk refused it, an archive that has gone on elsewhere, or its own size: then it was not done, and its client asks for something else.
fn is_refusal(cluster: &Cluster, reply: &Reply) -> bool {
    matches!(reply, Reply::Error(error) if ["OOM ", "DAMAGED ", "COLDUNAVAILABLE "].iter().any(|code| error.text().starts_with(code)) || (cluster.are_volumes_old && error.text().starts_with("MISCONF ")) || *error == ErrorReply::TOO_MUCH_AT_ONCE)
}

/// A reply, as the checker reads it.
fn value(call: &Call, reply: &Reply) -> Value {
    match reply {
        Reply::Status(text) => (*text).into(),
        Reply::Error(error) => json!({ "error": error.to_string() }),
        Reply::Integer(number) => (*number).into(),
        Reply::Bulk(bytes) => text(bytes).into(),
        Reply::Null => Value::Null,
        Reply::Array(replies) if call.name == "mget" => replies.iter().map(|reply| value(call, reply)).collect(),
        Reply::Map(pairs) if call.name == "hgetall" => {
            let word = |reply: &Reply| if let Reply::Bulk(bytes) = reply { text(bytes) } else { format!("unexpected {reply:?}") };
            json!({ "fields": pairs.iter().map(|(field, value)| (word(field), word(value))).collect::<BTreeMap<_, _>>() })
        }
        other => format!("unexpected {other:?}").into(),
    }
}

fn text(bytes: &Bytes) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}
