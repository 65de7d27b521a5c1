//! Copies of an archived folder, and of its bucket: each path has one writer.

use super::{Site, archived::ARCHIVED, bucket, only_read};
use rustix::process::Signal;
use std::path::Path;
use strata_archive::format::documents::{Document, Owner};
use strata_base::IncarnationId;
use strata_e2e::{
    failure::Failure,
    harness::{
        folder::{copy, copy_frozen},
        process::Options,
        s3_proxy::Mode,
    },
    scene::{Ground, play_archived},
};

const COPY_STARTED: &str = "a copy of them was started";

/// A running node that has archived a count of 1, and a copy of its folder.
async fn twins(parent: &Path, flags: &str) -> Result<[Site; 2], Failure> {
    let (mut node, twin) = (Site::new(parent, "node")?, Site::new(parent, "twin")?);
    node.start(flags).await?;
    node.expect(&[("INCR count", "1"), ARCHIVED]).await?;
    node.signal(Signal::STOP)?;
    copy_frozen(node.ward.as_ref().expect("it runs").id(), &node.data, &twin.data).await?;
    node.signal(Signal::CONT)?;
    Ok([node, twin])
}

async fn expect_restored(parent: &Path, ground: &Ground, count: &str) -> Result<(), Failure> {
    let mut look = Site::new(parent, "look")?;
    look.start(&bucket(ground, "--from alone")).await?;
    look.expect(&[("GET count", count)]).await
}

#[test]
fn a_copy_of_a_running_folder_stops_the_original_for_good() -> Result<(), Failure> {
    play_archived("a_copy_of_a_running_folder_stops_the_original_for_good", Options::one_node(1), async |scene, ground| {
        let (flags, parent) = (bucket(ground, "--path alone"), scene.cluster.folder());
        let [mut node, mut twin] = twins(parent, &flags).await?;
        twin.start(&flags).await?;
        twin.expect(&[("INCR count", "2"), ARCHIVED]).await?;
        if node.expect(&[("INCRBY count 100", "101")]).await.is_ok() {
            node.expect(&[("WAITARCHIVED 2000", "0")]).await?;
        }
        node.until_fenced(COPY_STARTED).await?;
        node.refuses(&flags, &["a copy of it was started", "--serve-unarchived"]).await?;

        ground.proxy.set_mode(Mode::Refuse);
        node.start(&format!("{flags} --serve-unarchived")).await?;
        node.expect(&[("INCR count", "-MISCONF"), ("EXISTS count", "1")]).await?;
        ground.proxy.set_mode(Mode::Pass);
        twin.start(&flags).await?;
        twin.expect(&[("INCR count", "3"), ARCHIVED]).await?;
        expect_restored(parent, ground, "3").await
    })
}

#[test]
fn an_outdated_copy_of_a_folder_does_not_disturb_the_original() -> Result<(), Failure> {
    play_archived("an_outdated_copy_of_a_folder_does_not_disturb_the_original", Options::one_node(1), async |scene, ground| {
        let (flags, parent) = (bucket(ground, "--path alone"), scene.cluster.folder());
        let [mut node, mut twin] = twins(parent, &flags).await?;
        node.expect(&[("INCR count", "2"), ARCHIVED]).await?;
        twin.refuses(&flags, &["older than its archive"]).await?;
        twin.refuses(&flags, &["older than its archive"]).await?;
        node.expect(&[("INCR count", "3"), ARCHIVED]).await?;
        node.start(&flags).await?;
        node.expect(&[("INCR count", "4"), ARCHIVED]).await?;
        expect_restored(parent, ground, "4").await
    })
}

