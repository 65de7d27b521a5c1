//! One seeded fault at a time, in each kind of file, after a stop and after a kill.
//!
//! `STRATA_FAULTS=2000` sets the number of faults, and `STRATA_FAULTS_SEED` chooses others.

use super::{DEADLINE, FIRST_LOG, Site, accepting, edit, files};
use fastrand::Rng;
use std::{collections::BTreeMap, fs, path::Path};
use strata_e2e::{
    failure::Failure,
    harness::{
        resp::{Connection, Reply},
        wait,
    },
    say::say,
};

/// Parts of file names. A file is of the first kind that it has.
const KINDS: [&str; 11] = [".raftlog", ".rewrite", "log.mark", ".sst", ".blob", "MANIFEST", "CURRENT", "OPTIONS", "STORE", "users", ""];

const BLOCK_BYTES: usize = 4 << 10;

#[derive(Clone, Copy, Debug)]
enum Fault {
    FlippedBit,
    ZeroedBlock,
    Cut,
    Missing,
}

impl Fault {
    const ALL: [Fault; 4] = [Fault::FlippedBit, Fault::ZeroedBlock, Fault::Cut, Fault::Missing];

    /// Returns the byte that it has hit. Headers and ends are hit more often than the rest, and allocated space never.
    fn strike(self, path: &Path, rng: &mut Rng) -> usize {
        let length = fs::read(path).expect("the file is there").iter().rposition(|byte| *byte != 0).map_or(1, |last| last + 1);
        let near = rng.usize(..length.min(100));
        let at = [near, length - 1 - near, rng.usize(..length), rng.usize(..length)][rng.usize(..4)];
        match self {
            Fault::FlippedBit => edit(path, |bytes| bytes[at] ^= 1 << rng.u8(..8)),
            Fault::ZeroedBlock => edit(path, |bytes| bytes.chunks_mut(BLOCK_BYTES).nth(at / BLOCK_BYTES).expect("it is within").fill(0)),
            Fault::Cut => edit(path, |bytes| bytes.truncate(at)),
            Fault::Missing => fs::remove_file(path).expect("the file is removed"),
        }
        at
    }
}

/// A folder to copy, and every value that each of its keys has had.
pub(super) struct Original {
    site: Site,
    values: BTreeMap<String, Vec<String>>,
    rng: Rng,
}

impl Original {
    /// A running node with a password and the keys `old…`.
    async fn begin(flags: &str) -> Result<(Original, Connection), Failure> {
        let mut original = Original { site: Site::new()?, values: BTreeMap::new(), rng: Rng::with_seed(1) };
        let mut client = original.site.start(flags).await?;
        client.expect("ACL SETUSER default >sesame", "OK").await?;
        original.set(&mut client, "old", 600, 100).await?;
        original.set(&mut client, "old-blob", 20, 5_000).await?;
        Ok((original, client))
    }

    /// A folder in which one live table file and one blob file have the keys `old…`, and only the log has the others.
    pub(super) async fn write_flushed() -> Result<Original, Failure> {
        let (mut original, _) = Original::begin("").await?;
        original.site.stop().await?;
        fs::remove_dir_all(original.site.data.join("log")).expect("it is removed");
        let flag = original.site.refuses("", &[]).await?;
        let mut client = original.site.start(&flag).await?;
        client.expect("AUTH sesame", "OK").await?;
        original.set(&mut client, "new", 200, 100).await?;
        original.site.kill();
        fs::remove_dir_all(original.site.data.join("damaged")).expect("the old files are removed");
        Ok(original)
    }

    /// A stopped node with table files, blob files, and a log that has rewritten and reused files.
    pub(super) async fn write() -> Result<Original, Failure> {
        let (mut original, mut client) = Original::begin("--shards 2").await?;
        wait::until(DEADLINE, "the first file of the log is reused", async || {
            original.set(&mut client, "churn", 4, 50_000).await.map_err(|failure| failure.to_string())?;
            if original.site.data.join(FIRST_LOG).exists() { Err("it is there".to_owned()) } else { Ok(()) }
        })
        .await?;
        original.set(&mut client, "new", 200, 100).await?;
        original.site.stop().await.map(|()| original)
    }

    /// Adds writes that only the log has.
    async fn write_and_kill(&mut self) -> Result<(), Failure> {
        let mut client = self.site.start("").await?;
        client.expect("AUTH sesame", "OK").await?;
        for round in 0..20 {
            self.set(&mut client, "new", 5, 100).await?;
            self.set(&mut client, &format!("last{round}"), 5, 100).await?;
        }
        self.site.kill();
        Ok(())
    }

    async fn set(&mut self, client: &mut Connection, prefix: &str, keys: usize, bytes: usize) -> Result<(), Failure> {
        let set = |number| {
            let value: String = (0..bytes / 16).map(|_| format!("{:016x}", self.rng.u64(..))).collect();
            self.values.entry(format!("{prefix}:{number}")).or_default().push(value.clone());
            format!("SET {prefix}:{number} {value}")
        };
        client.run(&(0..keys).map(set).collect::<Vec<_>>()).await.map(drop)
    }

    pub(super) fn copy(&self) -> Result<Site, Failure> {
        let site = Site::new()?;
        for from in files(&self.site.data).into_keys() {
            let to = site.data.join(from.strip_prefix(&self.site.data).expect("it is below"));
            fs::create_dir_all(to.with_file_name("")).and_then(|()| fs::copy(from, to)).map_err(Failure::of("copy a file"))?;
        }
        Ok(site)
    }

