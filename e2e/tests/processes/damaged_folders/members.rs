//! The damaged folder is that of a cluster's member.

use super::{DEADLINE, FIRST_LOG, edit, files, flip_in};
use std::fs;
use strata_e2e::{
    failure::Failure,
    harness::{process::Options, resp::Connection, wait},
    scene::play,
};
use strata_node_api::OrderKind;

#[test]
fn a_damaged_log_or_identity_quarantines_the_store_until_its_loss_is_accepted() -> Result<(), Failure> {
    play("a_damaged_log_or_identity_quarantines_the_store_until_its_loss_is_accepted", Options::one_node(1), async |scene| {
        let cluster = &mut scene.cluster;
        cluster.bootstrap().await?;
        let (data, port) = (cluster.disk(0), cluster.ports(0).plain);
        Connection::open(port).await?.expect_each(&[("SET a kept", "OK"), ("SET b flipped", "OK"), ("SET c behind", "OK")]).await?;
        cluster.kill(0);
        flip_in(&data.join(FIRST_LOG), "flipped");
        let data_files = || Vec::from_iter(files(&data).into_iter().filter(|(path, _)| !path.with_extension("").ends_with("STORE")));
        let locks_out_older_builds = || fs::read_to_string(data.join("STORE")).expect("it is there").contains("quarantined");
        let before = data_files();
        let quarantine = cluster.restart(0).await?.integrity.quarantine.unwrap_or_default();
        assert!(quarantine.contains(FIRST_LOG), "{quarantine:?}");
        assert_eq!(cluster.restart(0).await?.integrity.quarantine.as_ref(), Some(&quarantine));
        assert_eq!(data_files(), before);
        assert!(locks_out_older_builds());

        // A file is in the way of the salvage.
        ["damaged", "ACCEPT-LOSS"].iter().for_each(|name| fs::write(data.join(name), "").expect("it is written"));
        let quarantine = cluster.restart(0).await?.integrity.quarantine.unwrap_or_default();
        assert!(quarantine.contains("the salvage has failed"), "{quarantine:?}");
        fs::remove_file(data.join("damaged")).expect("it is removed");
        assert_eq!(data_files(), before);

        let _may_end_before_it_answers = cluster.order(0, OrderKind::AcceptLoss { quarantine }).await;
        wait::until(DEADLINE, "the node exits", async || cluster.check_alive().err().map(drop).ok_or("it runs".to_owned())).await?;
        for count in ["1", "2"] {
            assert_eq!(cluster.restart(0).await?.integrity.quarantine, None);
            assert!(!locks_out_older_builds());
            Connection::open(port).await?.expect_each(&[("MGET a b c", "[kept nil nil]"), ("INCR count", count)]).await?;
        }
        assert!(data.join("damaged/1").join(FIRST_LOG).exists());

        cluster.kill(0);
        ["STORE", "STORE.copy"].iter().for_each(|name| flip_in(&data.join(name), "epoch"));
        assert!(cluster.restart(0).await?.integrity.quarantine.is_some_and(|reason| reason.contains("STORE")));
        Ok(())
    })
}

#[test]
fn a_member_without_its_stored_users_lets_nobody_in_until_it_has_them() -> Result<(), Failure> {
    play("a_member_without_its_stored_users_lets_nobody_in_until_it_has_them", Options::three_nodes(1), async |scene| {
        let cluster = &mut scene.cluster;
        cluster.bootstrap().await?;
        let (users, port) = (cluster.disk(0).join("users"), cluster.ports(0).plain);
        Connection::open(port).await?.expect_each(&[("SET secret 1", "OK"), ("ACL SETUSER default >sesame", "OK")]).await?;
        cluster.kill_all(&[0, 1, 2]);
        let stored = fs::read(&users).expect("they are stored");
        edit(&users, Vec::clear);
        cluster.restart(0).await?;
        let mut early = Connection::open(port).await?;
        early.expect("ACL WHOAMI", "-").await?;
        cluster.restart_all().await?;
        cluster.until_whole().await?;
        early.expect_each(&[("GET secret", "-NOAUTH"), ("AUTH sesame", "OK"), ("GET secret", "1")]).await?;
        assert_eq!(fs::read(&users).ok(), Some(stored));

        cluster.kill(0);
        cluster.empty_disk(0)?;
        cluster.restart(0).await?;
        let mut early = Connection::open(port).await?;
        early.expect("PING", "PONG").await?;
        cluster.replace_store(0).await?;
        early.expect("GET secret", "-NOAUTH").await
    })
}
