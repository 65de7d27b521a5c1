//! The operator's probe, a node and `remove-archive` on imitations of other stores.

use super::{START_DEADLINE, Site, archived::ARCHIVED, bucket};
use std::path::Path;
use strata_archive::{
    Place,
    store::{Credentials, Request, S3Options},
};
use strata_e2e::{
    failure::Failure,
    harness::{child::Ward, node_process::node_binary, object_store::BUCKET, process::Options, s3_proxy::Habits, wait},
    scene::{Ground, play_archived},
};
use strata_operator::{
    bucket::{Access, objects},
    controllers::object_store::{Depth, probe},
};

#[test]
fn an_archive_works_with_the_habits_of_gcs() -> Result<(), Failure> {
    check("an_archive_works_with_the_habits_of_gcs", Habits::Gcs)
}

#[test]
fn an_archive_works_with_the_habits_of_r2() -> Result<(), Failure> {
    check("an_archive_works_with_the_habits_of_r2", Habits::R2)
}

#[test]
fn an_archive_works_without_crc32() -> Result<(), Failure> {
    check("an_archive_works_without_crc32", Habits::NoCrc32)
}

fn check(name: &'static str, habits: Habits) -> Result<(), Failure> {
    play_archived(name, Options::one_node(1), async |scene, _| {
        let (ground, parent) = (Ground::with_habits(scene.seed, Some(habits)).await?, scene.cluster.folder());
        passes_the_probe(&ground).await?;

        let (mut node, mut copy) = (Site::new(parent, "node")?, Site::new(parent, "copy")?);
        for count in ["1", "2"] {
            node.start(&bucket(&ground, "--path alone")).await?;
            node.expect(&[("INCR count", count), ARCHIVED]).await?;
        }
        drop(node);
        copy.start(&bucket(&ground, "--from alone")).await?;
        copy.expect(&[("GET count", "2")]).await?;
        drop(copy);

        // A removal first watches the path for 90 s, so only `make stores` goes on.
        if Habits::chosen()? == Some(habits) { is_removed(&ground, &parent.join("removal.log")).await } else { Ok(()) }
    })
}

async fn passes_the_probe(ground: &Ground) -> Result<(), Failure> {
    let (user, key) = (ground.store.user(), "strata-probe/uid");
    let (id, secret) = user.split_once(':').expect("an id and a secret");
    let access = Access {
        place: Place { store: ground.proxy.endpoint(), bucket: BUCKET.to_owned() },
        region: "us-east-1".to_owned(),
        credentials: Credentials::given(id, secret),
        options: S3Options::default(),
        granted: Vec::new(),
        version: "1".to_owned(),
        source: None,
    };
    let store = objects(&access, &access.place);
    probe(&*store, key, Depth::Multipart).await.map_err(Failure::of("probe the bucket"))?;
    Failure::unless(!store.is_versioned(), || "a bucket without versioning counts as versioned".to_owned())?;
    is_empty(ground, key)?;
    store.call(Request::Delete { key: key.to_owned() }).await.map(drop).map_err(Failure::of("delete an absent key"))
}

async fn is_removed(ground: &Ground, log: &Path) -> Result<(), Failure> {
    let line = format!("remove-archive {}", bucket(ground, "--path alone --delete"));
    let mut removal = Ward::start(&node_binary()?, line.split_whitespace(), log)?;
    let status = wait::until(START_DEADLINE, "the removal ends", async || removal.ended().ok_or_else(|| "it runs".to_owned())).await?;
    let said = std::fs::read_to_string(log).unwrap_or_default();
    Failure::unless(status.success() && said.contains("removed alone"), || format!("the removal ended with {status}: {said}"))?;
    is_empty(ground, "alone/")
}

fn is_empty(ground: &Ground, prefix: &str) -> Result<(), Failure> {
    let left = ground.store.keys(prefix)?;
    Failure::unless(left.is_empty(), || format!("objects are left behind: {left:?}"))
}
