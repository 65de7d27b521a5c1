//! `COMMAND …`: the command table, for clients that find the keys of a call by it.
//!
//! Everything shown follows from the rows: the categories and key specifications from flags, group and keys, the tips from how a call is
//! evaluated. What a row does not say is not shown: arguments and complexity in COMMAND DOCS.

pub(crate) mod key_specs;
pub mod redis_commands;
pub(crate) mod rows;

use super::{Call, Further, Keys, Merge, Run, Spec, Split, lookup, parse};
use crate::{
    ErrorReply, Failure, Reply,
    connection::{
        acl::categories,
        session::{self, Node, Session},
    },
    protocol::glob,
};
use bytes::Bytes;
use strata_base::FeatureLevel;

/// The row of COMMAND.
pub static SPEC: Spec = Spec {
    name: "command",
    arity: -1,
    flags: &["loading", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(info),
    group: "server",
    since: "2.8.13",
    summary: "Describes every command.",
    subcommands: &[&COUNT, &DOCS, &GETKEYS, &GETKEYSANDFLAGS, &HELP, &INFO, &LIST],
};

/// The row of COMMAND COUNT.
pub static COUNT: Spec = Spec {
    name: "command|count",
    arity: 2,
    flags: &["loading", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(|_, _, _| Ok(Reply::Integer(TABLE.len() as i64))),
    group: "server",
    since: "2.8.13",
    summary: "Counts the commands.",
    subcommands: &[],
};

/// The row of COMMAND DOCS.
pub static DOCS: Spec = Spec {
    name: "command|docs",
    arity: -2,
    flags: &["loading", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(docs),
    group: "server",
    since: "7.0.0",
    summary: "Documents commands.",
    subcommands: &[],
};

/// The row of COMMAND GETKEYS.
pub static GETKEYS: Spec = Spec {
    name: "command|getkeys",
    arity: -3,
    flags: &["loading", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(|arguments, _, _| get_keys(arguments, |_, _, key| key)),
    group: "server",
    since: "2.8.13",
    summary: "Returns the keys in the arguments of a command.",
    subcommands: &[],
};

/// The row of COMMAND GETKEYSANDFLAGS.
pub static GETKEYSANDFLAGS: Spec = Spec {
    name: "command|getkeysandflags",
    arity: -3,
    flags: &["loading", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(|arguments, _, _| {
        get_keys(arguments, |call, place, key| Reply::Array(vec![key, key_specs::flags_in(call, place)]))
    }),
    group: "server",
    since: "7.0.0",
    summary: "Returns the keys in the arguments of a command, and what it does with each.",
    subcommands: &[],
};

/// The row of COMMAND HELP.
pub static HELP: Spec = Spec {
    name: "command|help",
    arity: 2,
    flags: &["loading", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(|_, _, _| Ok(session::help(HELP_LINES))),
    group: "server",
    since: "5.0.0",
    summary: "Returns help for COMMAND.",
    subcommands: &[],
};

/// The row of COMMAND INFO.
pub static INFO: Spec = Spec {
    name: "command|info",
    arity: -2,
    flags: &["loading", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(info),
    group: "server",
    since: "2.8.13",
    summary: "Describes commands.",
    subcommands: &[],
};

/// The row of COMMAND LIST.
pub static LIST: Spec = Spec {
    name: "command|list",
    arity: -2,
    flags: &["loading", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(list),
    group: "server",
    since: "7.0.0",
    summary: "Lists the names of commands.",
    subcommands: &[],
};

/// Every command, in the order of COMMAND's reply.
pub static TABLE: &[&Spec] = &[
    &super::acl::SPEC,
    &super::append::SPEC,
    &super::auth::SPEC,
    &super::bgsave::SPEC,
    &super::bitcount::SPEC,
    &super::bitfield::SPEC,
    &super::bitfield_ro::SPEC,
    &super::bitop::SPEC,
    &super::bitpos::SPEC,
    &super::blmove::SPEC,
    &super::blmpop::SPEC,
    &super::blpop::SPEC,
    &super::breaklock::SPEC,
    &super::brpop::SPEC,
    &super::brpoplpush::SPEC,
    &super::bzmpop::SPEC,
    &super::bzpopmax::SPEC,
    &super::bzpopmin::SPEC,
    &super::client::SPEC,
    &super::cluster::SPEC,
    &super::table::SPEC,
    &super::config::SPEC,
    &super::copy::SPEC,
    &super::dbsize::SPEC,
    &super::debug::SPEC,
    &super::decr::SPEC,
    &super::decrby::SPEC,
    &super::del::SPEC,
    &super::delex::SPEC,
    &super::delifeq::SPEC,
    &super::digest::SPEC,
    &super::discard::SPEC,
    &super::dump::SPEC,
    &super::echo::SPEC,
    &super::eval::SPEC,
    &super::eval_ro::SPEC,
    &super::evalsha::SPEC,
    &super::evalsha_ro::SPEC,
    &super::exec::SPEC,
    &super::exists::SPEC,
    &super::expire::SPEC,
    &super::expireat::SPEC,
    &super::expiretime::SPEC,
    &super::fcall::SPEC,
    &super::fcall_ro::SPEC,
    &super::flushall::SPEC,
    &super::flushdb::SPEC,
    &super::function::SPEC,
    &super::geoadd::SPEC,
    &super::geodist::SPEC,
    &super::geohash::SPEC,
    &super::geopos::SPEC,
    &super::georadius::SPEC,
    &super::georadius_ro::SPEC,
    &super::georadiusbymember::SPEC,
    &super::georadiusbymember_ro::SPEC,
    &super::geosearch::SPEC,
    &super::geosearchstore::SPEC,
    &super::get::SPEC,
    &super::getbit::SPEC,
    &super::getdel::SPEC,
    &super::getex::SPEC,
    &super::getrange::SPEC,
    &super::getset::SPEC,
    &super::hdel::SPEC,
    &super::hello::SPEC,
    &super::hexists::SPEC,
    &super::hexpire::SPEC,
    &super::hexpireat::SPEC,
    &super::hexpiretime::SPEC,
    &super::hget::SPEC,
    &super::hgetall::SPEC,
    &super::hgetdel::SPEC,
    &super::hgetex::SPEC,
    &super::hincrby::SPEC,
    &super::hincrbyfloat::SPEC,
    &super::hkeys::SPEC,
    &super::hlen::SPEC,
    &super::hmget::SPEC,
    &super::hmset::SPEC,
    &super::hop::SPEC,
    &super::hpersist::SPEC,
    &super::hpexpire::SPEC,
    &super::hpexpireat::SPEC,
    &super::hpexpiretime::SPEC,
    &super::hpttl::SPEC,
    &super::hrandfield::SPEC,
    &super::hscan::SPEC,
    &super::hset::SPEC,
    &super::hsetex::SPEC,
    &super::hsetnx::SPEC,
    &super::hstrlen::SPEC,
    &super::httl::SPEC,
    &super::hvals::SPEC,
    &super::incr::SPEC,
    &super::incrby::SPEC,
    &super::incrbyfloat::SPEC,
    &super::info::SPEC,
    &super::keyrange::SPEC,
    &super::keys::SPEC,
    &super::lastsave::SPEC,
    &super::latency::SPEC,
    &super::lcs::SPEC,
    &super::lindex::SPEC,
    &super::linsert::SPEC,
    &super::llen::SPEC,
    &super::lmove::SPEC,
    &super::lmpop::SPEC,
    &super::lock::SPEC,
    &super::lpop::SPEC,
    &super::lpos::SPEC,
    &super::lpush::SPEC,
    &super::lpushx::SPEC,
    &super::lrange::SPEC,
    &super::lrem::SPEC,
    &super::lset::SPEC,
    &super::ltrim::SPEC,
    &super::memory::SPEC,
    &super::mget::SPEC,
    &super::mirror::SPEC,
    &super::monitor::SPEC,
    &super::r#move::SPEC,
    &super::mset::SPEC,
    &super::msetex::SPEC,
    &super::msetnx::SPEC,
    &super::multi::SPEC,
    &super::object::SPEC,
    &super::once::SPEC,
    &super::persist::SPEC,
    &super::pexpire::SPEC,
    &super::pexpireat::SPEC,
    &super::pexpiretime::SPEC,
    &super::pfadd::SPEC,
    &super::pfcount::SPEC,
    &super::pfmerge::SPEC,
    &super::ping::SPEC,
    &super::psetex::SPEC,
    &super::psubscribe::SPEC,
    &super::pttl::SPEC,
    &super::publish::SPEC,
    &super::pubsub::SPEC,
    &super::punsubscribe::SPEC,
    &super::quit::SPEC,
    &super::randomkey::SPEC,
    &super::readonly::SPEC,
    &super::readwrite::SPEC,
    &super::rename::SPEC,
    &super::renamenx::SPEC,
    &super::reset::SPEC,
    &super::restore::SPEC,
    &super::role::SPEC,
    &super::rpop::SPEC,
    &super::rpoplpush::SPEC,
    &super::rpush::SPEC,
    &super::rpushx::SPEC,
    &super::sadd::SPEC,
    &super::save::SPEC,
    &super::scan::SPEC,
    &super::scard::SPEC,
    &super::script::SPEC,
    &super::sdiff::SPEC,
    &super::sdiffstore::SPEC,
    &super::select::SPEC,
    &super::set::SPEC,
    &super::setbit::SPEC,
    &super::setex::SPEC,
    &super::setnx::SPEC,
    &super::setrange::SPEC,
    &super::sinter::SPEC,
    &super::sintercard::SPEC,
    &super::sinterstore::SPEC,
    &super::sismember::SPEC,
    &super::slowlog::SPEC,
    &super::smembers::SPEC,
    &super::smismember::SPEC,
    &super::smove::SPEC,
    &super::sort::SPEC,
    &super::sort_ro::SPEC,
    &super::spop::SPEC,
    &super::spublish::SPEC,
    &super::srandmember::SPEC,
    &super::srem::SPEC,
    &super::sscan::SPEC,
    &super::ssubscribe::SPEC,
    &super::strlen::SPEC,
    &super::subscribe::SPEC,
    &super::substr::SPEC,
    &super::sunion::SPEC,
    &super::sunionstore::SPEC,
    &super::sunsubscribe::SPEC,
    &super::time::SPEC,
    &super::topkeys::SPEC,
    &super::touch::SPEC,
    &super::ttl::SPEC,
    &super::r#type::SPEC,
    &super::unlink::SPEC,
    &super::unlock::SPEC,
    &super::unsubscribe::SPEC,
    &super::unwatch::SPEC,
    &super::wait::SPEC,
    &super::waitarchived::SPEC,
    &super::watch::SPEC,
    &super::withlock::SPEC,
    &super::xack::SPEC,
    &super::xackdel::SPEC,
    &super::xadd::SPEC,
    &super::xautoclaim::SPEC,
    &super::xclaim::SPEC,
    &super::xdel::SPEC,
    &super::xdelex::SPEC,
    &super::xgroup::SPEC,
    &super::xinfo::SPEC,
    &super::xlen::SPEC,
    &super::xpending::SPEC,
    &super::xrange::SPEC,
    &super::xread::SPEC,
    &super::xreadgroup::SPEC,
    &super::xrevrange::SPEC,
    &super::xsetid::SPEC,
    &super::xtrim::SPEC,
    &super::zadd::SPEC,
    &super::zcard::SPEC,
    &super::zcount::SPEC,
    &super::zdiff::SPEC,
    &super::zdiffstore::SPEC,
    &super::zincrby::SPEC,
    &super::zinter::SPEC,
    &super::zintercard::SPEC,
    &super::zinterstore::SPEC,
    &super::zlexcount::SPEC,
    &super::zmpop::SPEC,
    &super::zmscore::SPEC,
    &super::zpopmax::SPEC,
    &super::zpopmin::SPEC,
    &super::zrandmember::SPEC,
    &super::zrange::SPEC,
    &super::zrangebylex::SPEC,
    &super::zrangebyscore::SPEC,
    &super::zrangestore::SPEC,
    &super::zrank::SPEC,
    &super::zrem::SPEC,
    &super::zremrangebylex::SPEC,
    &super::zremrangebyrank::SPEC,
    &super::zremrangebyscore::SPEC,
    &super::zrevrange::SPEC,
    &super::zrevrangebylex::SPEC,
    &super::zrevrangebyscore::SPEC,
    &super::zrevrank::SPEC,
    &super::zscan::SPEC,
    &super::zscore::SPEC,
    &super::zunion::SPEC,
    &super::zunionstore::SPEC,
];

const HELP_LINES: &[&str] = &[
    "COMMAND <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
    "(no subcommand)",
    "    Return details about all Redis commands.",
    "COUNT",
    "    Return the total number of commands in this Redis server.",
    "LIST [FILTERBY (MODULE <module-name>|ACLCAT <cat>|PATTERN <pattern>)]",
    "    Return a list of all commands in this Redis server.",
    "INFO [<command-name> ...]",
    "    Return details about multiple Redis commands.",
    "DOCS [<command-name> ...]",
    "    Return documentation details about multiple Redis commands.",
    "GETKEYS <full-command>",
    "    Return the keys from a full Redis command.",
    "GETKEYSANDFLAGS <full-command>",
    "    Like GETKEYS, with what the command does to each key.",
];

/// The row of `name` or `container|name`.
pub fn find(name: &[u8]) -> Option<&'static Spec> {
    let Some(bar) = name.iter().position(|byte| *byte == b'|') else { return lookup(name) };
    lookup(&name[..bar])?.subcommand(&name[bar + 1..])
}

fn info(arguments: &[Bytes], _: &mut Session, node: &dyn Node) -> Result<Reply, Failure> {
    let describe = |spec: &Spec| describe(spec, node.feature_level());
    if arguments.len() <= 2 {
        return Ok(Reply::Array(TABLE.iter().copied().map(describe).collect()));
    }
    Ok(Reply::Array(arguments[2..].iter().map(|name| find(name).map_or(Reply::NullArray, describe)).collect()))
}

fn statuses(words: &[&'static str]) -> Vec<Reply> {
    words.iter().map(|word| Reply::Status(word)).collect()
}

fn describe(spec: &Spec, level: FeatureLevel) -> Reply {
    let Keys { first, last, step, further } = spec.keys;
    let place = [first as i64, i64::from(last), step as i64].map(Reply::Integer);
    let moving: &[&str] = if matches!(further, Further::None | Further::Libraries) { &[] } else { &["movablekeys"] };
    let flags = Reply::Set(statuses(&[spec.flags, moving].concat()));
    let mut parts = vec![Reply::bulk(spec.name), Reply::Integer(i64::from(spec.arity)), flags];
    parts.extend(place);
    parts.push(Reply::Set(categories::of(spec, level).map(|category| Reply::Line(format!("@{category}").into())).collect()));
    parts.push(Reply::Set(tips(spec).iter().map(|tip| Reply::bulk(*tip)).collect()));
    parts.push(Reply::Set(key_specs::of(spec)));
    parts.push(Reply::Set(spec.subcommands.iter().map(|spec| describe(spec, level)).collect()));
    Reply::Array(parts)
}

/// How a client with several servers asks and merges; follows from how the plain port does it.
fn tips(spec: &Spec) -> Vec<&'static str> {
    let (request, merge) = match spec.run {
        Run::Keyed { split: Split::PerShard(merge), .. } => ("request_policy:multi_shard", merge),
        Run::EveryShard { merge, .. } => ("request_policy:all_shards", merge),
        _ => return Vec::new(),
    };
    let response = match merge {
        Merge::Sum => Some("response_policy:agg_sum"),
        Merge::AllOk => Some("response_policy:all_succeeded"),
        Merge::Hottest => Some("response_policy:special"),
        Merge::InKeyOrder | Merge::Concatenate => None,
    };
    std::iter::once(request).chain(response).collect()
}

fn map(pairs: Vec<(&'static str, Reply)>) -> Reply {
    Reply::Map(pairs.into_iter().map(|(key, value)| (Reply::bulk(key), value)).collect())
}

fn docs(arguments: &[Bytes], _: &mut Session, _: &dyn Node) -> Result<Reply, Failure> {
    let named: Vec<&Spec> = match &arguments[2..] {
        [] => TABLE.to_vec(),
        names => names.iter().filter_map(|name| find(name)).collect(),
    };
    Ok(Reply::Map(named.into_iter().map(document).collect()))
}

fn document(spec: &Spec) -> (Reply, Reply) {
    let mut pairs = vec![("summary", Reply::bulk(spec.summary)), ("since", Reply::bulk(spec.since)), ("group", Reply::bulk(spec.group))];
    if !spec.subcommands.is_empty() {
        pairs.push(("subcommands", Reply::Map(spec.subcommands.iter().map(|spec| document(spec)).collect())));
    }
    (Reply::bulk(spec.name), map(pairs))
}

/// The keys of the call in the arguments. `show` gets the call, the place of a key among its keys, and the key.
fn get_keys(arguments: &[Bytes], show: fn(&Call, usize, Reply) -> Reply) -> Result<Reply, Failure> {
    const INVALID_COMMAND: ErrorReply = ErrorReply::fixed("ERR Invalid command specified");
    const NO_KEYS: ErrorReply = ErrorReply::fixed("ERR The command has no key arguments");
    const INVALID_ARITY: ErrorReply = ErrorReply::fixed("ERR Invalid number of arguments specified for command");
    const INVALID_ARGUMENTS: ErrorReply = ErrorReply::fixed("ERR Invalid arguments specified for command");
    let inner = arguments[2..].to_vec();
    let spec = lookup(&inner[0]).ok_or(INVALID_COMMAND)?;
    let call = parse(inner).map_err(|_| if spec.keys == Keys::NONE && spec.subcommands.is_empty() { NO_KEYS } else { INVALID_ARITY })?;
    if call.spec.flags.contains(&"no_mandatory_keys") && call.key_positions().next().is_none() {
        return Ok(Reply::Array(Vec::new()));
    }
    // Where there is no such number of keys the command would be refused.
    if matches!(call.spec.keys.further, Further::Counted(_) | Further::CountedPairs(_) | Further::Streams)
        && call.spec.keys.further.positions(&call.arguments).is_empty()
    {
        return Err(INVALID_ARGUMENTS.into());
    }
    let keys_of = |call: Call| {
        Vec::from_iter(call.key_positions().enumerate().map(|(place, at)| show(&call, place, Reply::Bulk(call.arguments[at].clone()))))
    };
    let keys: Vec<_> = call.wrapper_calls().chain([call.clone()]).flat_map(keys_of).collect();
    if keys.is_empty() { Err(NO_KEYS.into()) } else { Ok(Reply::Array(keys)) }
}

fn list(arguments: &[Bytes], _: &mut Session, node: &dyn Node) -> Result<Reply, Failure> {
    let names = |is_wanted: &dyn Fn(&Spec) -> bool| {
        let all = TABLE.iter().flat_map(|spec| std::iter::once(spec).chain(spec.subcommands));
        let wanted = all.filter(|spec| is_wanted(spec));
        Ok(Reply::Set(wanted.map(|spec| Reply::bulk(spec.name)).collect()))
    };
    let [filter, kind, value] = &arguments[2..] else {
        return if arguments.len() == 2 { names(&|_| true) } else { Err(ErrorReply::SYNTAX.into()) };
    };
    match (filter.to_ascii_uppercase().as_slice(), kind.to_ascii_uppercase().as_slice()) {
        (b"FILTERBY", b"PATTERN") => names(&|spec| glob::matches(value, spec.name.as_bytes())),
        (b"FILTERBY", b"ACLCAT") => {
            names(&|spec| categories::of(spec, node.feature_level()).any(|category| category.as_bytes().eq_ignore_ascii_case(value)))
        }
        (b"FILTERBY", b"MODULE") => names(&|_| false),
        _ => Err(ErrorReply::SYNTAX.into()),
    }
}
