//! KEYRANGE, page by page, lists what a sorted set of the keys would.

use bytes::Bytes;
use proptest::{
    collection::{btree_map, vec},
    option,
    prelude::*,
    sample::select,
};
use strata_base::Hlc;
use strata_kv::{Overlay, Reply, View, command, testing::MapStore};

fn key(length: usize) -> impl Strategy<Value = Vec<u8>> {
    (select(vec!["{t}", "{t}", "{t}", "a{t}", "{u}"]), vec(select(vec![0, b'/', b'a', 0xff]), 0..length))
        .prop_map(|(tag, rest)| [tag.as_bytes(), &rest].concat())
}

fn ask(tablet: &mut MapStore, now_ms: u64, words: &[&[u8]]) -> Reply {
    let mut overlay = Overlay::default();
    let mut view = View::new(tablet, &mut overlay, Hlc::from_millis(now_ms));
    let reply = command::parse(words.iter().map(|word| Bytes::copy_from_slice(word)).collect()).expect("well formed").evaluate(&mut view);
    view.finish().effects.iter().for_each(|effect| tablet.apply(effect));
    reply
}

proptest! {
    #[test]
    fn pages_add_up_to_the_sorted_keys(
        keys in btree_map(key(5), prop::bool::weighted(0.8), 0..80),
        (prefix, mut from, to) in (key(2), option::of(key(3)), option::of(key(3))),
        (delimiter, is_reversed, count) in (select(vec![&b""[..], b"/", b"a/", b"\xff"]), any::<bool>(), 1..5_usize),
    ) {
        let mut tablet = MapStore::default();
        for (key, is_live) in &keys {
            ask(&mut tablet, 1, &[b"SET", key, b"", b"PX", if *is_live { b"9999" } else { b"1" }]);
        }
        let is_before = |one: &Vec<u8>, other: &Vec<u8>| if is_reversed { one > other } else { one < other };
        let is_within = |key| from.iter().all(|from| !is_before(key, from)) && to.iter().all(|to| is_before(key, to));
        let mut expected = [Vec::new(), Vec::new()];
        for (key, _) in keys.iter().filter(|(key, is_live)| **is_live && key.starts_with(&prefix) && is_within(key)) {
            let end = (prefix.len()..=key.len()).find(|end| !delimiter.is_empty() && key[prefix.len()..*end].ends_with(delimiter));
            let list = &mut expected[usize::from(end.is_some())];
            list.insert(if is_reversed { 0 } else { list.len() }, Reply::bulk(key[..end.unwrap_or(key.len())].to_vec()));
            list.dedup();
        }

        let (mut found, count_text) = ([Vec::new(), Vec::new()], count.to_string());
        for _ in 0..=keys.len() {
            let mut words = vec![&b"KEYRANGE"[..], &prefix, b"DELIMITER", delimiter, b"COUNT", count_text.as_bytes()];
            words.extend(from.iter().flat_map(|from| [&b"FROM"[..], from]).chain(to.iter().flat_map(|to| [&b"TO"[..], to])));
            words.extend(is_reversed.then_some(&b"REV"[..]));
            let Reply::Array(page) = ask(&mut tablet, 100, &words) else { panic!("a page is an array") };
            let [next, Reply::Array(keys), Reply::Array(prefixes)] = &page[..] else { panic!("{page:?}") };
            prop_assert!(keys.len() + prefixes.len() <= count);
            found[0].extend(keys.clone());
            found[1].extend(prefixes.clone());
            let Reply::Bulk(next) = next else { break };
            from = Some(next.to_vec());
        }
        prop_assert_eq!(found, expected);
    }
}
