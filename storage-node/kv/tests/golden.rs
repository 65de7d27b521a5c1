//! Golden scripts: `testdata/*.txt`, one behaviour each.
//!
//! ```text
//! # The first sentence says the intent.
//!
//! > SET greeting "hello world" EX 10        a request, written as an inline request
//! OK                                        its reply, as recorded
//! ! advance 11000                           time goes on, in milliseconds
//! ! apply                                   what is proposed becomes applied
//! ! effects                                 shows what the last request would replicate
//! ! counts                                  shows the shard's counts
//! ! heard                                   shows what its subscriptions have brought
//! ! keys                                    shows the records that are applied, expired or not
//! ! expire 100                              runs the expiry step with this budget, and shows what it came to
//! ! limit 100                               a command may write so many bytes from here on
//! ! level 2                                 this feature level is in effect from here on; the newest is at first
//! ! steps 100000                          the scripts of a request may take so many instructions from here on
//! ! record 8                                records hold values of so many bytes from here on; chunks have four
//! ! password secret                         the node asks for a password from here on; connects anew
//! ! rules ada +get ~a*                      another connection changes a user
//! ! client 8 ada news                       another connection, with its number, user and any channels, which waits for a key
//! ! slow 20000 GET key                      the node counts this call, which took so many microseconds
//! ! connect cluster                         connects anew, to the cluster port (or `plain`)
//! ! resp3                                   replies from here on are shown as RESP3 encodes them (as resp2 for the other)
//! ```
//!
//! Each script also runs with every row in a slab before each request, and must give the same replies.
//!
//! `UPDATE=1 cargo test -p strata-kv --test golden` records the replies anew; people read the difference.

use bytes::{Bytes, BytesMut};
use std::{fmt::Write, ops::ControlFlow, sync::Arc, time::Duration};
use strata_base::{FeatureLevel, Hlc, SlotRange, StoreId};
use strata_kv::{
    Counts, Effect, ErrorReply, Facts, Failure, Family, Layout, Overlay, Protocol, Read, ReadError, Reply, View, command,
    connection::{
        pubsub::Kind,
        session::{ClusterNode, ClusterView, LedRange, Node, NodeFacts, Port, Session, node_id},
        statistics::Finished,
    },
    format::record,
    limits,
    protocol::resp::RequestReader,
    testing::{FixedNode, MapBucket, MapStore, answer, step},
    upkeep::{expiry, tiering},
};

/// A shard, a node and a connection as a script sees them.
struct Shard {
    tablet: MapStore,
    overlay: Overlay,
    proposed: Vec<Effect>,
    last: Vec<Effect>,
    hlc: Hlc,
    node: FixedNode,
    session: Session,
    shown_as: Option<Protocol>,
    effect_bytes_max: usize,
    script_steps_max: u64,
    layout: Layout,
    /// Set where rows are made cold.
    bucket: Option<MapBucket>,
    thaws: usize,
}

/// Two nodes that lead, one that only follows.
fn node() -> FixedNode {
    let node = |store: u64, host: &str, is_me| ClusterNode {
        id: node_id(StoreId(store)),
        host: host.to_owned(),
        port: 6380,
        is_me,
        is_connected: true,
    };
    let range = |first, last, leader, replicas| LedRange { slots: SlotRange::new(first, last).expect("a range"), leader, replicas };
    let cluster = ClusterView {
        nodes: vec![node(1, "10.0.0.1", true), node(2, "10.0.0.2", false), node(3, "10.0.0.3", false)],
        ranges: vec![range(0, 5_460, 0, vec![1, 2]), range(5_461, 10_922, 1, vec![0, 2]), range(10_923, 16_383, 0, vec![1, 2])],
        leaderless_slots: 0,
        is_ok: true,
        epoch: 4,
    };
    let facts = NodeFacts {
        strata_version: "0.1.0".to_owned(),
        plain_port: 6379,
        cluster_port: 6380,
        max_clients: 10_000,
        store: StoreId(1),
        ..NodeFacts::default()
    };
    FixedNode { now_ms: 1_700_000_000_000, facts, cluster, replicas: 1, ..FixedNode::default() }
}

impl Shard {
    fn new() -> Shard {
        let node = node();
        Shard {
            tablet: MapStore::default(),
            overlay: Overlay::default(),
            proposed: Vec::new(),
            last: Vec::new(),
            hlc: Hlc::ZERO,
            session: Session::new(7, Port::Plain, &node),
            node,
            shown_as: None,
            effect_bytes_max: limits::EFFECT_BYTES_MAX,
            script_steps_max: u64::MAX,
            layout: Layout::default(),
            bucket: None,
            thaws: 0,
        }
    }

