//! The examples of the guide about patterns.

use strata_e2e::{
    failure::Failure,
    harness::{process::Options, resp::Connection},
    place::repository,
    scene::play,
};

#[test]
fn the_patterns_of_the_guide_give_their_replies() -> Result<(), Failure> {
    play("the_patterns_of_the_guide_give_their_replies", Options::three_nodes(8), async |scene| {
        scene.cluster.bootstrap().await?;
        scene.cluster.span_shards(true).await?;
        let guide = std::fs::read_to_string(repository().join("docs/src/guides/patterns.md")).map_err(Failure::of("read the guide"))?;
        let blocks = guide.split("```text\n").skip(1).filter_map(|block| block.split("```").next());
        let (mut client, mut checked) = (Connection::open(scene.cluster.ports(0).plain).await?, 0);
        for line in blocks.flat_map(str::lines) {
            match line.split_once('→') {
                Some((command, reply)) => client.expect(command.trim(), reply.trim()).await.map(|()| checked += 1)?,
                None => client.run(&[line]).await.map(drop)?,
            }
        }
        Failure::unless(checked >= 6, || format!("the guide shows only {checked} replies"))
    })
}
