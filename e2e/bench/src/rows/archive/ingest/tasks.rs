//! A build in tasks beside a single one. Two tasks run at a time. Of each step, one is killed half way and one runs twice.

use super::{Cost, FILES, Site};
use crate::tell;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use std::time::Duration;
use strata_e2e::failure::Failure;

pub(super) const NAME: &str = "build_tasks";

pub(super) const PATH: &str = "tasks";

pub(super) async fn measure(site: &Site, single: &Cost) -> Result<(), Failure> {
    let flags = format!("{} --path {PATH}", site.bucket_flags());
    let mut costs = vec![site.load(&format!("plan {flags} --shards {} --tasks {FILES} @/rows", site.shards)).await?];
    for (step, count) in [("sort", FILES), ("build", site.shards.into())] {
        let line = |task: u32| format!("{step} {flags} --work-dir @ --task {task}");
        let first = site.load(&line(0)).await?;
        costs.push(site.load_for(&line(count - 1), Some(Duration::from_secs_f64(first.seconds / 2.0))).await?);
        costs.push(first);
        let tasks = stream::iter((1..count).chain([count - 1])).map(async |task| site.load(&line(task)).await);
        costs.extend(tasks.buffer_unordered(2).try_collect::<Vec<Cost>>().await?);
    }
    costs.push(site.load(&format!("finish {flags}")).await?);
    let (cpu, peak) = (costs.iter().map(|cost| cost.cpu_seconds).sum::<f64>(), costs.iter().map(|cost| cost.peak_mib).fold(0.0, f64::max));
    tell(&format!(
        "bench {NAME} ratio={:.2} ({} rows; CPU time {cpu:.0} s with the killed and doubled tasks, {:.0} s for a single build; at most {peak:.0} MiB)",
        cpu / single.cpu_seconds,
        site.rows,
        single.cpu_seconds
    ));
    Ok(())
}
