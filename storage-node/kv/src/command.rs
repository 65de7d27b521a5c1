//! The command table: one file per command, each with its row, its evaluation and its documentation.
//!
//! To add a command, write `command/<name>.rs` beside the others (`set.rs` and `get.rs` are the exemplars), name its `SPEC` in [`TABLE`], and
//! give it a golden script `testdata/<name>.txt`. The table gives the router everything it must know: which arguments are keys, whether
//! the command writes, and how a call over several shards is cut and its replies merged. A container (CLIENT, CLUSTER, COMMAND, CONFIG, OBJECT)
//! has the rows of its subcommands in its file, each with its own arity and evaluation: [`parse`] finds them.

use crate::{
    ErrorReply, Failure, ReadError, Reply, View,
    command::call::wrappers,
    connection::{acl::Rights, cross_shard, long_replies, session::ConnectionCommand},
    format::{cold::Wanted, record::Keyspace},
    limits,
    protocol::{error::shown, number, slot},
    view::scripts::Reach,
};
use bytes::Bytes;
use std::sync::{Arc, LazyLock};
use strata_base::{
    SLOT_COUNT,
    planted::{Mistake, planted},
};

pub mod call;
pub mod scripting;
pub mod table;

mod acl;
mod append;
mod auth;
mod bgsave;
mod bitcount;
mod bitfield;
mod bitfield_ro;
mod bitop;
mod bitpos;
mod blmove;
mod blmpop;
mod blpop;
mod breaklock;
mod brpop;
mod brpoplpush;
mod bzmpop;
mod bzpopmax;
mod bzpopmin;
mod client;
mod cluster;
mod config;
pub(crate) mod copy;
mod dbsize;
mod debug;
mod decr;
mod decrby;
mod del;
mod delex;
mod delifeq;
mod digest;
mod discard;
pub(crate) mod dump;
mod echo;
mod eval;
mod eval_ro;
mod evalsha;
mod evalsha_ro;
mod exec;
mod exists;
mod expire;
mod expireat;
mod expiretime;
mod fcall;
mod fcall_ro;
mod flushall;
mod flushdb;
mod function;
mod geoadd;
mod geodist;
mod geohash;
mod geopos;
mod georadius;
mod georadius_ro;
mod georadiusbymember;
mod georadiusbymember_ro;
mod geosearch;
mod geosearchstore;
mod get;
mod getbit;
mod getdel;
mod getex;
mod getrange;
mod getset;
mod hdel;
mod hello;
mod hexists;
mod hexpire;
mod hexpireat;
mod hexpiretime;
mod hget;
mod hgetall;
mod hgetdel;
mod hgetex;
mod hincrby;
mod hincrbyfloat;
mod hkeys;
mod hlen;
mod hmget;
mod hmset;
pub mod hop;
mod hpersist;
mod hpexpire;
mod hpexpireat;
mod hpexpiretime;
mod hpttl;
mod hrandfield;
mod hscan;
mod hset;
mod hsetex;
mod hsetnx;
mod hstrlen;
mod httl;
mod hvals;
mod incr;
mod incrby;
mod incrbyfloat;
mod info;
mod keyrange;
mod keys;
mod lastsave;
mod latency;
mod lcs;
mod lindex;
mod linsert;
mod llen;
mod lmove;
mod lmpop;
mod lock;
mod lpop;
mod lpos;
mod lpush;
mod lpushx;
mod lrange;
mod lrem;
mod lset;
mod ltrim;
mod memory;
mod mget;
pub mod mirror;
pub mod monitor;
mod r#move;
mod mset;
mod msetex;
mod msetnx;
mod multi;
mod object;
pub(crate) mod once;
mod persist;
mod pexpire;
mod pexpireat;
mod pexpiretime;
mod pfadd;
mod pfcount;
mod pfmerge;
mod ping;
mod psetex;
mod psubscribe;
mod pttl;
mod publish;
mod pubsub;
mod punsubscribe;
mod quit;
mod randomkey;
mod readonly;
mod readwrite;
mod rename;
mod renamenx;
mod reset;
pub(crate) mod restore;
mod role;
mod rpop;
mod rpoplpush;
mod rpush;
mod rpushx;
mod sadd;
mod save;
pub mod scan;
mod scard;
mod script;
mod sdiff;
mod sdiffstore;
pub(crate) mod select;
pub(crate) mod set;
mod setbit;
mod setex;
mod setnx;
mod setrange;
mod sinter;
mod sintercard;
mod sinterstore;
mod sismember;
mod slowlog;
mod smembers;
mod smismember;
mod smove;
mod sort;
mod sort_ro;
mod spop;
mod spublish;
mod srandmember;
mod srem;
mod sscan;
mod ssubscribe;
mod strlen;
mod subscribe;
mod substr;
mod sunion;
mod sunionstore;
mod sunsubscribe;
pub(crate) mod time;
mod topkeys;
mod touch;
mod ttl;
mod r#type;
mod unlink;
mod unlock;
mod unsubscribe;
mod unwatch;
mod wait;
pub mod waitarchived;
mod watch;
pub(crate) mod withlock;
mod xack;
mod xackdel;
mod xadd;
mod xautoclaim;
mod xclaim;
mod xdel;
mod xdelex;
mod xgroup;
mod xinfo;
mod xlen;
mod xpending;
pub(crate) mod xrange;
pub mod xread;
mod xreadgroup;
mod xrevrange;
mod xsetid;
mod xtrim;
mod zadd;
mod zcard;
mod zcount;
mod zdiff;
mod zdiffstore;
mod zincrby;
mod zinter;
mod zintercard;
mod zinterstore;
mod zlexcount;
mod zmpop;
mod zmscore;
mod zpopmax;
mod zpopmin;
mod zrandmember;
mod zrange;
mod zrangebylex;
mod zrangebyscore;
mod zrangestore;
mod zrank;
mod zrem;
mod zremrangebylex;
mod zremrangebyrank;
mod zremrangebyscore;
mod zrevrange;
mod zrevrangebylex;
mod zrevrangebyscore;
mod zrevrank;
mod zscan;
mod zscore;
mod zunion;
mod zunionstore;