#[test]
fn of_two_copies_that_start_together_one_goes_on() -> Result<(), Failure> {
    play_archived("of_two_copies_that_start_together_one_goes_on", Options::one_node(1), async |scene, ground| {
        let (flags, parent) = (bucket(ground, "--path alone"), scene.cluster.folder());
        let (mut sites, mut confirmed) = (twins(parent, &flags).await?, Vec::new());
        // So both find the number of their document free.
        ground.proxy.set_delay(std::time::Duration::from_millis(100));
        sites.iter_mut().try_for_each(|site| site.launch(&flags))?;
        for (site, count) in sites.iter_mut().zip(["10", "20"]) {
            if site.until_said("ready to accept").await.is_ok()
                && site.expect(&[(&format!("SET count {count}"), "OK"), ARCHIVED]).await.is_ok()
            {
                confirmed.push(count);
            }
        }
        Failure::unless(confirmed.len() == 1, || format!("{confirmed:?} are confirmed: {:?}", sites.each_ref().map(Site::said)))?;
        expect_restored(parent, ground, confirmed[0]).await
    })
}

#[test]
fn a_copy_of_the_bucket_is_taken_only_with_the_last_write() -> Result<(), Failure> {
    play_archived("a_copy_of_the_bucket_is_taken_only_with_the_last_write", Options::one_node(1), async |scene, ground| {
        let (parent, other) = (scene.cluster.folder(), Ground::start(scene.seed).await?);
        let (mut node, elsewhere) = (Site::new(parent, "node")?, bucket(&other, "--path alone"));
        node.start(&bucket(ground, "--path alone")).await?;
        node.expect(&[("INCR count", "1"), ARCHIVED]).await?;
        copy(&ground.store.object("alone"), &other.store.object("alone"))?;
        node.expect(&[("INCR count", "2"), ARCHIVED]).await?;
        node.signal(Signal::TERM)?;
        node.until_said("exiting").await?;
        node.refuses(&elsewhere, &["is missing", "older copy"]).await?;
        only_read(&other.proxy.traffic())?;

        copy(&ground.store.object("alone/."), &other.store.object("alone"))?;
        node.start(&elsewhere).await?;
        node.expect(&[("INCR count", "3"), ARCHIVED]).await?;
        expect_restored(parent, &other, "3").await
    })
}

#[test]
fn an_empty_file_for_a_lost_log_object_brings_its_writes_back_into_the_archive() -> Result<(), Failure> {
    const NAME: &str = "an_empty_file_for_a_lost_log_object_brings_its_writes_back_into_the_archive";
    play_archived(NAME, Options::one_node(1), async |scene, ground| {
        let (flags, parent) = (bucket(ground, "--path alone"), scene.cluster.folder());
        let mut node = Site::new(parent, "node")?;
        node.start(&flags).await?;
        node.expect(&[("INCR count", "1"), ARCHIVED]).await?;
        node.signal(Signal::TERM)?;
        node.until_said("exiting").await?;
        let lost: Vec<String> = ground.store.keys("alone")?.into_iter().filter(|key| key.contains("/log/")).collect();
        lost.iter().try_for_each(|key| ground.store.remove(key))?;
        node.refuses(&flags, &["is missing", "put an empty file"]).await?;

        lost.iter().try_for_each(|key| ground.store.write(key, &[]))?;
        node.start(&flags).await?;
        node.expect(&[("SET other 1", "OK"), ARCHIVED]).await?;
        expect_restored(parent, ground, "1").await
    })
}

#[test]
fn a_folder_goes_on_once_the_owner_of_an_abandoned_restore_is_deleted() -> Result<(), Failure> {
    play_archived("a_folder_goes_on_once_the_owner_of_an_abandoned_restore_is_deleted", Options::one_node(1), async |scene, ground| {
        let (flags, parent) = (bucket(ground, "--path alone"), scene.cluster.folder());
        let mut node = Site::new(parent, "node")?;
        node.start(&flags).await?;
        node.expect(&[("INCR count", "1"), ARCHIVED]).await?;
        let owner = Owner::decode(&ground.store.read("alone/OWNER")?).map_err(Failure::of("decode OWNER"))?;
        ground.store.write("alone/OWNER", &Owner { incarnation: IncarnationId(99), ..owner }.encode())?;
        node.until_fenced("taken the archive's path over").await?;
        node.refuses(&flags, &["delete alone/OWNER"]).await?;

        ground.store.remove("alone/OWNER")?;
        node.start(&flags).await?;
        node.expect(&[ARCHIVED, ("INCR count", "2"), ARCHIVED]).await?;
        expect_restored(parent, ground, "2").await
    })
}
