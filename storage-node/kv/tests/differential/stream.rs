//! Random requests over few keys, hot on the edges.

use bytes::Bytes;
use strata_kv::Layout;

mod dumps;
mod lists;
mod sets;
mod sorted_sets;
mod streams;
mod tools;

/// A stream of random numbers: SplitMix64 (Steele et al., 2014).
pub struct Random(pub u64);

impl Random {
    pub fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let word = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let word = (word ^ (word >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        word ^ (word >> 31)
    }

    pub fn below(&mut self, end: usize) -> usize {
        ((u128::from(self.next()) * end as u128) >> 64) as usize
    }

    /// Often one with which nearly all values are large.
    pub fn layout(&mut self) -> Layout {
        let few = |random: &mut Random, end| if random.below(3) == 0 { 0 } else { random.below(end) };
        match self.below(4) {
            0 => Layout::default(),
            _ => Layout {
                string_bytes_max: few(self, 12),
                elements_bytes_max: few(self, 80),
                chunk_bits: 1 + self.below(6) as u8,
                edited_chunk_bits: 1 + self.below(4) as u8,
                run_members_max: few(self, 9) as u32,
                parent_members_max: few(self, 40) as u32,
                ..Layout::default()
            },
        }
    }

    fn pick<T: Copy>(&mut self, from: &[T]) -> T {
        from[self.below(from.len())]
    }
}

/// What requests look like. A word of one capital letter is drawn anew each time: Key, key of one slot (S), Field, Value, Integer, Number, Offset, Count, Glob, cLasses of events,
/// a Time to live in seconds, or in (U) milliseconds, that no other has; a moment in the Future in seconds ("A") or milliseconds ("B"), or
/// in the Past in seconds ("P") or milliseconds ("Q"). `X` is a word that belongs nowhere.
const TEMPLATES: &[&str] = &[
    "SET K V",
    "SET K V",
    "SET K V NX",
    "SET K V XX",
    "SET K V GET",
    "SET K V NX GET",
    "SET K V XX GET",
    "SET K V KEEPTTL",
    "SET K V EX T",
    "SET K V PX U",
    "SET K V EXAT A",
    "SET K V PXAT B",
    "SET K V EXAT P",
    "SET K V PXAT Q",
    "SET K V EX J",
    "SET K V PX J",
    "SET K V EX T NX",
    "SET K V XX PX U GET",
    "SET K V NX XX",
    "SET K V EX T PX U",
    "SET K V EX T EX T",
    "SET K V EX 0 X",
    "SET K V KEEPTTL EX T",
    "SET K V EX",
    "SET K V X",
    "SET K V GET GET",
    "SET K V PERSIST",
    "SET K V KEEPTTL KEEPTTL GET",
    "set K V nx ex T",
    "GET K",
    "GET K",
    "GET K",
    "GETSET K V",
    "GETDEL K",
    "GETEX K",
    "GETEX K EX T",
    "GETEX K PX U",
    "GETEX K EXAT A",
    "GETEX K PXAT B",
    "GETEX K EXAT P",
    "GETEX K PXAT Q",
    "GETEX K PERSIST",
    "GETEX K PERSIST PERSIST",
    "GETEX K EX J",
    "GETEX K EX T PERSIST",
    "GETEX K PERSIST EX T",
    "GETEX K NX",
    "GETEX K X",
    "GETEX K EX",
    "SETNX K V",
    "SETEX K T V",
    "PSETEX K U V",
    "SETEX K J V",
    "PSETEX K J V",
    "APPEND K V",
    "APPEND K V",
    "STRLEN K",
    "GETRANGE K I I",
    "GETRANGE K O O",
    "GETRANGE K O O",
    "SUBSTR K O O",
    "SETRANGE K O V",
    "SETRANGE K I V",
    "INCR K",
    "INCR K",
    "DECR K",
    "INCRBY K I",
    "DECRBY K I",
    "INCRBYFLOAT K N",
    "INCRBYFLOAT K N",
    "MGET K K K",
    "MGET K F",
    "MSET K V K V",
    "MSET K V K",
    "MSETNX K V K V",
    "MSETNX K V new:F V",
    "LCS K K",
    "LCS K K LEN",
    "LCS K K IDX",
    "LCS K K IDX MINMATCHLEN O WITHMATCHLEN",
    "LCS K K LEN IDX",
    "LCS K K MINMATCHLEN I IDX",
    "LCS K K X",
    "DEL K",
    "DEL K K",
    "UNLINK K",
    "EXISTS K K F",
    "TYPE K",
    "TOUCH K K",
    "EXPIRE K T",
    "EXPIRE K T NX",
    "EXPIRE K T XX",
    "EXPIRE K T GT",
    "EXPIRE K T LT",
    "EXPIRE K T XX GT",
    "EXPIRE K T NX GT",
    "EXPIRE K T GT LT",
    "EXPIRE K T X",
    "EXPIRE K J",
    "EXPIRE K 0",
    "EXPIRE K -1",
    "PEXPIRE K U",
    "PEXPIRE K U LT",
    "PEXPIRE K J",
    "EXPIREAT K A",
    "EXPIREAT K A GT",
    "EXPIREAT K A LT",
    "EXPIREAT K P",
    "EXPIREAT K I LT",
    "PEXPIREAT K B",
    "PEXPIREAT K B GT",
    "PEXPIREAT K Q",
    "PEXPIREAT K I NX",
    "TTL K",
    "PTTL K",
    "EXPIRETIME K",
    "PEXPIRETIME K",
    "PERSIST K",
    "RENAME S S",
    "RENAME S S",
    "RENAMENX S S",
    "COPY K K",
    "COPY K K REPLACE",
    "COPY K K DB 0",
    "COPY K K DB 99",
    "COPY K K DB X",
    "COPY K K X",
    "KEYS *",
    "KEYS G",
    "DBSIZE",
    "SCAN 0 COUNT 1000",
    "SCAN 0 COUNT 1000 MATCH G",
    "SCAN 0 TYPE hash COUNT 1000",
    "SCAN 0 TYPE STRING COUNT 1000",
    "SCAN 0 TYPE none COUNT 1000",
    "SCAN X",
    "SCAN 0 COUNT 0",
    "SCAN 0 COUNT X",
    "SCAN 0 X",
    "SCAN 0 MATCH",
    "OBJECT FREQ K",
    "OBJECT ENCODING absent",
    "OBJECT IDLETIME absent",
    "OBJECT REFCOUNT absent",
    "OBJECT X K",
    "OBJECT FREQ",
    "HSET K F V",
    "HSET K F V F V",
    "HSET K F V F",
    "HSET h1 F V",
    "HSET h2 F V F V",
    "HSETNX K F V",
    "HSETNX h1 F V",
    "HGET K F",
    "HGET h1 F",
    "HMSET K F V",
    "HMSET K F V F",
    "HMGET K F F F",
    "HMGET h1 F F",
    "HGETALL K",
    "HGETALL h2",
    "HKEYS K",
    "HKEYS h2",
    "HVALS K",
    "HVALS h1",
    "HLEN K",
    "HLEN h2",
    "HEXISTS K F",
    "HEXISTS h1 F",
    "HDEL K F",
    "HDEL h1 F F",
    "HINCRBY K F I",
    "HINCRBY h1 F I",
    "HINCRBYFLOAT K F N",
    "HINCRBYFLOAT h1 F N",
    "HSTRLEN K F",
    "HSTRLEN h2 F",
    "HRANDFIELD K 100",
    "HRANDFIELD h1 100 WITHVALUES",
    "HRANDFIELD K 0",
    "HRANDFIELD absent",
    "HRANDFIELD absent I",
    "HRANDFIELD absent I WITHVALUES",
    "HRANDFIELD absent 1 X",
    "HRANDFIELD K X",
    "HRANDFIELD K 100 WITHVALUES X",
    "HSCAN K 0",
    "HSCAN h1 0 MATCH G",
    "HSCAN h1 0 COUNT 1",
    "HSCAN h2 X",
    "HSCAN h2 0 COUNT 0",
    "HSCAN h2 0 TYPE hash",
    "HSCAN h2 0 COUNT",
    "PING",
    "PING V",
    "ECHO V",
    "SELECT 0",
    "SELECT 0",
    "SELECT 1",
    "MOVE K 1",
    "MOVE K 0",
    "MOVE K I",
    "COPY K K DB 1",
    "COPY K K DB 0 REPLACE",
    "COPY K K DB I",
    "SELECT 99",
    "SELECT I",
    "COMMAND GETKEYS SET K V EX T",
    "COMMAND GETKEYS MSET K V K V",
    "COMMAND COUNT X",
    "CLUSTER X",
    "CLUSTER INFO",
    "READONLY",
    "WAIT X 0",
    "WAIT 0 X",
    "WAIT 0 -1",
    "CLIENT X",
    "CLIENT ID X",
    "CLIENT SETNAME V",
    "CLIENT GETNAME",
    "CLIENT NO-EVICT X",
    "CLIENT KILL ID X",
    "CLIENT KILL TYPE X",
    "CONFIG X",
    "CONFIG GET",
    "CONFIG GET X",
    "INFO X",
    "FLUSHALL X",
    "FLUSHDB SYNC X",
    "X",
    "X K V",
    "TIME X",
    "AUTH a b c",
    "AUTH x",
    "AUTH other x",
    "HELLO 9",
    "HELLO X",
    "HELLO 9 X",
];

/// Without their last word they would reply with something random, or (PFCOUNT) write the count into the judge's string.
const KEPT_WHOLE: &[&str] = &["HRANDFIELD", "SRANDMEMBER", "SPOP", "ZRANDMEMBER", "PFCOUNT"];

/// Seldom, since it makes an end of what was built up.
const RARE: &[&str] = &["FLUSHALL", "FLUSHDB ASYNC", "flushall sync"];

const KEYS: &[&[u8]] = &[b"k1", b"k2", b"k3", b"k4", b"h1", b"h2", b"", b"k\x00\xff\r\n", b"{h1}", b"{h1}2"];
const KEYS_OF_ONE_SLOT: &[&[u8]] = &[b"h1", b"{h1}", b"{h1}2"];
const FIELDS: &[&[u8]] = &[b"f1", b"f2", b"f3", b"n", b"", b"f\x00\xff"];
const INTEGERS: &[&str] = &[
    "0",
    "1",
    "-1",
    "2",
    "7",
    "-7",
    "100",
    "-100",
    "9223372036854775807",
    "-9223372036854775808",
    "9223372036854775808",
    "-9223372036854775809",
    "9223372036854775",
    "9223372036854776",
    "1.5",
    "",
    " 1",
    "1 ",
    "+1",
    "-0",
    "007",
    "abc",
    "\u{1f}",
    "99999999999999999999999",
];
/// Spans of seconds or milliseconds that are no span, or one without end.
const SPANS: &[&str] = &[
    "0",
    "-1",
    "-7",
    "-9223372036854775808",
    "-9223372036854775",
    "9223372036854775807",
    "9223372036854775808",
    "9223372036854775",
    "9223372036854776",
    "1.5",
    "",
    " 1",
    "+1",
    "abc",
];
const NUMBERS: &[&str] = &[
    "0",
    "1",
    "-1",
    "0.1",
    "0.2",
    "-0.3",
    "1e3",
    "1E-5",
    "3.14159265358979",
    "1e17",
    "-1e17",
    "123456789.987654321",
    "1e-17",
    "5e-18",
    "1e300",
    "-1e300",
    "1e4000",
    "1e4932",
    "1e5000",
    "1e-5000",
    "inf",
    "-inf",
    "Infinity",
    "nan",
    "",
    " 1",
    "1 ",
    "1.",
    ".5",
    ".",
    "+2",
    "1e",
    "0.30000000000000004",
    "18446744073709551615.5",
    "abc",
    "100.10",
    "1000.1",
    "99999.99999",
    "-0",
    "-0.0",
    "9007199254740993",
    "4503599627370497.5",
];
const VALUES: &[&[u8]] = &[
    b"",
    b"0",
    b"1",
    b"-1",
    b"41",
    b"hello",
    b"hello world",
    b"ohmytext",
    b"mynewtext",
    b"9223372036854775807",
    b"-9223372036854775808",
    b"9223372036854775808",
    b"1.5",
    b"1e3",
    b"0.1",
    b"nan",
    b"inf",
    b" 12",
    b"12 ",
    b"+5",
    b"007",
    b"abc",
    b"a\x00b\xff\r\n",
    b"the quick brown fox jumps over the lazy dog and runs away from the cat",
];
const GLOBS: &[&str] =
    &["*", "k*", "h?", "[kf]*", "k[1-2]", "k[^1]", "", "\\k1", "*1", "f[^a-z]", "[", "k[1", "*\u{0}*", "?", "h[12]", "**2"];
const OFFSETS: &[&str] = &["0", "1", "2", "5", "-1", "-2", "-5", "30", "-30", "100"];

const BIT_OFFSETS: &[&str] = &["0", "1", "7", "8", "9", "13", "63", "64", "100", "700", "-1", "x", "#1"];
/// Places of integers of a type, one after the other.
const BIT_INDEXES: &[&str] = &["#0", "#1", "#2", "#5", "#", "#-1", "#9223372036854775807"];
const BIT_TYPES: &[&str] =
    &["u1", "i1", "u2", "i5", "u8", "u8", "i8", "i8", "u16", "i33", "u63", "i64", "i64", "u64", "i65", "u0", "8", "u", ""];

/// A stream of requests, the same for the same seed.
pub struct Requests {
    random: Random,
    templates: Vec<&'static str>,
    /// Whether requests are about streams only, for a while: these need many before them.
    is_about_streams: bool,
    drawn: u64,
}

impl Requests {
    /// Those of a seed, and some that the judge does not know.
    pub fn new(seed: u64, more: &[&'static str]) -> Requests {
        Requests {
            random: Random(seed),
            templates: [
                TEMPLATES,
                dumps::TEMPLATES,
                lists::TEMPLATES,
                sets::TEMPLATES,
                sorted_sets::TEMPLATES,
                streams::TEMPLATES,
                tools::TEMPLATES,
                more,
            ]
            .concat(),
            is_about_streams: false,
            drawn: 0,
        }
    }

    /// The next request, and whether it may leave a key that Redis has not yet noticed to be expired.
    pub fn next(&mut self) -> (Vec<Bytes>, bool) {
        if self.drawn.is_multiple_of(500) {
            self.is_about_streams = self.random.below(3) == 0;
        }
        self.drawn += 1;
        let templates = if self.is_about_streams { streams::TEMPLATES } else { &self.templates };
        let template = if self.random.below(500) == 0 { self.random.pick(RARE) } else { self.random.pick(templates) };
        let words: Vec<&str> = template.split(' ').collect();
        let leaves_expired = words.iter().any(|word| ["P", "Q"].contains(word));
        let mut request: Vec<Bytes> = words.iter().map(|word| self.draw(word)).collect();
        // Now and then an argument too few or too many.
        match self.random.below(60) {
            0 if request.len() > 1 && !KEPT_WHOLE.contains(&words[0]) => drop(request.pop()),
            1 => request.push(Bytes::from_static(b"more")),
            _ => {}
        }
        (request, leaves_expired)
    }

    fn draw(&mut self, word: &str) -> Bytes {
        // Times to live lie a hundred seconds apart, so that no comparison of two hangs on the milliseconds between two clocks.
        let span_seconds = 100_000 + self.drawn * 100;
        let text = match word {
            "K" => return Bytes::from_static(self.random.pick(KEYS)),
            "S" => return Bytes::from_static(self.random.pick(KEYS_OF_ONE_SLOT)),
            "F" => return Bytes::from_static(self.random.pick(FIELDS)),
            "V" => return Bytes::from_static(self.random.pick(VALUES)),
            "I" => self.random.pick(INTEGERS).to_owned(),
            "J" => self.random.pick(SPANS).to_owned(),
            "N" => self.random.pick(NUMBERS).to_owned(),
            "O" => self.random.pick(OFFSETS).to_owned(),
            "G" => self.random.pick(GLOBS).to_owned(),
            "L" => self.random.pick(tools::EVENT_CLASSES).to_owned(),
            "T" => span_seconds.to_string(),
            "U" => (span_seconds * 1_000 + 7).to_string(),
            "A" => (4_102_444_800 + self.random.below(3)).to_string(),
            "B" => (4_102_444_800_000 + self.random.below(3) as u64).to_string(),
            "P" => "1000000".to_owned(),
            "Q" => "1000000000".to_owned(),
            "dump:value" => return Bytes::from_static(self.random.pick(dumps::VALUES)),
            "bit:offset" => self.random.pick(BIT_OFFSETS).to_owned(),
            "bit:index" => self.random.pick(BIT_INDEXES).to_owned(),
            "bit:type" => self.random.pick(BIT_TYPES).to_owned(),
            "X" => "nonsense".to_owned(),
            word if word.starts_with("x:") => streams::draw(word, &mut self.random, self.drawn),
            "new:F" => format!("new:{}", self.random.below(1_000)),
            word => sorted_sets::values(word).map_or(word, |values| self.random.pick(values)).to_owned(),
        };
        Bytes::from(text)
    }
}
