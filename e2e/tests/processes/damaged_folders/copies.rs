//! The folder of a running node is copied file by file, with the mark last.

use super::{DEADLINE, FIRST_LOG, Site, files};
use std::{fs, io::ErrorKind};
use strata_e2e::{failure::Failure, harness::wait};

/// Copies the files whose paths contain a text.
fn copy_files(site: &Site, copy: &Site, part: &str) {
    for from in files(&site.data).into_keys().filter(|path| path.to_string_lossy().contains(part)) {
        let to = copy.data.join(from.strip_prefix(&site.data).expect("it is below"));
        let copied = fs::create_dir_all(to.with_file_name("")).and_then(|()| fs::copy(&from, to));
        assert!(copied.as_ref().err().is_none_or(|error| error.kind() == ErrorKind::NotFound), "{from:?}: {copied:?}");
    }
}

#[tokio::test]
async fn a_copy_of_a_running_node_serves_unless_it_has_missed_a_write() -> Result<(), Failure> {
    let (mut site, mut idle, mut busy) = (Site::new()?, Site::new()?, Site::new()?);
    let mut client = site.start("").await?;
    client.expect("SET a 1", "OK").await?;
    // A node syncs its log once more, about a second after its last write.
    let mark = || fs::read(site.data.join("log.mark")).expect("it has a mark");
    wait::until(DEADLINE, "the node writes nothing during a copy and a read", async || {
        let before = mark();
        copy_files(&site, &idle, "");
        client.expect("GET a", "1").await.map_err(|failure| failure.to_string())?;
        copy_files(&site, &idle, "log.mark");
        if mark() == before { Ok(()) } else { Err("its mark has moved".to_owned()) }
    })
    .await?;
    copy_files(&site, &busy, "");
    idle.start("").await?.expect("GET a", "1").await?;

    client.expect("SET b 2", "OK").await?;
    copy_files(&site, &busy, "log.mark");
    let flag = busy.refuses("", &[FIRST_LOG, "copied while its node ran"]).await?;
    busy.start(&flag).await?.expect("MGET a b", "[1 nil]").await
}
