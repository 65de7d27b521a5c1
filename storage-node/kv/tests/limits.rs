//! Commands at the limit of what one may write, with the limits of the product.

use bytes::Bytes;
use strata_base::{FeatureLevel, Hlc};
use strata_kv::{Effect, ErrorReply, Facts, Family, Overlay, Reply, View, command, limits, testing::MapStore, upkeep::expiry};

/// A shard whose commands are applied at once.
#[derive(Default)]
struct Shard {
    tablet: MapStore,
    hlc: Hlc,
    /// The size of the last command's effects, in bytes.
    written: usize,
}

impl Shard {
    fn evaluate<T>(&mut self, run: impl FnOnce(&mut View<'_>) -> T) -> T {
        self.hlc = self.hlc.next(1_700_000_000_000);
        let mut overlay = Overlay::default();
        overlay.begin_round();
        let facts = Facts { level: FeatureLevel::NEWEST, counts: self.tablet.counts, ..Facts::default() };
        let mut view = View::with_facts(&self.tablet, &mut overlay, self.hlc, facts);
        let result = run(&mut view);
        let strata_kv::Evaluation { effects, hlc, .. } = view.finish();
        self.hlc = hlc;
        self.written = effects.iter().map(Effect::size).sum();
        effects.iter().for_each(|effect| self.tablet.apply(effect));
        result
    }

    fn ask(&mut self, words: impl IntoIterator<Item = impl AsRef<[u8]>>) -> Reply {
        let words = words.into_iter().map(|word| Bytes::copy_from_slice(word.as_ref())).collect();
        let call = command::parse(words).expect("a well-formed call");
        self.evaluate(|view| call.evaluate(view))
    }
}

/// A key of the greatest length, which differs from others by its end.
fn long_key(number: usize) -> Vec<u8> {
    [vec![b'k'; limits::KEY_BYTES_MAX - 4], format!("{number:04}").into_bytes()].concat()
}

#[test]
fn what_is_refused_for_its_size_leaves_nothing() {
    let mut shard = Shard::default();
    let values = (0..13).flat_map(|number| [format!("{{tag}}{number}").into_bytes(), vec![b'v'; 1 << 20]]);
    let request: Vec<Vec<u8>> = [b"MSET".to_vec()].into_iter().chain(values).collect();
    assert_eq!(shard.ask(&request), Reply::Error(ErrorReply::TOO_MUCH_AT_ONCE));
    assert_eq!((shard.written, &shard.tablet), (0, &MapStore::default()));
    assert_eq!(shard.ask(&request[..21]), Reply::OK, "in parts it is done");
}

/// A hash of 16 MB, under a name.
fn large_hash(shard: &mut Shard, key: &[u8]) {
    for part in 0..4 {
        let pairs = (0..4).flat_map(|field| [format!("f{part}.{field}").into_bytes(), vec![b'v'; 1 << 20]]);
        let request: Vec<Vec<u8>> = [b"HSET".to_vec(), key.to_vec()].into_iter().chain(pairs).collect();
        assert_eq!(shard.ask(request), Reply::Integer(4));
    }
}

#[test]
fn a_value_of_any_size_gets_another_name_or_goes_by_one_record() {
    let mut shard = Shard::default();
    large_hash(&mut shard, b"{tag}hash");
    assert_eq!(shard.ask(["SET", "{tag}string", &"v".repeat(limits::STRING_BYTES_MAX)]), Reply::OK);
    let whole = shard.tablet.clone();
    assert_eq!(shard.ask(["COPY", "{tag}hash", "{tag}copy"]), Reply::Error(ErrorReply::TOO_MUCH_AT_ONCE));
    assert_eq!((shard.written, &shard.tablet), (0, &whole), "it leaves everything as it was");
    for name in ["hash", "string"] {
        let (old, new) = (format!("{{tag}}{name}"), format!("{{tag}}new-{name}"));
        assert_eq!(shard.ask(["RENAME", &old, &new]), Reply::OK);
        assert!(shard.written < 200, "{name}: {} bytes", shard.written);
        assert_eq!(shard.ask(["DEL", &new]), Reply::Integer(1));
        assert!(shard.written < 200, "{name}: {} bytes", shard.written);
    }
    assert!(shard.tablet.len(Family::Data) > 100, "nothing names it, and it is still there");
    while shard.tablet.len(Family::Due) > 0 {
        shard.hlc = Hlc::from_millis(shard.hlc.millis() + 10);
        let step = shard.evaluate(|view| expiry::remove_due(view, expiry::Work::of(50))).expect("a map is always readable");
        assert!((1..=50).contains(&step.reclaimed), "{step:?}");
    }
    assert_eq!(shard.tablet, MapStore::default());
}

#[test]
fn very_many_elements_are_reclaimed_by_a_range() {
    let mut shard = Shard::default();
    for part in 0..=limits::RECLAIMED_BY_KEY_MAX / 1_000 {
        let pairs = (0..1_000).flat_map(|field| [format!("{part}.{field}").into_bytes(), b"v".to_vec()]);
        let request: Vec<Vec<u8>> = [b"HSET".to_vec(), b"hash".to_vec()].into_iter().chain(pairs).collect();
        shard.ask(request);
    }
    shard.ask(["DEL", "hash"]);
    shard.hlc = Hlc::from_millis(shard.hlc.millis() + 10);
    let step = shard.evaluate(|view| expiry::remove_due(view, expiry::Work::of(1_000))).expect("a map is always readable");
    assert_eq!((step.reclaimed, step.next_due_ms), (limits::RANGE_COST, None));
    assert_eq!(shard.tablet, MapStore::default());
}

#[test]
fn keys_that_are_removed_together_count_together() {
    let mut shard = Shard::default();
    let keys: Vec<Vec<u8>> = (0..200).map(long_key).collect();
    for key in &keys {
        assert_eq!(shard.ask([&b"SET"[..], key, b"v", b"PX", b"1"]), Reply::OK);
    }
    let del = |keys: &[Vec<u8>]| [b"DEL".to_vec()].into_iter().chain(keys.iter().cloned()).collect::<Vec<_>>();
    assert_eq!(shard.ask(del(&keys)), Reply::Error(ErrorReply::TOO_MUCH_AT_ONCE));
    assert_eq!(shard.ask(del(&keys[..50])), Reply::Integer(50));
    // Expiry is nobody's command, and must go on: it takes as many steps as it needs.
    shard.hlc = Hlc::from_millis(1_700_000_001_000);
    let mut removed = 0;
    while removed < 150 {
        let step = shard.evaluate(|view| expiry::remove_due(view, expiry::Work::of(1_000))).expect("a map is always readable");
        assert!(step.removed > 0 && shard.written <= limits::EFFECT_BYTES_MAX, "{step:?} with {} bytes", shard.written);
        assert_eq!(step.next_due_ms.is_some(), removed + step.removed < 150, "whoever asks knows whether more is due");
        removed += step.removed;
    }
    assert_eq!(shard.tablet, MapStore::default());
}

#[test]
fn the_longest_value_fits_under_the_longest_key() {
    let mut shard = Shard::default();
    let value = vec![b'v'; limits::STRING_BYTES_MAX];
    for _ in 0..2 {
        assert_eq!(shard.ask([&b"SET"[..], &long_key(0), &value, b"PX", b"1000"]), Reply::OK);
    }
}

#[test]
fn a_script_ends_at_its_limits_and_leaves_nothing() {
    let mut shard = Shard::default();
    for (code, error) in [
        ("redis.call('SET', KEYS[1], 1) while true do end", "instructions"),
        ("redis.call('SET', KEYS[1], 1) local s = 'x' while true do s = s .. s end", "memory"),
        ("for i = 1, 2 do redis.call('SET', KEYS[1] .. i, ('x'):rep(8e6)) end", "12 MiB"),
        ("for i = 1, 2 do redis.pcall('SET', KEYS[1] .. i, ('x'):rep(8e6)) end", "12 MiB"),
    ] {
        let reply = shard.ask(["EVAL", code, "1", "{key}"]);
        assert!(matches!(&reply, Reply::Error(reply) if reply.text().contains(error)), "{code}: {reply:?}");
        assert_eq!(shard.tablet, MapStore::default());
    }
}

#[test]
fn a_stream_after_the_limit_of_deliveries_still_shows_that_it_has_pending_entries() {
    let mut shard = Shard::default();
    for (key, entries) in [("{t}long", 49_152), ("{t}short", 3)] {
        shard.ask(["XGROUP", "CREATE", key, "g", "0", "MKSTREAM"]);
        (0..entries).for_each(|_| drop(shard.ask(["XADD", key, "*", "f", "v"])));
    }
    shard.ask("XREADGROUP GROUP g c STREAMS {t}short >".split(' '));
    let Reply::Named(streams) = shard.ask("XREADGROUP GROUP g c STREAMS {t}long {t}short > 0".split(' ')) else { panic!("no streams") };
    let counts: Vec<_> = streams.iter().map(|(_, entries)| if let Reply::Array(entries) = entries { entries.len() } else { 0 }).collect();
    assert_eq!(counts, [49_152, 1]);
}

#[test]
fn the_limit_of_a_reply_covers_all_of_its_streams() {
    let mut shard = Shard::default();
    shard.ask(["XADD", "s", "1", "f", &"v".repeat(1 << 20)]);
    shard.ask("XGROUP CREATE s g 0".split(' '));
    shard.ask("XREADGROUP GROUP g c STREAMS s >".split(' '));
    for head in ["XREAD", "XREADGROUP GROUP g c"] {
        let request = |times| format!("{head} STREAMS{}{}", " s".repeat(times), " 0".repeat(times));
        let before = shard.tablet.clone();
        assert!(shard.ask(request(257).split(' ')) == Reply::Error(ErrorReply::REPLY_TOO_LARGE), "{head}");
        assert!(shard.tablet == before, "{head} delivers nothing");
        assert!(matches!(shard.ask(request(255).split(' ')), Reply::Named(streams) if streams.len() == 255), "{head}");
    }
}
