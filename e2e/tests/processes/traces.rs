//! Traces: what a collector receives from real nodes.

use std::net::Ipv4Addr;
use strata_e2e::{
    failure::Failure,
    harness::{collector::Collector, process::Options},
    scene::{play, play_archived},
    workload::client::Door,
};
use tokio::runtime::Runtime;

/// Has the nodes send to a collector, which runs on a runtime of its own.
fn collect(options: &mut Options, one_in: u32) -> Result<(Runtime, Collector), Failure> {
    let runtime = Runtime::new().map_err(Failure::of("start a runtime"))?;
    let collector = runtime.block_on(async { Collector::start(Ipv4Addr::LOCALHOST) })?;
    options.settings.traces = Some((collector.endpoint.clone(), one_in));
    Ok((runtime, collector))
}

#[test]
fn a_trace_follows_a_command_to_its_leader() -> Result<(), Failure> {
    let mut options = Options::three_nodes(1);
    let (_runtime, collector) = collect(&mut options, 1)?;
    play_archived("a_trace_follows_a_command_to_its_leader", options, async |scene, _| {
        scene.cluster.bootstrap_archived().await?;
        for node in scene.cluster.indexes().cycle().take(30) {
            let mut client = scene.client_of(Door::Plain, node);
            client.ask(redis::cmd("SET").arg("private-key").arg("private-value")).await.map_err(Failure::Broken)?;
            client.ask(&redis::cmd("DBSIZE")).await.map_err(Failure::Broken)?;
        }
        for stage in ["queue", "evaluate", "replicate"] {
            collector.until_paths(&[&format!("command/{stage}"), &format!("command/forward/serve/{stage}")]).await?;
        }
        collector.until_paths(&["command/attempt/forward/serve", "upload/PutObject"]).await?;
        Failure::unless(collector.mentions("dbsize") && !collector.mentions("private"), || "spans hold more or less than names".to_owned())
    })
}

#[test]
fn commands_that_are_not_sampled_leave_no_span() -> Result<(), Failure> {
    let mut options = Options::one_node(1);
    let (_runtime, collector) = collect(&mut options, 10)?;
    play("commands_that_are_not_sampled_leave_no_span", options, async |scene| {
        scene.cluster.bootstrap().await?;
        let (mut client, before) = (scene.client(Door::Plain, 0), collector.traces());
        for _ in 0..1_000 {
            client.ask(&redis::cmd("DBSIZE")).await.map_err(Failure::Broken)?;
        }
        // A node that exits sends what is left.
        scene.cluster.shut_down(0).await?;
        let (traces, paths) = (collector.traces() - before, collector.paths());
        // Six standard deviations.
        Failure::unless((43..=157).contains(&traces), || format!("1,000 commands left {traces} traces"))?;
        Failure::unless(paths.iter().all(|path| path.starts_with("command")), || format!("spans lack their command: {paths:?}"))
    })
}

#[test]
fn the_parts_of_an_upload_are_one_trace() -> Result<(), Failure> {
    let mut options = Options::one_node(1);
    // So that all values end in one file, which is larger than a part.
    options.settings.write_buffer_bytes = 256 << 20;
    let (_runtime, collector) = collect(&mut options, 1)?;
    play_archived("the_parts_of_an_upload_are_one_trace", options, async |scene, _| {
        scene.cluster.bootstrap_archived().await?;
        let (mut client, mut random, mut value) = (scene.client(Door::Plain, 0), fastrand::Rng::with_seed(scene.seed), vec![0; 256 << 10]);
        for key in 0..40 {
            random.fill(&mut value);
            client.ask(redis::cmd("SET").arg(key).arg(&value)).await.map_err(Failure::Broken)?;
        }
        scene.cluster.checkpoint_all().await?;
        collector.until_paths(&["upload/CreateMultipartUpload", "upload/UploadPart", "upload/CompleteMultipartUpload"]).await
    })
}