pub use crate::command::call::places::{Further, Keys};
use crate::command::call::waiting;
pub use table::TABLE;
pub(crate) use table::find;

/// A row of the command table.
#[derive(Debug)]
pub struct Spec {
    /// The name, in lower case; `container|name` for a subcommand.
    pub name: &'static str,
    /// The number of arguments, name included; negative for "at least".
    pub arity: i32,
    /// Redis's flags, as COMMAND shows them: `write` or `readonly`, `denyoom`, `fast`, ….
    pub flags: &'static [&'static str],
    /// Which arguments are keys.
    pub keys: Keys,
    /// Who evaluates it.
    pub run: Run,
    /// The group of the command in Redis's documentation.
    pub group: &'static str,
    /// The Redis version that has it first.
    pub since: &'static str,
    /// One sentence.
    pub summary: &'static str,
    /// The rows of its subcommands, if it is a container of them.
    pub subcommands: &'static [&'static Spec],
}

/// Evaluates a call in the shard that owns its keys.
pub type Evaluate = fn(&[Bytes], &mut View<'_>) -> Result<Reply, Failure>;

/// Who evaluates a command.
#[derive(Clone, Copy, Debug)]
pub enum Run {
    /// The shard of its keys. `split` says what the plain port does with keys of several shards.
    Keyed {
        /// The evaluation.
        evaluate: Evaluate,
        /// How a call over several shards is cut.
        split: Split,
    },
    /// Every shard; the replies are merged.
    EveryShard {
        /// The evaluation of one shard's part.
        evaluate: Evaluate,
        /// How the parts become one reply.
        merge: Merge,
    },
    /// The shard that the cursor in the first argument points into; [`Call::slot`] reads it.
    Cursor(Evaluate),
    /// The shard of the slot whose number is the second argument; [`Call::slot`] reads it.
    Slot(Evaluate),
    /// Every shard, again and again, until the bucket has what each held when it was asked first; see [`waitarchived`].
    UntilArchived(Evaluate),
    /// One shard drawn at random, and the others in turn while the reply is no value.
    AnyShard(Evaluate),
    /// The shard of its keys; the connection remembers the reply, as [`Session::watch`](crate::connection::session::Session::watch) says.
    Watch(Evaluate),
    /// The shard that a coordinator names: a request of a transaction [across shards](cross_shard).
    Step(cross_shard::StepKind),
    /// The transaction of the connection, as [`Session::execute`](crate::connection::session::Session::execute) says.
    Exec,
    /// The node that the connection is with, by reads of any shards: see [`hop::Hop`].
    Hop,
    /// The node that the connection is with.
    Connection(ConnectionCommand),
}

/// What the plain port does with a call whose keys lie in several shards.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Split {
    /// Refuses it: the command is atomic, and shards do not share a log.
    Refuse,
    /// Likewise; and the call waits where there is nothing for it.
    Waits(waiting::Timeout),
    /// Cuts it into one call per shard; each part is atomic, the whole is not, as with every Redis Cluster client.
    PerShard(Merge),
}

