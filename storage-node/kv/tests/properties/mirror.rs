//! A standby has what its source has, and follows only a source whose history it shares.

use super::table::{Client, Table};
use strata_base::{
    FeatureLevel, SlotRange,
    StreamRole::{self, Primary, Standby, Successor},
};
use strata_kv::{
    Failure, Family, ReadError, Reply, command,
    format::{
        change_stream::{NoteKind, end_of},
        cold::Segment,
        mirror::{Batch, Page, ShardStatus},
        record::Stub,
    },
    limits::{MIRROR_FLUSH_KEYS_MAX, MIRROR_THAWS_MAX},
    upkeep::{
        mirror::{Plan, Trouble, Window, plan},
        role::Wanted,
        tiering::{self, Old, Search, Uploaded},
    },
};

fn table(stream: u64, shards: u16, role: StreamRole) -> Table {
    Table::new(stream, SlotRange::of_table(shards.max(1), shards == 0), Some(role))
}

fn planned(source: &mut Table, standby: &mut Table) -> Result<Plan, Trouble> {
    let [standby, source] = [standby, source].map(statuses);
    plan(&standby, &source)
}

/// The batches of one pass, and whether all shards were at the source's end before it.
fn read(source: &mut Table, standby: &mut Table) -> (Vec<Batch>, bool) {
    let Ok(Plan::Pass(pass)) = planned(source, standby) else { panic!("{:?}", planned(source, standby)) };
    let until = pass.read.until.min(end_of(source.hlc));
    let later = source.changes[source.changes.partition_point(|change| change.id <= pass.read.after.id)..].iter();
    let changes = later.filter(|change| change.id <= until && change.note.origin == 0 && change.slots().overlap(pass.read.slots).is_some());
    (pass.batches(&Page { level: FeatureLevel::NEWEST, until, changes: changes.cloned().collect() }), until == pass.read.after.id)
}

fn code(reply: Reply) -> String {
    if let Reply::Error(error) = reply { error.text().split(' ').next().unwrap_or_default().to_owned() } else { "OK".to_owned() }
}

/// Returns the number of passes.
fn catch_up(source: &mut Table, standby: &mut Table) -> usize {
    let mut pass = || {
        let (batches, is_done) = read(source, standby);
        batches
            .iter()
            .map(|batch| code(standby.send(batch.words())))
            .for_each(|code| assert!(code == "OK" || code == "MIRRORPOSITION", "{code}"));
        is_done
    };
    (0..100).find(|_| pass()).expect("it catches up")
}

fn switch_over(source: &mut Table, standby: &mut Table) {
    standby.declare(Some(Successor));
    assert_eq!(code(standby.ask("SET k v")), "READONLY");
    source.declare(Some(Standby));
    assert_eq!(planned(standby, source), Ok(Plan::AwaitPromotion));
    catch_up(source, standby);
    standby.declare(Some(Successor));
    assert_eq!(planned(source, standby), Ok(Plan::Idle));
}

#[test]
fn a_standby_equals_its_source_through_lost_batches_and_switchovers() {
    let mut staged = 0;
    for seed in 0..12 {
        let (of_source, of_standby) = [(0, 0), (3, 2)][seed as usize % 2];
        let (mut source, mut standby) = (table(1, of_source, Primary), table(2, of_standby, Standby));
        (source.seed, standby.seed, source.entry_bytes_max) = (Some(seed), Some(seed), 700);
        let (mut client, mut late) = (Client::new(seed, &source), Vec::new());
        for step in 1..=300 {
            let sent = [(); 4].map(|()| client.write(&mut source));
            let batches = read(&mut source, &mut standby).0;
            for batch in late.iter().chain(&batches).filter(|_| client.random.below(2) == 0) {
                standby.send(Batch::words(batch));
            }
            late = batches;
            client.write(&mut standby);
            catch_up(&mut source, &mut standby);
            assert_eq!(standby.contents(), source.contents(), "seed {seed}: {sent:?}");
            assert_eq!(standby.ask("DBSIZE"), source.ask("DBSIZE"));
            if step % 100 == 0 {
                staged += source.changes.iter().filter(|change| change.note.kind == NoteKind::Staged).count();
                switch_over(&mut source, &mut standby);
                std::mem::swap(&mut source, &mut standby);
            }
        }

        source.shards.iter().for_each(|(_, store)| assert_eq!(store.check_structure(), Ok(()), "seed {seed}"));
    }
    assert!(staged > 50, "only {staged} parts were staged");
}

