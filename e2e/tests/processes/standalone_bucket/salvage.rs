//! A damaged folder that has an archive.

use super::{Site, bucket};
use crate::{
    cold_rows,
    damaged_folders::{accepting, flip_in},
    tiering,
};
use std::fs::{self, File};
use strata_e2e::{failure::Failure, harness::process::Options, scene::play_archived};

#[test]
fn a_salvaged_folder_leaves_its_archive_alone_and_can_begin_another() -> Result<(), Failure> {
    play_archived("a_salvaged_folder_leaves_its_archive_alone_and_can_begin_another", Options::one_node(1), async |scene, ground| {
        let (mut site, old, new) = (Site::new(scene.cluster.folder(), "site")?, bucket(ground, "--path old"), bucket(ground, "--path new"));
        site.start(&format!("{old} --shards 2")).await?;
        site.expect(&[("SET a kept", "OK"), ("SET b flipped", "OK"), ("WAITARCHIVED 30000", "1")]).await?;
        site.ward = None;
        flip_in(&site.data.join("log/0000000000000001.raftlog"), "flipped");
        site.refuses(&old, &["1.raftlog", "restore from the bucket", "a new --path"]).await?;
        let flag = accepting(&site.said())?;
        site.refuses(&format!("{old} {flag}"), &["Nothing was changed", "a new --path"]).await?;
        site.start(&flag).await?;
        site.refuses(&old, &["choose a free --path"]).await?;
        site.start(&new).await?;
        site.expect(&[("SET c later", "OK"), ("WAITARCHIVED 30000", "1")]).await?;
        for (path, b, c) in [("old", "flipped", "nil"), ("new", "nil", "later")] {
            let mut copy = Site::new(scene.cluster.folder(), path)?;
            copy.start(&bucket(ground, &format!("--from {path}"))).await?;
            copy.expect(&[("GET a", "kept"), ("GET b", b), ("GET c", c)]).await?;
            copy.ward = None;
            flip_in(&copy.data.join("founding.json"), path);
            copy.refuses("", &["founding.json is damaged", "cold values"]).await?;
        }

        site.ward = None;
        flip_in(&site.data.join("founding.json"), "new");
        site.refuses(&new, &["founding.json is damaged"]).await?;
        let flag = accepting(&site.said())?;
        site.refuses(&format!("{new} {flag}"), &["Nothing was changed", "and no bucket"]).await?;
        site.start(&flag).await?;
        site.expect(&[("DBSIZE", "2"), ("GET c", "later")]).await
    })
}

#[test]
fn a_copy_that_has_lost_its_bucket_goes_on_without_its_cold_keys() -> Result<(), Failure> {
    lose_the_founding("a_copy_that_has_lost_its_bucket_goes_on_without_its_cold_keys", tiering::options())
}

#[test]
fn a_copy_of_one_slot_does_not_pass_for_a_folder_without_a_bucket() -> Result<(), Failure> {
    let options = Options { shards: 1, is_one_slot: true, ..tiering::options() };
    lose_the_founding("a_copy_of_one_slot_does_not_pass_for_a_folder_without_a_bucket", options)
}

fn lose_the_founding(name: &'static str, options: Options) -> Result<(), Failure> {
    play_archived(name, options, async |scene, ground| {
        cold_rows::with_cold_mappings(scene).await?;
        scene.cluster.until_archived().await?;
        let (mut copy, cold) = (Site::new(scene.cluster.folder(), "copy")?, cold_rows::key(1));
        copy.start(&bucket(ground, "--from scenario/tiering")).await?;
        copy.expect(&[(&format!("GET {}", cold_rows::key(2)), &cold_rows::value(2)), ("SET mine kept", "OK")]).await?;
        copy.expect(&[(&format!("DEL {}", cold_rows::key(2)), "1"), ("DBSIZE", "8000")]).await?;
        copy.ward = None;
        let (founding, aside) = (copy.data.join("founding.json"), copy.data.with_extension("json"));
        fs::rename(&founding, &aside).expect("it is moved");
        copy.refuses("", &["founding.json", "cold keys"]).await?;
        fs::rename(&aside, &founding).expect("it is moved back");
        flip_in(&founding, "scenario");
        copy.refuses("", &["founding.json is damaged", "cold keys"]).await?;
        copy.start(&accepting(&copy.said())?).await?;
        copy.expect(&[("DBSIZE", "1"), ("RANDOMKEY", "mine"), (&format!("GET {cold}"), "nil"), (&format!("SET {cold} new"), "OK")]).await
    })
}