/// How the replies of several shards become one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Merge {
    /// Integers are added.
    Sum,
    /// Arrays are laid out in the order of the call's keys.
    InKeyOrder,
    /// Arrays follow each other.
    Concatenate,
    /// All are `+OK`.
    AllOk,
    /// The hottest keys among those of all arrays, as TOPKEYS has them.
    Hottest,
}

/// A call that names an existing command and has the right number of arguments.
#[derive(Clone, Debug)]
pub struct Call {
    /// The row of its command.
    pub spec: &'static Spec,
    /// The arguments, name included.
    pub arguments: Vec<Bytes>,
    /// The words of ONCE and WITHLOCK that stood before them.
    pub wrappers: Vec<Bytes>,
    /// Where its keys lie: what the connection has selected.
    pub keyspace: Keyspace,
    /// What its user may do, if that is not everything and the shard has to know.
    pub rights: Option<Arc<Rights>>,
    /// When its client began to wait for its keys, in milliseconds since the Unix epoch: its place in line, whichever leader is asked, and however often.
    pub waits_since_ms: u64,
    /// Whether it may take any keys of its table. That is so on the plain port of a table with `transactions: Table`.
    pub spans_shards: bool,
}

/// The row of a command; its name in any case.
pub fn lookup(name: &[u8]) -> Option<&'static Spec> {
    /// The first eight bytes as a number, which orders as the name does and is compared much faster.
    fn head(name: &[u8]) -> u64 {
        (0..8).fold(0, |head, at| head << 8 | u64::from(name.get(at).map_or(0, u8::to_ascii_lowercase)))
    }
    static HEADS: LazyLock<Vec<u64>> = LazyLock::new(|| TABLE.iter().map(|spec| head(spec.name.as_bytes())).collect());
    let wanted = head(name);
    let alike = (HEADS.partition_point(|head| *head < wanted)..HEADS.len()).take_while(|at| HEADS[*at] == wanted);
    alike.map(|at| TABLE[at]).find(|spec| spec.name.as_bytes().eq_ignore_ascii_case(name))
}

/// Finds the command of a request and checks the number of its arguments.
pub fn parse(words: Vec<Bytes>) -> Result<Call, ErrorReply> {
    wrappers::parse(words, parse_bare)
}

/// Likewise for a request without wrappers.
pub(crate) fn parse_bare(arguments: Vec<Bytes>) -> Result<Call, ErrorReply> {
    let name = arguments.first().map_or(&b""[..], |name| name);
    let mut spec = lookup(name).ok_or_else(|| unknown_command(&arguments))?;
    if let (false, Some(word)) = (spec.subcommands.is_empty(), arguments.get(1)) {
        spec = spec.subcommand(word).ok_or_else(|| unknown_subcommand(spec, word))?;
    }
    if !spec.takes(arguments.len()) {
        return Err(ErrorReply::wrong_arity(spec.name));
    }
    Ok(Call::new(spec, arguments))
}

fn unknown_subcommand(container: &Spec, word: &Bytes) -> ErrorReply {
    if container.name == debug::SPEC.name {
        return debug::NOT_ALLOWED;
    }
    let word = shown(word, limits::SHOWN_BYTES_MAX);
    ErrorReply::new(format!("ERR unknown subcommand '{word}'. Try {} HELP.", container.name.to_ascii_uppercase()))
}

fn unknown_command(arguments: &[Bytes]) -> ErrorReply {
    let name = arguments.first().map(|name| shown(name, limits::SHOWN_BYTES_MAX)).unwrap_or_default();
    let mut beginning = String::new();
    for argument in arguments.iter().skip(1) {
        let Some(left @ 1..) = limits::SHOWN_BYTES_MAX.checked_sub(beginning.len()) else { break };
        beginning.push_str(&format!("'{}' ", shown(argument, left)));
    }
    ErrorReply::new(format!("ERR unknown command '{name}', with args beginning with: {beginning}"))
}