fn statuses(table: &mut Table) -> Vec<ShardStatus> {
    ShardStatus::all_of(&table.ask("MIRROR STATUS")).expect("it has a stream")
}

#[test]
fn a_window_brings_each_shard_what_it_lacks_and_ends_where_one_falls_behind_it() {
    for seed in 0..12 {
        let (mut source, mut standby) = (table(1, 3, Primary), table(2, 4, Standby));
        (source.seed, standby.seed, source.entry_bytes_max) = (Some(seed), Some(seed), 700);
        catch_up(&mut source, &mut standby);
        let (mut client, mut restored, mut read) = (Client::new(seed, &source), standby.clone(), source.changes.len());
        let Ok(Plan::Pass(pass)) = planned(&mut source, &mut standby) else { panic!("it follows") };
        let page = |source: &Table, from| Page {
            level: FeatureLevel::NEWEST,
            until: end_of(source.hlc),
            changes: source.changes[from..].to_vec(),
        };
        let mut window = Window::new(&pass, &statuses(&mut standby), page(&source, read)).expect("the pass has no end");
        for step in 0..210 {
            let shards = statuses(&mut standby);
            assert!(window.slide(&shards), "seed {seed}");
            if step < 200 {
                (0..4).for_each(|_| drop(client.write(&mut source)));
                window.push(page(&source, std::mem::replace(&mut read, source.changes.len())));
            }
            for batch in window.batches().iter().filter(|_| step >= 200 || client.random.below(2) == 0) {
                let code = code(standby.send(batch.words()));
                assert!(code == "OK" || code == "MIRRORPOSITION", "{code}");
            }
        }
        assert_eq!((standby.contents(), window.bytes()), (source.contents(), 0), "seed {seed}");
        assert!(!window.slide(&statuses(&mut restored)));
    }
}

#[test]
fn a_standby_equals_its_source_while_both_move_rows_into_slabs() {
    for seed in 0..6 {
        let (of_source, of_standby) = [(0, 0), (3, 2)][seed as usize % 2];
        let (mut source, mut standby) = (table(1, of_source, Primary), table(2, of_standby, Standby));
        (source.seed, standby.seed) = (Some(seed), Some(seed));
        let mut client = Client::new(seed, &source);
        for _ in 0..200 {
            [&mut source, &mut standby].into_iter().filter(|_| client.random.below(2) == 0).for_each(Table::make_all_cold);
            let sent = [(); 4].map(|()| client.write(&mut source));
            catch_up(&mut source, &mut standby);
            assert_eq!(standby.contents(), source.contents(), "seed {seed}: {sent:?}");
            assert_eq!(standby.ask("DBSIZE"), source.ask("DBSIZE"));
        }
        source.shards.iter().chain(&standby.shards).for_each(|(_, store)| assert_eq!(store.check_structure(), Ok(()), "seed {seed}"));
    }
}

#[test]
fn a_standby_asks_for_the_cold_records_of_a_batch_together() {
    let (mut source, mut standby) = (table(1, 1, Primary), table(2, 1, Standby));
    let write = |source: &mut Table| (0..100).for_each(|nth| drop(source.ask(&format!("INCR key:{nth}"))));
    write(&mut source);
    catch_up(&mut source, &mut standby);
    standby.make_all_cold();
    write(&mut source);
    let call = command::parse(read(&mut source, &mut standby).0[0].words()).expect("it is a call");
    standby.evaluate(0, |view| {
        let Err(Failure::Read(ReadError::Frozen(wanted))) = call.try_evaluate(view) else { panic!("the keys are cold") };
        assert_eq!(wanted.len(), MIRROR_THAWS_MAX);
        Reply::OK
    });
}

#[test]
fn many_small_values_have_an_event_each_and_reach_a_standby_at_once() {
    let (mut source, mut standby) = (table(1, 1, Primary), table(2, 1, Standby));
    source.entry_bytes_max = 900_000;
    // The first 500 keys are written twice.
    let line = (0..4_000).fold("MSET".to_owned(), |line, nth| line + &format!(" {{t}}{} {nth:0>1000}", nth % 3_500));
    assert_eq!(source.ask(&line), Reply::OK);
    let events = source.changes.iter().filter(|change| change.is_event());
    assert_eq!(events.map(|change| &change.key[..]).collect::<std::collections::BTreeSet<_>>().len(), 3_500);
    for batch in read(&mut source, &mut standby).0 {
        assert_eq!(code(standby.send(batch.words())), "OK");
        assert!([0, 3_500].contains(&standby.contents().len()));
    }
    for table in [&mut source, &mut standby] {
        table.wait(2 * strata_kv::limits::MIRROR_STAGED_MILLIS);
        assert_eq!(table.shards[0].1.check_structure(), Ok(()));
        assert_eq!(table.ask("GET {t}7"), Reply::bulk(format!("{:0>1000}", 3_507)));
    }
    assert!(standby.contents() == source.contents());
}