    /// Logs in, and returns the replies to a GET of each key and to DBSIZE, or the error that lets nobody in.
    async fn read(&self, client: &mut Connection) -> Result<Vec<Reply>, Failure> {
        match client.call("DBSIZE").await? {
            Reply::Error(error) if !error.starts_with("NOAUTH") => return Ok(vec![Reply::Error(error)]),
            reply => reply.check("a command without the password", "-NOAUTH")?,
        }
        client.expect("AUTH sesame", "OK").await?;
        let (lines, mut replies) =
            (Vec::from_iter(self.values.keys().map(|key| format!("GET {key}")).chain(["DBSIZE".into()])), Vec::new());
        client.send(&lines).await?;
        for _ in lines {
            replies.push(client.read().await?);
        }
        Ok(replies)
    }

    /// Checks that a salvaged node has only values that were written, counts them, and takes more. Returns how many keys lack their last value.
    pub(super) async fn lost_keys(&self, client: &mut Connection) -> Result<usize, Failure> {
        let (replies, mut present, mut latest) = (self.read(client).await?, 0, 0);
        for ((key, values), reply) in self.values.iter().zip(&replies).filter(|(_, reply)| **reply != Reply::Nil) {
            let age = values.iter().rev().position(|value| reply.check(key, value).is_ok());
            latest += usize::from(age.ok_or_else(|| Failure::broken(format!("{key} never was {:.300}", reply.to_string())))? == 0);
            present += 1;
        }
        replies[replies.len() - 1].check("DBSIZE", &present.to_string())?;
        client.expect_each(&[("SET more 1", "OK"), ("DEL more", "1")]).await.map(|()| self.values.len() - latest)
    }

    /// Starts a node on a copy whose file of this name is damaged, and returns the outcome.
    async fn judge(&self, site: &mut Site, name: &str, salvages: bool) -> Result<&'static str, Failure> {
        let before = files(&site.data);
        let mut client = match site.try_start("").await? {
            Ok(client) => client,
            Err(refusal) => {
                Failure::unless(refusal.contains(name), || format!("the refusal does not name the file: {refusal}"))?;
                Failure::unless(files(&site.data) == before, || format!("it has changed the folder before it said: {refusal}"))?;
                let flag = accepting(&refusal)?;
                if !salvages {
                    return Ok("refused");
                }
                let lost = self.lost_keys(&mut site.start(&flag).await?).await?;
                return Ok(if lost == 0 { "refused; salvaged whole" } else { "refused; salvaged in part" });
            }
        };
        let (size, mut outcome) = (self.values.len().to_string(), "right data");
        let wanted = self.values.iter().map(|(key, values)| (&key[..], &values[values.len() - 1])).chain([("DBSIZE", &size)]);
        for ((what, wanted), reply) in wanted.zip(self.read(&mut client).await?) {
            match reply {
                Reply::Error(error) if error.contains(name) => outcome = "replies name the file",
                // RocksDB does not say which blob file a read has failed in.
                Reply::Error(error) if name.ends_with(".blob") && error.starts_with("DAMAGED") && error.contains("/tablets/") => {
                    outcome = "replies name the tablet";
                }
                reply => reply.check(what, wanted)?,
            }
        }
        if outcome != "right data" {
            let flag = site.refuses("--accept-data-loss", &[name]).await?;
            self.lost_keys(&mut site.start(&flag).await?).await?;
        }
        Ok(outcome)
    }
}

fn setting(variable: &str, default: usize) -> usize {
    std::env::var(variable).map_or(default, |text| text.parse().expect("it is a number"))
}

#[tokio::test]
async fn a_single_fault_gives_the_right_data_or_an_error_that_names_the_file() -> Result<(), Failure> {
    let (count, seed) = (setting("STRATA_FAULTS", KINDS.len() * Fault::ALL.len()), setting("STRATA_FAULTS_SEED", 1));
    let (mut original, mut rng) = (Original::write().await?, Rng::with_seed(seed as u64));
    let (mut tally, mut failures) = (BTreeMap::<_, usize>::new(), Vec::new());
    for trial in 0..count {
        if trial == count / 2 {
            original.write_and_kill().await?;
        }
        let (mut site, kind, fault) = (original.copy()?, KINDS[trial % KINDS.len()], Fault::ALL[trial % Fault::ALL.len()]);
        let name = |path: &Path| path.file_name().expect("a file").to_string_lossy().into_owned();
        let mut candidates = files(&site.data);
        candidates.retain(|path, (length, _)| *length > 0 && KINDS.into_iter().find(|kind| name(path).contains(kind)) == Some(kind));
        let Some(path) = rng.choice(candidates.into_keys()) else {
            failures.push(format!("there is no file {kind}"));
            continue;
        };
        let at = fault.strike(&path, &mut rng);
        let outcome = original.judge(&mut site, &name(&path), trial % 3 == 0).await.unwrap_or_else(|failure| {
            failures.push(format!("trial {trial}, {fault:?} at byte {at} of {}: {failure}", path.display()));
            "FAILED"
        });
        let ending = if trial < count / 2 { "stop" } else { "kill" };
        *tally.entry((if kind.is_empty() { "other" } else { kind }, ending, outcome)).or_default() += 1;
    }
    tally.iter().for_each(|((kind, ending, outcome), count)| say(format!("{kind:9} {ending} {count:5} {outcome}")));
    Failure::unless(failures.is_empty(), || failures.join("\n"))
}
