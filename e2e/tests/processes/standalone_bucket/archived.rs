//! `--path`: a standalone node that archives, and restores itself.

use super::{START_DEADLINE, Site, bucket, only_read};
use rustix::process::Signal;
use strata_base::rfc3339;
use strata_e2e::{
    failure::Failure,
    harness::{archive::unix_millis, folder::copy, process::Options, s3_proxy::Mode, wait},
    scene::{Ground, play_archived},
};

pub(super) const ARCHIVED: (&str, &str) = ("WAITARCHIVED 30000", "1");

/// Starts a node and kills it as soon as each of these is in its folder.
async fn kill_at(site: &mut Site, flags: &str, signs: &[(&str, &str)]) -> Result<(), Failure> {
    for (file, words) in signs {
        site.launch(flags)?;
        wait::until(START_DEADLINE, &format!("{file} says {words:?}"), async || {
            let path = site.data.join(file);
            let is_there = path.exists() && std::fs::read_to_string(path).unwrap_or_default().contains(words);
            if is_there { Ok(()) } else { Err(site.said()) }
        })
        .await?;
        site.ward = None;
    }
    Ok(())
}

const STEPS: [(&str, &str); 4] = [("STORE", ""), ("founding.json", ""), ("STORE", "standalone"), ("STORE", "mayContinue")];

#[test]
fn a_standalone_node_restores_itself_after_the_loss_of_its_folder() -> Result<(), Failure> {
    play_archived("a_standalone_node_restores_itself_after_the_loss_of_its_folder", Options::one_node(1), async |scene, ground| {
        let (flags, parent) = (bucket(ground, "--path alone"), scene.cluster.folder());
        let (mut lost, mut heir) = (Site::new(parent, "lost")?, Site::new(parent, "heir")?);
        kill_at(&mut lost, &flags, &STEPS).await?;
        lost.start(&flags).await?;
        lost.expect(&[("MSET a 1 b 2 gone 3", "OK"), ("RPUSH list x y", "2"), ("INCR count", "1")]).await?;
        lost.start(&flags).await?;
        lost.expect(&[("DEL gone", "1"), ("INCR count", "2"), ARCHIVED]).await?;
        lost.signal(Signal::STOP)?;

        kill_at(&mut heir, &flags, &STEPS).await?;
        heir.start(&flags).await?;
        heir.until_said("waiting 90 s").await?;
        heir.expect(&[("DBSIZE", "4"), ("GET b", "2"), ("LINDEX list 1", "y"), ("GET gone", "nil"), ("INCR count", "3"), ARCHIVED]).await?;
        heir.start(&flags).await?;
        heir.expect(&[("RENAME a c", "OK"), ARCHIVED]).await?;
        heir.ward = None;

        // The lost node turns up again, when nobody else runs.
        let before = ground.proxy.traffic();
        lost.signal(Signal::CONT)?;
        lost.until_fenced("has taken the archive's path over").await?;
        lost.refuses(&flags, &["has taken alone over", "--serve-unarchived"]).await?;
        let mut look = Site::new(parent, "look")?;
        look.start(&bucket(ground, "--from alone")).await?;
        look.expect(&[("DBSIZE", "4"), ("GET count", "3"), ("GET c", "1")]).await?;
        only_read(&ground.proxy.traffic().since(&before))
    })
}

#[test]
fn a_second_node_does_not_take_the_path_of_one_that_writes() -> Result<(), Failure> {
    play_archived("a_second_node_does_not_take_the_path_of_one_that_writes", Options::one_node(1), async |scene, ground| {
        let (flags, parent) = (bucket(ground, "--path alone"), scene.cluster.folder());
        let (mut first, mut second) = (Site::new(parent, "first")?, Site::new(parent, "second")?);
        first.start(&flags).await?;
        first.expect(&[("SET early 1", "OK"), ARCHIVED]).await?;
        let owner = || std::fs::read(ground.store.object("alone/OWNER")).map_err(Failure::of("read OWNER"));
        let before = owner()?;
        second.launch(&flags)?;
        second.until_said("waiting 90 s").await?;
        // Its heartbeat stops, so the watch alone would let the second node in, without this write.
        first.expect(&[("SET late 1", "OK"), ARCHIVED]).await?;
        first.ward = None;
        second.until_refused(&["another node has written to alone", "remove the folder"]).await?;
        second.refuses(&flags, &["another node has written to alone"]).await?;
        Failure::unless(owner()? == before, || "the path has another owner".to_owned())
    })
}