#[test]
fn a_standby_hides_an_expired_key_and_keeps_it_for_a_late_persist() {
    let (mut source, mut standby) = (table(1, 1, Primary), table(2, 1, Standby));
    source.ask(&format!("SET k {} PX 50", "x".repeat(2_000)));
    catch_up(&mut source, &mut standby);
    source.ask("PERSIST k");
    standby.wait(100);
    assert_eq!(standby.ask("STRLEN k"), Reply::Integer(0));
    catch_up(&mut source, &mut standby);
    assert_eq!(standby.ask("STRLEN k"), Reply::Integer(2_000));
}

#[test]
fn a_standby_drops_the_expiry_entries_of_flushed_keys_and_no_others() {
    let (mut source, mut standby) = (table(1, 1, Primary), table(2, 1, Standby));
    let write = |source: &mut Table| ["SET k v PX 50", "HSET h a 1 b 2", "HPEXPIRE h 50 FIELDS 1 a"].map(|line| source.ask(line));
    write(&mut source);
    source.database = 1;
    write(&mut source);
    source.ask("FLUSHDB");
    catch_up(&mut source, &mut standby);
    assert_eq!(standby.shards[0].1.len(Family::Due), 4);
    standby.wait(100);
    assert_eq!(standby.shards[0].1.len(Family::Due), 2);
}

#[test]
fn a_flush_of_half_a_shard_takes_several_steps_and_keeps_the_counts() {
    let mut source = table(1, 2, Primary);
    let mut standby = table(2, 1, Standby);
    for thousand in 0..=MIRROR_FLUSH_KEYS_MAX / 1_000 {
        source.ask(&(0..1_000).fold("MSET".to_owned(), |line, key| line + &format!(" {{a}}{thousand}-{key} v")));
    }
    assert_eq!(catch_up(&mut source, &mut standby), 1);
    source.ask("FLUSHALL");
    source.ask("SET {a} later");
    assert_eq!(catch_up(&mut source, &mut standby), 2);
    assert_eq!((standby.contents(), standby.shards[0].1.check_structure()), (source.contents(), Ok(())));
}

#[test]
fn a_standby_follows_only_a_source_whose_history_it_shares() {
    let clone = |table: &Table, stream, role| {
        let mut clone = table.clone();
        clone.stream = stream;
        clone.declare(Some(role));
        clone
    };
    let mut source = Table::new(1, vec![SlotRange::ALL], None);
    source.ask("SET old v");
    let mut too_early = clone(&source, 2, Standby);
    source.declare(Some(Primary));
    assert_eq!(planned(&mut source, &mut too_early), Err(Trouble::Diverged));
    assert_eq!(planned(&mut source, &mut table(2, 1, Standby)), Err(Trouble::NeedsClone));
    assert_eq!(planned(&mut source, &mut table(2, 0, Standby)), Err(Trouble::Incompatible));

    let mut standby = clone(&source, 2, Standby);
    source.ask("APPEND old w");
    catch_up(&mut source, &mut standby);
    assert_eq!(standby.ask("GET old"), Reply::bulk("vw"));
    assert_eq!(planned(&mut clone(&source, 3, Primary), &mut standby), Err(Trouble::SourceReplaced));

    standby.settle(Wanted { stream: 2, catalog_version: 1, role: Some(Primary), is_staged_seed: false, cut: None });
    assert_eq!(code(standby.ask("DEL old")), "READONLY", "an old catalog promotes nobody");
    source.ask("SET lost v");
    let late = read(&mut source, &mut standby).0;
    standby.declare(Some(Primary));
    assert_eq!(code(standby.send(late[0].words())), "MIRRORPOSITION");
    assert_eq!(planned(&mut source, &mut standby), Err(Trouble::TwoPrimaries));
    source.declare(Some(Standby));
    assert_eq!(planned(&mut standby, &mut source), Err(Trouble::Diverged));
}

