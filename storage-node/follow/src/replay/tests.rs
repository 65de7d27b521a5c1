use super::*;

/// The time of the target, in milliseconds.
const NOW_MS: u64 = 5_000;

fn key(name: &'static str) -> Key {
    Key { database: 0, name: name.into() }
}

/// Plays a batch whose commands end at the offsets 1, 2, …. The target fails those that contain `lost`. Checks what is sent, and which keys are copied again.
#[track_caller]
fn check(replay: &mut Replay, stream: &'static str, sent: Option<&str>, stale: &str) {
    let mut batch = Batch::default();
    for (line, offset) in stream.split("; ").zip(1..) {
        replay.take(Request::new(line).arguments, offset, &mut batch).expect("it can be followed");
    }
    let mut lines = Vec::new();
    for write in &batch.writes {
        let line = String::from_utf8(write.request.arguments.join(&b' ')).expect("it is text");
        replay.settle(write, &if line.contains("lost") { Reply::Error("UNKNOWN".into()) } else { Reply::Integer(1) }, NOW_MS);
        lines.push(line);
    }
    assert_eq!(lines.join("; "), sent.unwrap_or(stream));
    assert_eq!(replay.take_stale(0).iter().map(|key| key.to_string().replace('"', "")).collect::<Vec<_>>().join(", "), stale);
}

fn after_copy(name: &'static str, content: Content, offset: Option<u64>) -> Replay {
    let mut replay = Replay::default();
    replay.copied(key(name), content, offset);
    replay
}

#[test]
fn a_failed_write_spreads_to_what_was_computed_from_it() {
    check(&mut Replay::default(), "SUNIONSTORE x a; SADD a lost; SUNIONSTORE b a y; RENAME b c; INCR z", None, "a, b, c");
}

#[test]
fn a_copied_key_skips_exactly_the_commands_that_it_contains() {
    let ahead = || after_copy("a", Content::Absent, Some(2));
    check(&mut ahead(), "INCRBY a 1; INCRBY a 2; INCRBY a 3", Some("INCRBY a 3"), "");
    check(&mut ahead(), "MSET a 1 b 2; UNLINK c a", Some("SET b 2; DEL c"), "");
    check(&mut ahead(), "SUNIONSTORE b a", Some(""), "b");
    check(&mut ahead(), "RPOPLPUSH a b", Some(""), "a, b");
    check(&mut ahead(), "FLUSHALL", Some(""), "a");
}

#[test]
fn a_write_that_may_have_missed_an_expired_key_is_not_trusted() {
    for (stream, stale) in [
        ("SET a 1 PXAT 4000; INCR a; PEXPIREAT a 9000", "a"),
        ("SET a 1 PXAT 5900; PERSIST a", "a"),
        ("SET a 1 PXAT 9000; INCR a; PERSIST a", ""),
        ("SET a 1 PXAT 4000; SET a 2; INCR a", ""),
        ("PEXPIREAT a 4000; SUNIONSTORE b a", "b"),
        ("HPEXPIREAT a 4000 FIELDS 1 f; HINCRBY a f 1", "a"),
    ] {
        check(&mut Replay::default(), stream, None, stale);
    }
    let expiring = |expire_ms| after_copy("a", Content::Present(Value::String("1".into()), Some(expire_ms)), None);
    check(&mut expiring(4_000), "PERSIST a", None, "a");
    check(&mut expiring(4_000), "SET a 2 XX", Some("SET a 2"), "");
    let mut replay = expiring(9_000);
    check(&mut replay, "RENAME a b", None, "");
    assert_eq!(["a", "b"].map(|name| replay.deadlines_of(&key(name)).key_ms), [NEVER, 9_000]);
}

#[test]
fn what_depends_on_time_or_on_unnamed_keys_is_copied() {
    check(&mut Replay::default(), "EXPIRE a 5; SET b 1 PX 5; SORT c BY w* STORE d", Some(""), "a, b, c, d");
    check(&mut Replay::default(), "MOVE a 1; COPY b c DB 2 REPLACE", Some(""), "a, a in database 1, c in database 2");
}

#[test]
fn what_does_not_fit_is_never_written_in_part() {
    check(&mut after_copy("a", Content::Unsupported("too large".into()), None), "APPEND a x", Some(""), "a");
    check(&mut Replay::default(), "SELECT 16; SET a 1", Some(""), "a in database 16");
}

#[test]
fn writes_that_need_one_slot_are_counted() {
    let mut replay = Replay::default();
    let sent = "INCR a; INCR b; RENAME a b; RENAME a {a}b; SET a 1; SET b 2";
    check(&mut replay, "MULTI; INCR a; INCR b; EXEC; RENAME a b; RENAME a {a}b; MSET a 1 b 2", Some(sent), "");
    assert_eq!(replay.cross_slot, 2);
}

#[test]
fn a_resumed_run_changes_only_keys_that_it_has_copied_itself() {
    let mut replay = Replay::resumed(0, [(key("large"), "too large".to_owned())].into());
    check(&mut replay, "INCR a; SET b 1; DEL c; PERSIST d; SET large 1", Some("SET b 1; DEL c"), "a, d, large");
    replay.copied(key("a"), Content::Absent, Some(1));
    check(&mut replay, "INCRBY a 1; INCRBY a 2; SUNIONSTORE e a b", Some("INCRBY a 2"), "e");
    check(&mut Replay::resumed(3, BTreeMap::new()), "INCR a", Some(""), "a in database 3");
}
