//! Rows on a real Kubernetes. This program brings up a lab and starts itself again within its network, as the scenarios over Kubernetes do.

use super::replication::splits;
use crate::{Wish, tell};
use strata_e2e::{
    failure::Failure,
    harness::kubernetes::lab::{Lab, Lifetime},
};

pub mod many_clusters;
pub mod old_archive;
pub mod plain_port;
pub mod scale_out;
pub mod skew;

/// The rows that run on the lab.
pub(crate) const ROWS: [&str; 7] =
    [splits::ON_LAB, splits::OF_ROWS, plain_port::NAME, many_clusters::NAME, scale_out::NAME, old_archive::NAME, skew::NAME];

/// Outside: brings up a lab that goes with this process, and has the row measured within it.
pub(crate) async fn raise(wish: &Wish, row: &str) -> Result<(), Failure> {
    let name = format!("bench-{}", std::process::id());
    let (lab, seconds) = Lab::up(&name, Lifetime::OfThisProcess).await?;
    tell(&format!("  {row}: a Kubernetes of three machines is up after {seconds:.0} s"));
    let mut arguments = vec![row.to_owned(), format!("--lab={name}"), format!("--scale-mib={}", wish.scale_mib)];
    arguments.extend([format!("--quiet-minutes={}", wish.quiet_minutes), format!("--log-objects={}", wish.log_objects)]);
    arguments.extend([format!("--seconds={}", wish.length.as_secs_f64()), format!("--warm-seconds={}", wish.warm.as_secs_f64())]);
    arguments.extend([
        format!("--rounds={}", wish.rounds),
        format!("--shards={}", wish.shards),
        format!("--split-rows={}", wish.split_rows),
    ]);
    arguments.extend([format!("--value-bytes={}", wish.value_bytes), format!("--write-keys={}", wish.write_keys)]);
    arguments.extend(wish.copy_mib_per_second.map(|mib| format!("--copy-mib-per-second={mib}")));
    let status = lab.enter(&arguments)?;
    lab.down().await?;
    Failure::unless(status.success(), || format!("{row} ended with {status}"))
}

/// Inside: measures the row that is named.
pub async fn measure(wish: &Wish, lab: &Lab) -> Result<(), Failure> {
    if wish.has(plain_port::NAME) {
        return plain_port::measure(wish, lab).await;
    }
    if wish.has(splits::ON_LAB) {
        return splits::on_lab(wish, lab).await;
    }
    if wish.has(splits::OF_ROWS) {
        return splits::of_rows(wish, lab).await;
    }
    if wish.has(skew::NAME) {
        return skew::measure(wish, lab).await;
    }
    if wish.has(many_clusters::NAME) {
        return many_clusters::measure(lab).await;
    }
    if wish.has(scale_out::NAME) { scale_out::measure(wish, lab).await } else { old_archive::measure(wish, lab).await }
}
