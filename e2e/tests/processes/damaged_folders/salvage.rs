//! `--accept-data-loss` of a standalone node.

use super::{FIRST_LOG, Site, edit, files, flip_in, large_files, single_faults::Original};
use std::fs;
use strata_e2e::{failure::Failure, harness::resp::Connection};

/// One entry for each key.
async fn set_each(client: &mut Connection, keys: std::ops::Range<u32>) -> Result<(), Failure> {
    for key in keys {
        client.expect(&format!("SET {key} value-{key}."), "OK").await?;
    }
    Ok(())
}

#[tokio::test]
async fn a_code_accepts_the_stated_loss_and_no_later_one() -> Result<(), Failure> {
    let mut site = Site::new()?;
    let (mut client, log) = (site.start("--changes").await?, site.data.join(FIRST_LOG));
    set_each(&mut client, 0..100).await?;
    let position = client.call("XRANGE __changes__ - +").await?.items()[99].items()[0].to_string();
    client.expect("ACL SETUSER default >sesame", "OK").await?;
    site.kill();
    flip_in(&log, "value-60.");
    let damaged = fs::read(&log).expect("it is there");
    let flag = site.refuses("", &[FIRST_LOG, "later log entries", "bucket", "Keys left: 60"]).await?;
    assert_eq!(site.refuses("--accept-data-loss", &[FIRST_LOG]).await?, flag);
    assert!(!site.said().contains("is wrong"));
    assert_eq!(site.refuses("--accept-data-loss yes", &["The code yes is wrong"]).await?, flag);

    let mut client = site.start(&flag).await?;
    client
        .expect_each(&[("GET 0", "-NOAUTH"), ("AUTH sesame", "OK"), ("DBSIZE", "60"), ("GET 59", "value-59."), ("GET 61", "nil")])
        .await?;
    assert!(fs::read(site.data.join("damaged/1").join(FIRST_LOG)).is_ok_and(|kept| kept == damaged));
    set_each(&mut client, 100..110).await?;
    client.expect(&format!("XREAD STREAMS __changes__ {position}"), "-CHANGESLOST").await?;
    site.start(&flag).await?.expect_each(&[("DBSIZE", "-NOAUTH"), ("AUTH sesame", "OK"), ("DBSIZE", "70")]).await?;
    site.kill();
    flip_in(&log, "value-109.");
    assert_ne!(site.refuses(&flag, &[FIRST_LOG, "is wrong", "Keys left: 69"]).await?, flag);
    Ok(())
}

#[tokio::test]
async fn damage_in_entries_that_the_tablets_have_costs_nothing() -> Result<(), Failure> {
    let mut site = Site::new()?;
    set_each(&mut site.start("--shards 2 --changes").await?, 0..20).await?;
    site.stop().await?;
    let mut client = site.start("").await?;
    set_each(&mut client, 20..40).await?;
    let position = client.call("XRANGE __changes__ - +").await?.items()[38].items()[0].to_string();
    site.kill();
    flip_in(&site.data.join(FIRST_LOG), "value-5.");
    let last_scrub = fs::read(site.data.join("SCRUB")).ok();

    let (mut client, all) = (site.start("").await?, [("DBSIZE", "40"), ("GET 5", "value-5."), ("GET 39", "value-39.")]);
    assert!(site.said().lines().any(|line| line.contains(FIRST_LOG) && line.contains("no write is lost")), "{}", site.said());
    assert!(site.data.join("damaged/1").join(FIRST_LOG).exists());
    assert_ne!(fs::read(site.data.join("SCRUB")).ok(), last_scrub, "its findings were about the old log");
    client.expect_each(&all).await?;
    let changes = client.call(&format!("XREAD BLOCK 30000 STREAMS __changes__ {position}")).await?.to_string();
    assert!(changes.contains("value-39."), "{changes}");
    site.start("").await?.expect_each(&all).await
}

#[tokio::test]
async fn damage_after_the_last_known_entry_of_a_shard_is_refused() -> Result<(), Failure> {
    let mut site = Site::new()?;
    // The two keys are in different shards.
    site.start("--shards 2").await?.expect_each(&[("SET a flipped", "OK"), ("SET b later", "OK")]).await?;
    site.kill();
    flip_in(&site.data.join(FIRST_LOG), "flipped");
    let flag = site.refuses("", &[FIRST_LOG, "all writes that only", "Keys left: 1"]).await?;
    site.start(&flag).await?.expect_each(&[("GET a", "nil"), ("GET b", "later")]).await
}

#[tokio::test]
async fn either_the_log_or_the_tablets_bring_a_young_folder_back() -> Result<(), Failure> {
    for lost in [&["tablets"][..], &["log"], &["log", "log.mark", "log.mark2"], &["STORE", "STORE.copy"]] {
        let mut site = Site::new()?;
        let mut client = site.start("--shards 3").await?;
        set_each(&mut client, 0..20).await?;
        client.fill("ZADD ranks", (0..500).map(|rank| format!("{rank} member-{rank}"))).await?;
        client.run(&["SETBIT sparse 9000000 1", "EXPIRE 1 9000", "DEL 2"]).await?;
        site.stop().await?;
        lost.iter().for_each(|name| fs::rename(site.data.join(name), site.folder.path().join(name)).expect("it is moved away"));
        let flag = site.refuses("", &[&format!("data/{}", lost[0])]).await?;
        let all =
            [("DBSIZE", "21"), ("GET 19", "value-19."), ("GET 2", "nil"), ("ZRANK ranks member-400", "400"), ("BITCOUNT sparse", "1")];
        site.start(&flag).await?.expect_each(&all).await?;
        site.start("").await?.expect_each(&all).await?;
    }
    Ok(())
}

