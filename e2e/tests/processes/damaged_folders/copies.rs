//! The folder of a running node is copied file by file, with the mark last.

use super::{FIRST_LOG, Site, files};
use std::fs;
use strata_e2e::failure::Failure;

/// Copies the files whose paths contain a text.
fn copy_files(site: &Site, copy: &Site, part: &str) {
    for from in files(&site.data).into_keys().filter(|path| path.to_string_lossy().contains(part)) {
        let to = copy.data.join(from.strip_prefix(&site.data).expect("it is below"));
        let copied = fs::create_dir_all(to.with_file_name("")).and_then(|()| fs::copy(&from, to));
        assert!(copied.is_ok() || !from.exists(), "{from:?}: {copied:?}");
    }
}

#[tokio::test]
async fn a_copy_of_a_running_node_serves_unless_it_has_missed_a_write() -> Result<(), Failure> {
    let (mut site, mut idle, mut busy) = (Site::new()?, Site::new()?, Site::new()?);
    let mut client = site.start("").await?;
    client.expect("SET a 1", "OK").await?;
    copy_files(&site, &idle, "");
    copy_files(&site, &busy, "");
    client.expect("GET a", "1").await?;
    copy_files(&site, &idle, "log.mark");
    idle.start("").await?.expect("GET a", "1").await?;

    client.expect("SET b 2", "OK").await?;
    copy_files(&site, &busy, "log.mark");
    let flag = busy.refuses("", &[FIRST_LOG, "copied while its node ran"]).await?;
    busy.start(&flag).await?.expect("MGET a b", "[1 nil]").await
}