impl Spec {
    /// The row of a subcommand; its name in any case.
    pub fn subcommand(&self, word: &[u8]) -> Option<&'static Spec> {
        let is_it = |spec: &&&Spec| spec.name.split_once('|').is_some_and(|(_, name)| name.as_bytes().eq_ignore_ascii_case(word));
        self.subcommands.iter().find(is_it).copied()
    }

    /// Whether a call may have so many arguments, name included.
    pub fn takes(&self, count: usize) -> bool {
        let count = count as i32;
        if self.arity >= 0 { count == self.arity } else { count >= -self.arity }
    }

    /// Whether the command may write.
    pub fn is_write(&self) -> bool {
        self.flags.contains(&"write")
    }

    /// Whether the command may make data grow; refused while the disk is below its reserve.
    pub fn denies_oom(&self) -> bool {
        self.flags.contains(&"denyoom")
    }
}

impl Call {
    /// A call in database 0, of a user who may do everything.
    pub(crate) fn new(spec: &'static Spec, arguments: Vec<Bytes>) -> Call {
        Call { spec, arguments, wrappers: Vec::new(), keyspace: Keyspace::default(), rights: None, waits_since_ms: 0, spans_shards: false }
    }

    /// Whether its reply may say how many keys there are: only then must [`Facts::counts`](crate::Facts::counts) be true for a call that writes nothing.
    pub fn asks_for_counts(&self) -> bool {
        !matches!(self.spec.run, Run::Keyed { .. }) || self.has_calls()
    }

    /// Whether it may make further calls, as a script or a transaction does.
    fn has_calls(&self) -> bool {
        matches!(self.spec.group, "transactions" | "scripting")
    }

    /// Evaluates the call in a shard.
    pub fn evaluate(&self, view: &mut View<'_>) -> Reply {
        match self.try_evaluate(view) {
            Ok(reply) => reply,
            Err(Failure::Reply(error)) => Reply::Error(error),
            Err(Failure::Read(error)) => Reply::Error(ErrorReply::new(format!("ERR {error}"))),
        }
    }

    /// A checksum of its name and its first key. A shard knows a refused command by it when it comes again.
    pub fn checksum(&self) -> u32 {
        let mut hasher = crc32fast::Hasher::new();
        hasher.update(self.spec.name.as_bytes());
        self.key_positions().take(1).for_each(|position| hasher.update(&self.arguments[position]));
        hasher.finalize()
    }

    /// Evaluates the call in a shard; a failure of the store is told apart from the client's mistakes. Either way a call that fails has no effects:
    /// what it had written by then is undone.
    pub fn try_evaluate(&self, view: &mut View<'_>) -> Result<Reply, Failure> {
        view.rights = self.rights.clone().map(|rights| rights as _);
        if self.spans_shards {
            view.reach = Reach::SlotForNow;
        }
        let result = match self.evaluate_part(view).and_then(|reply| long_replies::store(&reply, view).map(|()| reply)) {
            Err(Failure::Reply(error)) if error == ErrorReply::TOO_MUCH_AT_ONCE && view.may_stage_elsewhere() => {
                Err(ReadError::Long.into())
            }
            result => result,
        };
        let is_forgotten = planted(Mistake::UndoForgotten) && matches!(result, Err(Failure::Reply(_)));
        if result.is_err() && !is_forgotten {
            view.undo();
        }
        result
    }

    /// Evaluates the call in its database; whoever calls it undoes what a call that fails had written.
    pub(crate) fn evaluate_part(&self, view: &mut View<'_>) -> Result<Reply, Failure> {
        view.begin(self.keyspace.database, self.spec.flags.contains(&"readonly"));
        if view.is_reserving() {
            self.check_may_span_shards()?;
        }
        if self.wrappers.is_empty() { self.evaluate_command(view) } else { self.evaluate_wrapped(view) }
    }