    fn request(&mut self, line: &str) -> String {
        let mut input = BytesMut::from(format!("{line}\r\n").as_bytes());
        let arguments = RequestReader::default().next(&mut input).expect("a script's request is well formed").expect("and whole");
        self.session.active_ms = self.node.now_ms;
        let reply = self.reply_to(arguments).unwrap_or_else(Reply::Error);
        let closing = if self.session.is_closing { "(closed)\n" } else { "" };
        if self.session.takes_reply() { self.show(&reply) + closing } else { format!("(no reply)\n{closing}") }
    }

    fn reply_to(&mut self, arguments: Vec<Bytes>) -> Result<Reply, ErrorReply> {
        let (mut session, node) = (std::mem::take(&mut self.session), self.node.clone());
        let port = session.port;
        let reply = answer(arguments, (&mut session, &node), |call| {
            match port {
                Port::Plain => drop(call.split(|_| 0)?),
                Port::Cluster => drop(call.slot()?),
            }
            Ok(if self.bucket.is_some() { self.evaluate_cold(call) } else { self.evaluate(|view| call.evaluate(view)) })
        });
        self.session = session;
        reply
    }

    fn evaluate_cold(&mut self, call: &command::Call) -> Reply {
        self.directive(&["apply"]);
        self.bucket.iter_mut().for_each(|bucket| bucket.make_all_cold(&mut self.tablet));
        loop {
            let before = self.hlc;
            let wanted = match self.evaluate(|view| call.try_evaluate(view)) {
                Ok(reply) => return reply,
                Err(Failure::Read(ReadError::Frozen(wanted))) => wanted,
                // It has had no effect.
                Err(_) => {
                    self.hlc = before;
                    return self.evaluate(|view| call.evaluate(view));
                }
            };
            (self.hlc, self.thaws) = (before, self.thaws + wanted.len());
            for wanted in &wanted {
                let frame = self.bucket.as_ref().expect("rows are cold").fetch(wanted);
                step(&mut self.tablet, (before, Facts::default()), |view| tiering::thaw(view, wanted, &frame));
            }
        }
    }