#[test]
fn a_copy_with_a_damaged_tablet_keeps_its_cold_keys_and_its_logged_writes() -> Result<(), Failure> {
    play_archived("a_copy_with_a_damaged_tablet_keeps_its_cold_keys_and_its_logged_writes", tiering::options(), async |scene, ground| {
        cold_rows::with_cold_mappings(scene).await?;
        scene.cluster.until_archived().await?;
        let (mut copy, flags) = (Site::new(scene.cluster.folder(), "copy")?, bucket(ground, "--from scenario/tiering"));
        let [cold, deleted, changed] = [1, 2, 3].map(cold_rows::key);
        copy.start(&flags).await?;
        copy.expect(&[(&format!("DEL {deleted}"), "1"), (&format!("SET {changed} new"), "OK")]).await?;
        copy.ward = None;
        for shard in fs::read_dir(copy.data.join("tablets")).expect("it has tablets").flatten() {
            let tablets = fs::read_dir(shard.path()).into_iter().flatten().flatten();
            tablets.for_each(|tablet| fs::write(tablet.path().join("CURRENT"), "damaged").expect("it is written"));
        }
        copy.refuses(&flags, &["CURRENT"]).await?;
        copy.start(&format!("{flags} {}", accepting(&copy.said())?)).await?;
        copy.expect(&[("DBSIZE", "7999"), (&format!("GET {deleted}"), "nil"), (&format!("GET {changed}"), "new")]).await?;
        copy.expect(&[(&format!("GET {cold}"), &cold_rows::value(1))]).await
    })
}

#[test]
fn a_folder_keeps_its_archive_if_the_damage_of_its_log_costs_no_entry() -> Result<(), Failure> {
    play_archived("a_folder_keeps_its_archive_if_the_damage_of_its_log_costs_no_entry", Options::one_node(1), async |scene, ground| {
        let (mut site, flags) = (Site::new(scene.cluster.folder(), "site")?, bucket(ground, "--path kept"));
        site.start(&flags).await?;
        site.expect(&[("SET a 1", "OK"), ("WAITARCHIVED 30000", "1"), ("SET b 2", "OK")]).await?;
        site.ward = None;
        flip_in(&site.data.join("log/0000000000000001.raftlog"), "FILE-HEADER");
        site.start(&flags).await?;
        site.expect(&[("SET c 3", "OK"), ("WAITARCHIVED 30000", "1")]).await?;
        let mut copy = Site::new(scene.cluster.folder(), "copy")?;
        copy.start(&bucket(ground, "--from kept")).await?;
        copy.expect(&[("GET a", "1"), ("GET b", "2"), ("GET c", "3")]).await
    })
}

#[test]
fn a_restore_that_an_older_build_has_left_before_its_first_record_goes_on() -> Result<(), Failure> {
    play_archived("a_restore_that_an_older_build_has_left_before_its_first_record_goes_on", Options::one_node(1), async |scene, ground| {
        let (flags, parent) = (bucket(ground, "--path alone --feature-level 6"), scene.cluster.folder());
        let (mut lost, mut heir) = (Site::new(parent, "lost")?, Site::new(parent, "heir")?);
        lost.start(&flags).await?;
        lost.expect(&[("SET a 1", "OK"), ("WAITARCHIVED 30000", "1")]).await?;
        lost.ward = None;
        heir.launch(&flags)?;
        heir.until_said("waiting 90 s").await?;
        heir.ward = None;
        // No mark, and only the header of the log.
        ["log.mark", "log.mark2"].iter().for_each(|name| fs::remove_file(heir.data.join(name)).expect("it is removed"));
        let log = File::options().write(true).open(heir.data.join("log/0000000000000001.raftlog"));
        log.and_then(|file| file.set_len(69)).expect("it is cut");
        heir.launch(&flags)?;
        heir.until_said("waiting 90 s").await
    })
}