#[test]
fn an_archived_folder_writes_only_to_its_own_archive() -> Result<(), Failure> {
    play_archived("an_archived_folder_writes_only_to_its_own_archive", Options::one_node(1), async |scene, ground| {
        let (flags, parent) = (bucket(ground, "--path alone"), scene.cluster.folder());
        let (mut node, mut old) = (Site::new(parent, "node")?, Site::new(parent, "old")?);
        let other = Ground::start(scene.seed).await?;
        node.start(&flags).await?;
        node.expect(&[("INCR count", "1"), ARCHIVED]).await?;
        node.ward = None;
        copy(&node.data, &old.data)?;
        node.refuses("", &["is archived", "--path alone"]).await?;
        node.refuses(&bucket(ground, "--path other"), &["is archived", "--path alone"]).await?;
        node.refuses(&bucket(ground, "--from alone"), &["is archived", "--path alone"]).await?;
        let elsewhere = bucket(&other, "--path alone");
        node.refuses(&elsewhere, &[&other.proxy.endpoint(), "does not hold the current archive"]).await?;

        copy(&ground.store.object("alone"), &other.store.object("alone"))?;
        for count in ["2", "3"] {
            node.start(&flags).await?;
            node.expect(&[("INCR count", count), ARCHIVED]).await?;
        }
        node.refuses(&elsewhere, &["does not hold the current archive", "older copy"]).await?;
        node.refuses("", &["is archived", &ground.proxy.endpoint()]).await?;
        node.start(&format!("{elsewhere} --serve-unarchived")).await?;
        node.expect(&[("INCR count", "4"), ("WAITARCHIVED 300", "0")]).await?;
        node.until_said("does not hold the current archive").await?;
        node.ward = None;
        only_read(&other.proxy.traffic())?;
        old.refuses(&flags, &["older than its archive"]).await?;

        ground.proxy.set_mode(Mode::Refuse);
        node.start(&flags).await?;
        node.expect(&[("INCR count", "5")]).await?;
        ground.proxy.set_mode(Mode::Pass);
        node.expect(&[ARCHIVED]).await?;
        let mut look = Site::new(parent, "look")?;
        look.start(&bucket(ground, "--from alone")).await?;
        look.expect(&[("GET count", "5")]).await
    })
}

#[test]
fn a_retention_moves_the_earliest_state_of_a_standalone_archive() -> Result<(), Failure> {
    play_archived("a_retention_moves_the_earliest_state_of_a_standalone_archive", Options::one_node(1), async |scene, ground| {
        let (mut node, mut look) = (Site::new(scene.cluster.folder(), "node")?, Site::new(scene.cluster.folder(), "look")?);
        node.start(&bucket(ground, "--path alone --retention 24h")).await?;
        node.expect(&[("SET a 1", "OK"), ARCHIVED]).await?;
        wait::until(START_DEADLINE, "the archive has a floor", async || {
            let keys = ground.store.keys("alone").map_err(|failure| failure.to_string())?;
            let has_floor = |key: &String| std::fs::read_to_string(ground.store.object(key)).is_ok_and(|text| text.contains("floorMs"));
            if keys.iter().any(has_floor) { Ok(()) } else { Err(node.said()) }
        })
        .await?;
        let too_early = rfc3339(unix_millis() - 25 * 3_600_000);
        look.refuses(&bucket(ground, &format!("--from alone --at {too_early}")), &["does not keep that state"]).await
    })
}

