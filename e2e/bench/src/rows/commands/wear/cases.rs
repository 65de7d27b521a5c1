//! The kinds of wear, as templates of commands.
//!
//! `; ` separates the commands of a template. Elements are numbered from 1, and these placeholders stand for numbers:
//!
//! | placeholder | number |
//! | --- | --- |
//! | `%i` | the new element |
//! | `%b`, `%d` | its last bit, and its last digit |
//! | `%o` | the oldest element |
//! | `%e` | a random element from the oldest to the newest |
//! | `%a` | a random element of the first fill |
//! | `%r` | a random score |
//! | `%n`, `%m`, `%l` | the size, half of it, and the last index |

/// Commands for many elements: `head` followed by `each` for a batch of them, or without a head, `each` as a command for every one.
#[derive(Clone, Copy)]
pub(super) struct Fill {
    pub(super) head: &'static str,
    pub(super) each: &'static str,
}

pub(super) const fn fill(head: &'static str, each: &'static str) -> Fill {
    Fill { head, each }
}

/// What happens between the fresh and the worn measurement.
#[derive(Clone, Copy)]
pub(super) enum Wear {
    /// This step is repeated. It is timed, too.
    Churn(&'static str),
    /// These commands run once.
    Once(&'static str),
    /// Many more elements are added, and then removed.
    Surge(Fill, Fill),
    /// Many more keys are added, and expire.
    Expiry(Fill),
}

pub(super) struct Case {
    pub(super) name: &'static str,
    /// Runs before the fill.
    pub(super) first: &'static str,
    pub(super) fill: Fill,
    pub(super) wear: Wear,
    /// Timed commands with short replies. They leave the size as it is.
    pub(super) short: &'static [&'static str],
    /// Timed commands that return the whole collection, and so are not pipelined.
    pub(super) long: &'static [&'static str],
}