#[tokio::test]
async fn a_damaged_tablet_loses_only_the_keys_that_cannot_be_read() -> Result<(), Failure> {
    let (aged, flushed) = (Original::write().await?, Original::write_flushed().await?);
    // The first blocks of a table file have rows. Its last ones have the index and the dictionary, without which no row can be read.
    for (original, kind, byte, keys, expected) in [
        (&aged, "MANIFEST", 100, "in damaged shards", 0..=0),
        (&flushed, ".sst", 100, "of the 820 in damaged shards", 1..=40),
        (&flushed, ".sst", 10_000, "of the 820 in damaged shards", 1..=40),
        (&flushed, ".blob", 1_000, "of the 820 in damaged shards", 1..=1),
    ] {
        let mut site = original.copy()?;
        let paths = large_files(&site.data, kind);
        paths.iter().for_each(|path| edit(path, |bytes| bytes[byte] ^= 1));
        let flag = site.refuses("--accept-data-loss", &["may be missing", keys]).await?;
        assert!(paths.iter().any(|path| site.said().contains(&*path.to_string_lossy())), "{}", site.said());
        let lost = original.lost_keys(&mut site.start(&flag).await?).await?;
        assert!(expected.contains(&lost), "a bit of {paths:?} has cost {lost} keys");
    }
    Ok(())
}

#[tokio::test]
async fn a_damaged_file_that_only_has_the_catalog_is_refused_with_a_way_out() -> Result<(), Failure> {
    let mut site = Site::new()?;
    site.start("").await?;
    site.stop().await?;
    // An older file has the descriptor, and a newer one will have the applied index.
    let path = files(&site.data).into_keys().rfind(|path| path.extension() == Some("sst".as_ref())).expect("the stop has flushed");
    site.start("").await?.expect("SET a 1", "OK").await?;
    site.stop().await?;
    edit(&path, |bytes| bytes[10] ^= 1);
    let flag = site.refuses("", &[&path.to_string_lossy()]).await?;
    site.start(&flag).await?.expect("GET a", "1").await
}

#[tokio::test]
async fn without_a_mark_the_tablets_show_what_the_log_has_lost() -> Result<(), Failure> {
    let mut site = Site::new()?;
    set_each(&mut site.start("--feature-level 6").await?, 0..100).await?;
    site.stop().await?;
    site.leave_as_older_build();
    let mut flag = String::new();
    for (length, words) in [(5_000, "it lacks entry"), (69, "it lacks the record"), (0, FIRST_LOG)] {
        edit(&site.data.join(FIRST_LOG), |bytes| bytes.truncate(length));
        flag = site.refuses("", &[words]).await?;
    }
    site.start(&flag).await?.expect("DBSIZE", "100").await?;

    // As if the process had ended between moving the old tablets away and the new ones in.
    site.kill();
    let unfinished = site.data.join("salvage");
    fs::create_dir(&unfinished).and_then(|()| fs::rename(site.data.join("tablets"), unfinished.join("tablets"))).expect("they are moved");
    fs::remove_dir_all(site.data.join("damaged")).expect("the old files are removed");
    site.start("").await?.expect("DBSIZE", "100").await
}

#[tokio::test]
async fn without_a_mark_a_log_file_that_is_lost_before_the_first_flush_is_noticed() -> Result<(), Failure> {
    let mut site = Site::new()?;
    set_each(&mut site.start("--feature-level 6 --shards 2").await?, 0..10).await?;
    site.leave_as_older_build();
    // Only the header of a second file is left.
    edit(&site.data.join(FIRST_LOG), |bytes| bytes.truncate(69));
    fs::rename(site.data.join(FIRST_LOG), site.data.join(FIRST_LOG.replace('1', "2"))).expect("it is renamed");
    site.refuses("", &["it lacks the record"]).await.map(drop)
}

#[tokio::test]
async fn the_users_of_an_older_build_stay() -> Result<(), Failure> {
    let mut site = Site::new()?;
    site.start("--feature-level 6").await?.expect_each(&[("SET a flipped", "OK"), ("ACL SETUSER default >sesame", "OK")]).await?;
    site.leave_as_older_build();
    flip_in(&site.data.join(FIRST_LOG), "flipped");
    let flag = site.refuses("", &[FIRST_LOG]).await?;
    site.start(&flag).await?.expect_each(&[("GET a", "-NOAUTH"), ("AUTH sesame", "OK"), ("GET a", "nil")]).await
}

#[tokio::test]
async fn a_damaged_log_hides_no_loss_of_tablets_or_users() -> Result<(), Failure> {
    let mut site = Site::new()?;
    site.start("").await?.expect_each(&[("SET a flipped", "OK"), ("ACL SETUSER default >sesame", "OK")]).await?;
    site.kill();
    flip_in(&site.data.join(FIRST_LOG), "flipped");
    flip_in(&site.data.join("users"), "default");
    fs::remove_dir_all(site.data.join("tablets")).expect("they are removed");
    let flag = site.refuses("", &["files of 1 shard(s)", "users and passwords"]).await?;
    site.start(&flag).await?;
    assert!(site.data.join("damaged/1/users").exists());
    Ok(())
}