    /// Runs a command of a round of its own.
    fn evaluate<T>(&mut self, run: impl FnOnce(&mut View<'_>) -> T) -> T {
        self.hlc = self.hlc.next(self.node.now_ms);
        self.overlay.begin_round();
        let Shard { effect_bytes_max, script_steps_max, layout, .. } = *self;
        let facts = Facts {
            counts: self.tablet.counts,
            random: self.hlc.as_u64(),
            level: self.node.feature_level(),
            effect_bytes_max,
            script_steps_max,
            layout,
            ..Facts::default()
        };
        let mut view = View::with_facts(&self.tablet, &mut self.overlay, self.hlc, facts);
        let result = run(&mut view);
        let evaluation = view.finish();
        (self.last, self.hlc) = (evaluation.effects, evaluation.hlc);
        self.proposed.extend(self.last.iter().cloned());
        result
    }

    fn counts(&self) -> String {
        let all = self.tablet.counts.iter().filter(|(database, counts)| *database == 0 || counts.keys > 0);
        let show = |(database, counts): (u8, Counts)| match database {
            0 => format!("keys={} expires={}\n", counts.keys, counts.expires),
            _ => format!("database={database} keys={} expires={}\n", counts.keys, counts.expires),
        };
        all.map(show).collect()
    }

    fn directive(&mut self, words: &[&str]) -> String {
        match words {
            ["advance", millis] => self.node.now_ms += millis.parse::<u64>().expect("advance takes milliseconds"),
            ["limit", bytes] => self.effect_bytes_max = bytes.parse().expect("limit takes a number of bytes"),
            ["level", level] => self.node.level = Some(FeatureLevel(level.parse().expect("level takes a number"))),
            ["steps", steps] => self.script_steps_max = steps.parse().expect("steps takes a number of instructions"),
            ["record", bytes] => {
                let bytes = bytes.parse().expect("record takes a number of bytes");
                self.layout = Layout {
                    string_bytes_max: bytes,
                    elements_bytes_max: bytes,
                    chunk_bits: 2,
                    edited_chunk_bits: 2,
                    run_members_max: 4,
                    ..Layout::default()
                };
            }
            ["apply"] => {
                self.proposed.drain(..).for_each(|effect| self.tablet.apply(&effect));
                self.overlay.clear();
            }
            ["effects"] => return self.last.iter().map(|effect| format!("{}\n", show_effect(effect))).collect(),
            ["counts"] => return self.counts(),
            ["heard"] => {
                let heard = std::mem::take(&mut *self.node.heard.lock().expect("nobody panics"));
                return heard.iter().map(|(client, message)| format!("{client}: {}", self.show(message))).collect();
            }
            ["keys"] => return self.keys(),
            ["expire", budget] => {
                let budget = budget.parse().expect("expire takes a number of keys");
                let step = self.evaluate(|view| expiry::remove_due(view, expiry::Work::of(budget))).expect("a map is always readable");
                let expiry::Step { removed, fields, stale, reclaimed, next_due_ms, .. } = step;
                let fields = if fields > 0 { format!(" fields={fields}") } else { String::new() };
                return format!("removed={removed}{fields} stale={stale} reclaimed={reclaimed} next_due_ms={next_due_ms:?}\n");
            }
            ["password", password] => {
                let mut changed = self.node.changed();
                changed.users = Arc::new(changed.users.with_password(Some(password.as_bytes())));
                drop(changed);
                self.session = Session::new(7, self.session.port, &self.node);
            }
            ["connect", port] => {
                let port = if *port == "cluster" { Port::Cluster } else { Port::Plain };
                self.session = Session::new(7, port, &self.node);
            }
            ["rules", user, rules @ ..] => {
                let rules: Vec<Bytes> = rules.iter().map(|rule| Bytes::copy_from_slice(rule.as_bytes())).collect();
                let mut changed = self.node.changed();
                changed.users =
                    Arc::new(changed.users.with(&Bytes::copy_from_slice(user.as_bytes()), &rules).expect("rules are well formed"));
            }
            ["client", id, user, channels @ ..] => {
                let id = id.parse().expect("client takes a number");
                let user = Bytes::copy_from_slice(user.as_bytes());
                let mut other = Session { user, address: format!("10.1.1.1:{id}"), ..Session::new(id, Port::Plain, &self.node) };
                other.subscriptions.extend(channels.iter().map(|name| (Kind::Channel, Bytes::copy_from_slice(name.as_bytes()))));
                self.node.changed().others.push(other);
            }
            ["slow", micros, words @ ..] => {
                let arguments: Vec<Bytes> = words.iter().map(|word| Bytes::copy_from_slice(word.as_bytes())).collect();
                let call = command::parse(arguments).expect("slow takes a call");
                let elapsed = Duration::from_micros(micros.parse().expect("slow takes microseconds"));
                let (spec, arguments, session, now_ms) = (call.spec, &call.arguments[..], &self.session, self.node.now_ms);
                self.node.statistics.record(Finished { stripe: arguments.len(), spec, arguments, session, error: None, elapsed, now_ms });
            }
            ["resp2"] => self.shown_as = Some(Protocol::Resp2),
            ["resp3"] => self.shown_as = Some(Protocol::Resp3),
            _ => panic!("no directive {words:?}: see the head of golden.rs"),
        }
        String::new()
    }

    fn keys(&self) -> String {
        let mut lines = String::new();
        let visit = &mut |key: &[u8], _: &[u8]| {
            writeln!(lines, "{}", record::user_key(key).unwrap_or_default().escape_ascii()).expect("a string takes every write");
            ControlFlow::Continue(())
        };
        self.tablet.scan(Family::Meta, &[], &[0xff], visit).expect("a map is always readable");
        lines
    }

    fn show(&self, reply: &Reply) -> String {
        match self.shown_as {
            None => {
                let mut out = String::new();
                show_reply(reply, 0, &mut out);
                out
            }
            Some(protocol) => {
                let mut out = BytesMut::new();
                reply.encode(protocol, &mut out);
                format!("{}\n", out.escape_ascii())
            }
        }
    }
}

/// Shows a reply the way redis-cli does.
fn show_reply(reply: &Reply, depth: usize, out: &mut String) {
    let indent = "   ".repeat(depth);
    let mut line = |text: String| writeln!(out, "{indent}{text}").expect("a string takes every write");
    match reply {
        Reply::Status(text) => line((*text).to_owned()),
        Reply::Error(error) => line(format!("(error) {error}")),
        Reply::Integer(number) => line(format!("(integer) {number}")),
        Reply::Bulk(bytes) => line(format!("\"{}\"", bytes.escape_ascii())),
        Reply::Null => line("(nil)".to_owned()),
        Reply::NullArray => line("(nil array)".to_owned()),
        Reply::Double(number) | Reply::Decimal(number) => line(format!("(double) {number}")),
        Reply::Line(text) => line(text.escape_ascii().to_string()),
        Reply::Boolean(yes) => line(format!("({yes})")),
        Reply::BigNumber(digits) => line(format!("(big number) {}", digits.escape_ascii())),
        Reply::Verbatim(format, text) => line(format!("({format}) \"{}\"", text.escape_ascii())),
        Reply::Array(items) => show_items("array", items, depth, out),
        Reply::Set(items) => show_items("set", items, depth, out),
        Reply::Push(items) => show_items("push", items, depth, out),
        Reply::Sequence(replies) => replies.iter().for_each(|reply| show_reply(reply, depth, out)),
        Reply::Map(pairs) | Reply::Pairs(pairs) | Reply::Named(pairs) => {
            let kind = match reply {
                Reply::Map(_) => "map",
                Reply::Named(_) => "named",
                _ => "pairs",
            };
            line(format!("({kind} of {})", pairs.len()));
            for (key, value) in pairs {
                show_reply(key, depth + 1, out);
                show_reply(value, depth + 2, out);
            }
        }
    }
}

fn show_items(kind: &str, items: &[Reply], depth: usize, out: &mut String) {
    writeln!(out, "{}({kind} of {})", "   ".repeat(depth), items.len()).expect("a string takes every write");
    for item in items {
        show_reply(item, depth + 1, out);
    }
}

fn show_effect(effect: &Effect) -> String {
    let text = |bytes: &Bytes| bytes.escape_ascii().to_string();
    match effect {
        Effect::Put { family, key, value } => format!("put {family:?} {} = {}", text(key), text(value)),
        Effect::Delete { family, key } => format!("delete {family:?} {}", text(key)),
        Effect::DeleteRange { family, from, to } => format!("delete-range {family:?} {} .. {}", text(from), text(to)),
        Effect::Count { database: 0, keys, expires } => format!("count keys{keys:+} expires{expires:+}"),
        Effect::Count { database, keys, expires } => format!("count database={database} keys{keys:+} expires{expires:+}"),
        Effect::Command { .. } | Effect::Note(_) | Effect::Mark { .. } | Effect::ResetCounts { .. } => format!("{effect:?}"),
    }
}

/// Runs a script, and returns it with the replies of now.
fn run(script: &str) -> String {
    let mut shard = Shard::new();
    let mut out = String::new();
    for line in script.lines() {
        let answer = match line.split_at_checked(2) {
            Some(("> ", request)) => shard.request(request),
            Some(("! ", directive)) => shard.directive(&directive.split_whitespace().collect::<Vec<_>>()),
            _ if line.is_empty() || line.starts_with('#') => String::new(),
            // A reply of an earlier recording.
            _ => continue,
        };
        writeln!(out, "{line}").expect("a string takes every write");
        out.push_str(&answer);
    }
    out
}

#[test]
fn scripts_give_what_they_recorded() {
    strata_golden::check_scripts("testdata", run);
}

#[test]
#[expect(clippy::disallowed_methods, reason = "the scripts are files")]
fn scripts_give_the_same_replies_over_cold_rows() {
    let (mut differences, mut thaws) = (Vec::new(), 0);
    for path in strata_golden::files("testdata", ".txt") {
        let (mut plain, mut cold) = (Shard::new(), Shard { bucket: Some(MapBucket::default()), ..Shard::new() });
        for line in std::fs::read_to_string(&path).expect("it is a script").lines() {
            if let Some(request) = line.strip_prefix("> ") {
                let (expected, found) = (plain.request(request), cold.request(request));
                differences.extend((found != expected).then(|| format!("{}: {request}\n{found}instead of\n{expected}", path.display())));
            } else if let Some(directive) = line.strip_prefix("! ") {
                [&mut plain, &mut cold]
                    .into_iter()
                    .for_each(|shard| drop(shard.directive(&directive.split_whitespace().collect::<Vec<_>>())));
            }
        }
        thaws += cold.thaws;
    }
    assert!(differences.is_empty(), "{}", differences.join("\n"));
    assert!(thaws > 900, "only {thaws} slabs were needed");
}