    /// Evaluates what follows the wrappers.
    pub(crate) fn evaluate_command(&self, view: &mut View<'_>) -> Result<Reply, Failure> {
        view.check_role(|| self.writes_keys())?;
        let evaluate = match self.spec.run {
            Run::Keyed { evaluate, .. } | Run::EveryShard { evaluate, .. } => evaluate,
            Run::Cursor(evaluate) | Run::Slot(evaluate) | Run::AnyShard(evaluate) => evaluate,
            Run::UntilArchived(evaluate) | Run::Watch(evaluate) => evaluate,
            Run::Step(kind) => return cross_shard::wire::evaluate(kind, &self.arguments, view),
            Run::Exec | Run::Hop | Run::Connection(_) => {
                unreachable!("'{}' is evaluated by the connection, not by a shard", self.spec.name)
            }
        };
        let before = view.savepoint();
        let reply = match evaluate(&self.arguments, view) {
            // Each call of a script or a transaction looks ahead by itself, and so does a mirror's batch.
            Err(Failure::Read(ReadError::Frozen(first)))
                if !self.has_calls() && self.spec.name != "mirror|apply" && first.iter().all(Wanted::is_lookup) =>
            {
                return Err(view.look_ahead(before, first, |view| evaluate(&self.arguments, view)));
            }
            result => result?,
        };
        view.notice(self.spec.name, |key, exists| call::events::events_of(self, key, exists));
        Ok(reply)
    }

    /// Whether a standby refuses it. Scripts and transactions are judged by their calls; users and functions are each cluster's own.
    fn writes_keys(&self) -> bool {
        let is_exempt =
            matches!(self.spec.group, "scripting" | "transactions") || matches!(self.spec.name, "shared|change" | "mirror|apply");
        self.spec.is_write() && !is_exempt
    }

    /// Whether it reads no more than [`View::prefetch`] does for its keys, as long as their values lie in their records.
    pub fn reads_only_its_keys(&self) -> bool {
        self.wrappers.is_empty() && (self.spec.group == "string" || matches!(self.spec.name, "del" | "unlink" | "expire" | "pexpire"))
    }

    /// The positions of the keys among the arguments.
    pub fn key_positions(&self) -> impl Iterator<Item = usize> {
        let Keys { first, last, step, further } = self.spec.keys;
        let count = self.arguments.len();
        let last = if last < 0 { count.saturating_sub(last.unsigned_abs() as usize) } else { last as usize };
        let range = if step == 0 { 1..1 } else { first..(last + 1).min(count) };
        range.step_by(step.max(1)).chain(further.positions(&self.arguments))
    }

    /// The slot that decides who evaluates the call: that of its keys, of its cursor, or the one it names; `None` where any shard, every
    /// shard or the connection does. Refused where its keys lie in several, unless they all may meet, and where the cursor or slot is none.
    pub fn slot(&self) -> Result<Option<u16>, ErrorReply> {
        match self.spec.run {
            Run::Cursor(_) => return scan::Cursor::parse(&self.arguments[1]).map(|cursor| Some(cursor.slot)),
            Run::Step(_) => return cross_shard::wire::slot_of(&self.arguments).map(Some),
            Run::Slot(_) => {
                let slot = number::parse_integer(&self.arguments[2]).ok_or(ErrorReply::NOT_AN_INTEGER)?;
                let slot = u16::try_from(slot).ok().filter(|slot| *slot < SLOT_COUNT);
                return slot.map(Some).ok_or(ErrorReply::INVALID_SLOT);
            }
            _ => {}
        }
        if self.spec.keys == Keys::LIBRARIES {
            return Ok(Some(0));
        }
        let mut found = None;
        for key in self.key_positions().map(|position| &self.arguments[position]).chain(self.locks().map(|(key, _)| key)) {
            let slot = slot::slot_of(key);
            if self.keyspace.is_one_slot {
                return Ok(Some(slot));
            }
            if found.is_some_and(|found| found != slot) {
                return Err(ErrorReply::CROSS_SLOT);
            }
            found.get_or_insert(slot);
        }
        Ok(found)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_is_sorted_so_that_lookup_finds_every_command() {
        for spec in TABLE {
            let found = lookup(spec.name.to_ascii_uppercase().as_bytes()).map(|found| found.name);
            assert_eq!(found, Some(spec.name), "TABLE must be sorted by name");
        }
    }

    #[test]
    fn keys_are_found_by_the_row() {
        let call = parse(["DEL", "a", "b", "c"].map(Bytes::from).to_vec()).expect("well formed");
        assert_eq!(call.key_positions().collect::<Vec<_>>(), [1, 2, 3]);
        assert_eq!(call.slot(), Err(ErrorReply::CROSS_SLOT));
    }
}