#[test]
fn a_demoted_primary_replays_once_and_does_not_store_its_refusals() {
    let mut table = table(1, 1, Primary);
    table.ask("ONCE client 1 INCR k");
    table.declare(Some(Standby));
    assert_eq!(table.ask("ONCE client 1 INCR k"), Reply::Integer(1));
    assert_eq!(code(table.ask("ONCE client 2 INCR k")), "READONLY");
    table.declare(Some(Primary));
    assert_eq!(table.ask("ONCE client 2 INCR k"), Reply::Integer(2));
}

#[test]
fn a_demotion_that_is_over_promotes_nobody() {
    let (mut source, mut standby) = (table(1, 1, Primary), table(2, 1, Standby));
    source.declare(Some(Standby));
    catch_up(&mut source, &mut standby);
    let late = read(&mut source, &mut standby).0;
    source.declare(Some(Primary));
    source.ask("SET k kept");
    standby.declare(Some(Successor));
    assert_eq!(code(standby.ask("SET k v")), "READONLY");
    assert_eq!(code(standby.send(late[0].words())), "OK");
    switch_over(&mut source, &mut standby);
    assert_eq!(standby.ask("GETDEL k"), Reply::bulk("kept"));
}

#[test]
fn a_restored_standby_takes_over_only_as_any_other_does() {
    // It is restored while it follows, while it awaits the demotion, and just after it has seen one.
    for steps in 0..3 {
        let (mut source, mut standby) = (table(1, 1, Primary), table(2, 2, Standby));
        if steps > 0 {
            standby.declare(Some(Successor));
        }
        if steps > 1 {
            source.declare(Some(Standby));
        }
        catch_up(&mut source, &mut standby);
        source.declare(Some(Primary));
        source.ask("SET k kept");
        standby.stream = 3;
        for (role, expected) in [(None, "OK"), (Some(Primary), "OK"), (Some(Standby), "READONLY"), (Some(Successor), "READONLY")] {
            let mut restored = standby.clone();
            restored.declare(role);
            assert_eq!(code(restored.ask("SET k v")), expected, "as {role:?} after {steps} steps");
        }
        switch_over(&mut source, &mut standby);
        assert_eq!(standby.ask("GETDEL k"), Reply::bulk("kept"));
    }
}

#[test]
fn a_demotion_that_was_used_promotes_no_older_copy() {
    let (mut source, mut standby) = (table(1, 1, Primary), table(2, 1, Standby));
    catch_up(&mut source, &mut standby);
    let mut restored = standby.clone();
    switch_over(&mut source, &mut standby);
    standby.ask("SET k newer");
    catch_up(&mut standby, &mut source);
    restored.stream = 3;
    restored.declare(Some(Successor));
    catch_up(&mut source, &mut restored);
    restored.declare(Some(Successor));
    assert_eq!(code(restored.ask("SET k v")), "READONLY");
}

#[test]
fn a_batch_asks_for_its_cold_values_together() {
    let (mut source, mut standby) = (table(1, 1, Primary), table(2, 1, Standby));
    let append =
        |source: &mut Table, bytes| (0..200).for_each(|nth| drop(source.ask(&format!("RPUSH list:{} {}", nth / 2, "x".repeat(bytes)))));
    append(&mut source, 3_000);
    catch_up(&mut source, &mut standby);
    let found = tiering::find(&standby.shards[0].1, &Search::default()).expect("a map is readable");
    let (incarnation, shard, object, bytes, attached, detached, origin) = Default::default();
    let segment = Segment { incarnation, shard, object, bytes, attached, detached, origin };
    let stub = |offset| Stub { segment: found.number, offset, bytes: 1, crc32: 0 };
    let uploaded =
        Vec::from_iter((0..).zip(found.old).map(|(nth, Old { meta_key, record, .. })| Uploaded { meta_key, record, stub: stub(nth) }));
    standby.evaluate(0, |view| tiering::freeze(view, found.number, &segment, &uploaded).map(|_| Reply::OK).expect("a map is readable"));

    append(&mut source, 1);
    let call = command::parse(read(&mut source, &mut standby).0[0].words()).expect("it is a call");
    standby.evaluate(0, |view| {
        let Err(Failure::Read(ReadError::Frozen(mut wanted))) = call.try_evaluate(view) else { panic!("the lists are cold") };
        wanted.dedup();
        assert_eq!(wanted.len(), MIRROR_THAWS_MAX);
        Reply::OK
    });
}