impl Case {
    /// The templates that are timed, and whether each is the step of churn.
    pub(super) fn timed(&self) -> Vec<(&'static str, bool)> {
        let mut timed: Vec<(&'static str, bool)> = self.short.iter().chain(self.long).map(|template| (*template, false)).collect();
        if let Wear::Churn(step) = self.wear {
            timed.push((step, true));
        }
        timed
    }
}

const fn case(name: &'static str, fill: Fill, wear: Wear, short: &'static [&'static str]) -> Case {
    Case { name, first: "", fill, wear, short, long: &[] }
}

const NOTHING: Fill = fill("", "");
const RANDOM_SCORES: Fill = fill("ZADD k", "%r m%i");
const ONE_SCORE: Fill = fill("ZADD k", "1 m%i");
pub(super) const RISING_SCORES: Fill = fill("ZADD k", "%i m%i");
pub(super) const HASH: Fill = fill("HSET k", "m%i value");
const SET: Fill = fill("SADD k", "m%i");
pub(super) const LIST: Fill = fill("RPUSH k", "m%i");
pub(super) const STREAM: Fill = fill("", "XADD k %i-1 field value");
pub(super) const KEYS: Fill = fill("", "SET k%i value");
const LONG_STRING: Fill = fill("", "APPEND k 0123456789");
const EXPIRING_KEYS: Fill = fill("", "SET x%i value PX 1000");

const ZSET_READS: &[&str] = &[
    "ZRANGE k 0 9",
    "ZRANGE k 0 9 REV",
    "ZRANGE k %m %m",
    "ZRANGE k -inf +inf BYSCORE LIMIT 0 10",
    "ZRANK k m%e",
    "ZCOUNT k %o 500000000",
    "ZSCAN k 0 COUNT 10",
    "ZRANDMEMBER k",
];
const HASH_READS: &[&str] = &["HGET k m%e", "HSCAN k 0 COUNT 10", "HRANDFIELD k"];
const SET_READS: &[&str] = &["SISMEMBER k m%e", "SSCAN k 0 COUNT 10", "SRANDMEMBER k", "SRANDMEMBER k 10"];
const LIST_READS: &[&str] = &["LRANGE k 0 9", "LRANGE k -10 -1", "LRANGE k %m %m", "LINDEX k %m", "LSET k %m value"];
const STREAM_READS: &[&str] = &["XRANGE k - + COUNT 10", "XREVRANGE k + - COUNT 10", "XREAD COUNT 10 STREAMS k 0", "XINFO STREAM k"];
const PENDING_READS: &[&str] =
    &["XPENDING k g", "XPENDING k g - + 10", "XAUTOCLAIM k g other 3600000 0 COUNT 10", "XREADGROUP GROUP g worker COUNT 10 STREAMS k 0"];
const KEY_READS: &[&str] = &["GET k%e", "SCAN 0 COUNT 10", "RANDOMKEY", "DBSIZE"];
const EMPTY_READS: &[&str] = &["SCAN 0 COUNT 10", "RANDOMKEY", "KEYS *"];

pub(super) const CASES: &[Case] = &[
    case("zset_leaderboard", RANDOM_SCORES, Wear::Churn("ZADD k %r m%i; ZREMRANGEBYRANK k 0 0"), ZSET_READS),
    case("zset_leaderboard_of_lowest", RANDOM_SCORES, Wear::Churn("ZADD k %r m%i; ZREMRANGEBYRANK k %n -1"), ZSET_READS),
    case("zset_one_score_popmin", ONE_SCORE, Wear::Churn("ZADD k 1 n%i; ZPOPMIN k"), &["ZRANGE k 0 9"]),
    case("zset_one_score_popmax", ONE_SCORE, Wear::Churn("ZADD k 1 a%i; ZPOPMAX k"), &["ZRANGE k 0 9 REV"]),
    case("zset_priority_queue", RANDOM_SCORES, Wear::Churn("ZADD k %r m%i; ZPOPMIN k"), &["ZRANGE k 0 0"]),
    case("zset_delay_queue", RISING_SCORES, Wear::Churn("ZADD k %i m%i; ZRANGE k -inf %o BYSCORE LIMIT 0 1; ZREM k m%o"), ZSET_READS),
    case("zset_sliding_window", RISING_SCORES, Wear::Churn("ZADD k %i m%i; ZREMRANGEBYSCORE k -inf %o"), &["ZCOUNT k -inf +inf"]),
    Case { long: &["ZRANGE k 0 -1"], ..case("zset_increments", RANDOM_SCORES, Wear::Churn("ZINCRBY k %r m%a"), ZSET_READS) },
    Case {
        long: &["ZRANGE k 0 -1"],
        ..case("zset_shrunk", RANDOM_SCORES, Wear::Surge(fill("ZADD k", "%r x%i"), fill("ZREM k", "x%i")), ZSET_READS)
    },
    Case { long: &["HGETALL k"], ..case("hash_churn", HASH, Wear::Churn("HSET k m%i value; HDEL k m%o"), HASH_READS) },
    Case { long: &["HGETALL k"], ..case("hash_overwritten", HASH, Wear::Churn("HSET k m%a %r; HSET k m1 %r"), HASH_READS) },
    Case { long: &["HGETALL k"], ..case("hash_shrunk", HASH, Wear::Surge(fill("HSET k", "x%i value"), fill("HDEL k", "x%i")), HASH_READS) },
    Case { long: &["SMEMBERS k"], ..case("set_churn", SET, Wear::Churn("SADD k m%i; SREM k m%o"), SET_READS) },
    Case { long: &["SMEMBERS k"], ..case("set_pops", SET, Wear::Churn("SADD k m%i; SPOP k"), SET_READS) },
    Case { long: &["SMEMBERS k"], ..case("set_shrunk", SET, Wear::Surge(fill("SADD k", "x%i"), fill("SREM k", "x%i")), SET_READS) },
    case("list_queue", LIST, Wear::Churn("RPUSH k m%i; LPOP k"), LIST_READS),
    case("list_capped", LIST, Wear::Churn("LPUSH k m%i; LTRIM k 0 %l"), LIST_READS),
    case("list_acknowledged", LIST, Wear::Churn("LPUSH k m%i; LREM k 1 m%i"), LIST_READS),
    case("list_lrem_near_head", LIST, Wear::Once("LREM k 1 m5"), LIST_READS),
    case("list_linsert_near_head", LIST, Wear::Once("LINSERT k BEFORE m5 new"), LIST_READS),
    case("list_linsert_in_middle", LIST, Wear::Once("LINSERT k BEFORE m%m new"), LIST_READS),
    case("stream_capped", STREAM, Wear::Churn("XADD k MAXLEN %n %i-1 field value"), STREAM_READS),
    case("stream_xdel", STREAM, Wear::Churn("XADD k %i-1 field value; XDEL k %o-1"), STREAM_READS),
    Case {
        first: "XADD k 0-1 field value; XGROUP CREATE k g 0; XREADGROUP GROUP g stuck COUNT 1 STREAMS k >",
        ..case(
            "stream_stuck_entry",
            STREAM,
            Wear::Churn("XADD k %i-1 field value; XREADGROUP GROUP g worker COUNT 1 STREAMS k >; XACK k g %o-1"),
            PENDING_READS,
        )
    },
    case("string_overwritten", KEYS, Wear::Churn("SET k%a %r; SET k1 %r"), &["GET k1", "GET k%a", "SCAN 0 COUNT 10", "RANDOMKEY"]),
    case("string_append", LONG_STRING, Wear::Churn("APPEND k 0123456789"), &["GETRANGE k %m %m", "STRLEN k"]),
    case("string_patched", LONG_STRING, Wear::Churn("SETRANGE k %a patch; SETBIT k %a 1"), &["GETBIT k %a", "BITCOUNT k 0 999"]),
    case("keys_churn", KEYS, Wear::Churn("SET k%i value; DEL k%o"), KEY_READS),
    case("keys_deleted", KEYS, Wear::Surge(fill("", "SET x%i value"), fill("", "DEL x%i")), KEY_READS),
    case("keys_expired", KEYS, Wear::Expiry(EXPIRING_KEYS), KEY_READS),
    case("keys_all_deleted", NOTHING, Wear::Surge(fill("", "SET x%i value"), fill("", "DEL x%i")), EMPTY_READS),
    case("keys_all_expired", NOTHING, Wear::Expiry(EXPIRING_KEYS), EMPTY_READS),
    // Nothing is removed here: a page should not cost more because its hash tag has more keys.
    case(
        "keys_one_tag",
        fill("MSET", "{t}k%i value"),
        Wear::Surge(fill("MSET", "{t}x%i value"), NOTHING),
        &["SCAN 0 COUNT 10", "RANDOMKEY"],
    ),
];