#[test]
fn a_folder_with_data_gets_an_archive() -> Result<(), Failure> {
    play_archived("a_folder_with_data_gets_an_archive", Options::one_node(1), async |scene, ground| {
        let (flags, parent) = (bucket(ground, "--path added"), scene.cluster.folder());
        let (mut node, mut other) = (Site::new(parent, "node")?, Site::new(parent, "other")?);
        node.start("").await?;
        node.expect(&[("MSET a 1 b 2", "OK"), ("INCR count", "1")]).await?;
        other.start(&bucket(ground, "--path taken")).await?;
        node.refuses(&bucket(ground, "--path taken"), &["taken holds an archive", "holds other data"]).await?;
        node.refuses(&bucket(ground, "--from taken"), &["holds other data", "--data"]).await?;
        node.start("").await?;

        kill_at(&mut node, &flags, &STEPS[1..]).await?;
        node.start(&flags).await?;
        node.expect(&[("INCR count", "2"), ARCHIVED]).await?;
        node.ward = None;
        let mut look = Site::new(parent, "look")?;
        look.start(&bucket(ground, "--from added")).await?;
        look.expect(&[("DBSIZE", "3"), ("GET b", "2"), ("GET count", "2")]).await
    })
}

#[test]
fn a_clean_stop_archives_the_last_write_and_a_copy_keeps_the_stored_password() -> Result<(), Failure> {
    let name = "a_clean_stop_archives_the_last_write_and_a_copy_keeps_the_stored_password";
    play_archived(name, Options::one_node(1), async |scene, ground| {
        let (flags, parent) = (bucket(ground, "--path alone"), scene.cluster.folder());
        let (mut node, mut copy) = (Site::new(parent, "node")?, Site::new(parent, "copy")?);
        node.start(&flags).await?;
        node.expect(&[("SET first 1", "OK"), ARCHIVED]).await?;
        node.start(&flags).await?;
        wait::until(START_DEADLINE, "a restart brings the first checkpoint", async || {
            let keys = ground.store.keys("alone").map_err(|failure| failure.to_string())?;
            keys.iter().any(|key| key.contains("/file/")).then_some(()).ok_or_else(|| format!("{keys:?}"))
        })
        .await?;
        node.expect(&[("SET last 2", "OK"), ("ACL SETUSER default resetpass >secret", "OK")]).await?;
        node.signal(Signal::TERM)?;
        node.until_said("exiting").await?;

        copy.launch(&bucket(ground, "--from alone"))?;
        // This client is there before the node is ready.
        wait::until(START_DEADLINE, "the copy answers", async || match copy.client().ask(redis::cmd("GET").arg("last")).await {
            Err(error) if !error.contains("NOAUTH") => Err(error),
            answer => Ok(Failure::unless(answer.is_err(), || format!("without a password GET gives {answer:?}"))),
        })
        .await??;
        copy.expect(&[("AUTH secret", "OK"), ("GET last", "2")]).await
    })
}

#[test]
fn a_folder_whose_bucket_is_gone_begins_a_new_archive() -> Result<(), Failure> {
    play_archived("a_folder_whose_bucket_is_gone_begins_a_new_archive", Options::one_node(1), async |scene, ground| {
        let (parent, other) = (scene.cluster.folder(), Ground::start(scene.seed).await?);
        let (mut node, mut look) = (Site::new(parent, "node")?, Site::new(parent, "look")?);
        node.start(&bucket(ground, "--path alone")).await?;
        node.expect(&[("SET old 1", "OK"), ARCHIVED]).await?;
        node.ward = None;
        copy(&ground.store.object("alone"), &other.store.object("used"))?;
        ground.proxy.set_mode(Mode::Refuse);

        node.refuses(&bucket(&other, "--path alone --abandon alone"), &["names the old path"]).await?;
        node.refuses(&bucket(&other, "--path anew --abandon mistyped"), &["--abandon mistyped does not match", "--abandon alone"]).await?;
        node.refuses(&bucket(&other, "--path alone/anew --abandon alone"), &["outside it"]).await?;
        look.refuses(&bucket(&other, "--path anew --abandon alone"), &["correct --data"]).await?;
        node.refuses(&bucket(&other, "--path used --abandon alone"), &["is not empty"]).await?;
        for count in ["1", "2"] {
            node.start(&bucket(&other, "--path anew --abandon alone")).await?;
            node.expect(&[("INCR count", count), ARCHIVED]).await?;
        }
        ground.proxy.set_mode(Mode::Pass);
        look.start(&bucket(&other, "--from anew")).await?;
        look.expect(&[("GET old", "1"), ("GET count", "2")]).await
    })
}