#[test]
fn a_clone_from_the_middle_of_a_staged_write_follows() {
    let line = format!("MSET {{t}}small v {{t}}a {0} {{t}}b {0}", "x".repeat(600_000));
    for entries in 1.. {
        let mut source = table(1, 1, Primary);
        source.ask(&format!("SET old {}", "x".repeat(5_000)));
        source.ask("RENAME old {old}new");
        let mut standby = source.clone();
        (source.entry_bytes_max, standby.entry_bytes_max, standby.entries_max) = (900_000, 900_000, entries);
        assert_eq!([source.ask(&line), standby.ask(&line)], [Reply::OK, Reply::OK]);
        if standby.hlc == source.hlc {
            assert!(entries > 2, "the write has several parts");
            break;
        }
        (standby.stream, standby.entry_bytes_max, standby.entries_max) = (2, 1 << 20, usize::MAX);
        standby.declare(Some(Standby));
        standby.wait(10);
        catch_up(&mut source, &mut standby);
        assert!(standby.contents() == source.contents(), "cut after {entries} entries");
        standby.wait(2 * strata_kv::limits::MIRROR_STAGED_MILLIS);
        assert_eq!(standby.shards[0].1.check_structure(), Ok(()));
    }
}

#[test]
fn a_seed_keeps_its_position_and_begins_its_stream_at_the_switch() {
    let mut source = table(1, 2, Primary);
    source.ask("SET before 1");
    source.ask("SET brief 1 PX 5");
    let mut seed = source.clone();
    let staged = Wanted { stream: 2, catalog_version: 7, role: Some(Primary), cut: Some(source.hlc), is_staged_seed: true };
    seed.stream = 2;
    seed.settle(staged);
    assert_eq!(code(seed.ask("SET k v")), "READONLY", "whatever role its name has");
    // This leader does not know the table yet.
    seed.settle(Wanted { catalog_version: 6, role: None, is_staged_seed: false, ..staged });
    seed.wait(10);
    assert_eq!(seed.contents(), source.contents(), "only the source expires keys");

    let switched = seed.hlc;
    seed.settle(Wanted { catalog_version: 8, role: Some(Standby), cut: None, is_staged_seed: false, ..staged });
    seed.settle(Wanted { catalog_version: 8, ..staged });
    assert!(statuses(&mut seed).iter().all(|shard| shard.state.stream == 2 && shard.state.since > switched));
    source.ask("APPEND before 2");
    catch_up(&mut source, &mut seed);
    assert_eq!(seed.contents(), source.contents());
}

#[test]
fn replies_and_locks_outlast_a_switchover_to_a_slower_clock() {
    let (mut source, mut standby) = (table(1, 3, Primary), table(2, 2, Standby));
    source.wait(60_000);
    let token = |reply| if let Reply::Bulk(token) = reply { String::from_utf8_lossy(&token).parse::<u64>().ok() } else { None };
    let held = token(source.ask("LOCK held first 600000")).expect("it is free");
    let released = token(source.ask("LOCK released first 600000")).expect("it is free");
    source.ask(&format!("UNLOCK released {released}"));
    source.ask("ONCE client 1 INCR count");
    switch_over(&mut source, &mut standby);
    assert_eq!([standby.ask("ONCE client 1 INCR count"), standby.ask("INCR count")], [Reply::Integer(1), Reply::Integer(2)]);
    assert_eq!(["held", "released"].map(|name| token(standby.ask(&format!("LOCK {name} second 1000"))).is_some()), [false, true]);
    assert_eq!(standby.ask(&format!("UNLOCK held {held}")), Reply::OK);
    assert!(statuses(&mut standby).iter().all(|shard| shard.state.inherited_hlc().as_u64() > released));
}

#[test]
fn a_lock_that_expires_on_its_way_leaves_nothing_in_the_standby() {
    let (mut source, mut standby) = (table(1, 1, Primary), table(2, 1, Standby));
    source.ask("LOCK brief owner 100");
    standby.wait(200);
    catch_up(&mut source, &mut standby);
    let mut rows = 0;
    let count = &mut |_: &[u8], _: &[u8]| (rows += 1, std::ops::ControlFlow::Continue(())).1;
    strata_kv::Read::scan(&standby.shards[0].1, Family::Meta, &[], &[0xff; 8], count).expect("a map is readable");
    assert_eq!(rows, 1, "only the state of its stream");
}
