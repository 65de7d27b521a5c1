//! The flags of a standalone node.

use crate::{
    cli::{bucket_arguments::BucketArguments, run::Failure},
    config::{self, Auth, ClientTls, Config, Listen},
    limits::COMPACTION_BYTES_PER_SECOND_MIN,
    sizing::parse_size,
};
use clap::{ArgGroup, Args, builder::Resettable};
use std::{
    net::{IpAddr, Ipv4Addr, SocketAddr},
    path::PathBuf,
};
use strata_base::FeatureLevel;
use strata_founding::{
    Moment, Role, Settings, Wish,
    limits::{RETENTION_MILLIS_MIN, SHARDS_MAX},
};
use strata_kv::connection::settings::KEEPALIVE_SECONDS;
use strata_node_api::ArchivePlace;

/// The heading of the flags about buckets in `--help`.
const BUCKET: &str = "Bucket";

/// What a standalone node is told.
#[derive(Args)]
#[command(mut_args(|flag| flag.required_unless_present(Resettable::Reset)))]
#[command(mut_arg("path", |flag| flag.help("Archive to this path in the bucket; an empty data folder is first restored from it")))]
#[command(group(ArgGroup::new("moment").args(["at", "backup"])))]
pub struct Arguments {
    /// Data folder; created if it does not exist
    #[arg(long, value_name = "DIR", default_value = "strata-data")]
    data: PathBuf,
    /// Port for Redis clients
    #[arg(long, default_value_t = 6379)]
    port: u16,
    /// Port for Redis Cluster clients [default: --port plus 1]
    #[arg(long, value_name = "PORT")]
    cluster_port: Option<u16>,
    /// Address to listen on; with 0.0.0.0 (IPv4) or :: (IPv4 and IPv6) other machines can connect, so set a password
    #[arg(long, value_name = "ADDRESS", default_value_t = IpAddr::V4(Ipv4Addr::LOCALHOST))]
    bind: IpAddr,
    /// Close the connection of a client that is silent for so long, unless it subscribes or is blocked; 0 for never
    #[arg(long, value_name = "SECONDS", default_value_t = 0)]
    timeout: u32,
    /// Probe a quiet client connection by TCP keepalive after so long; 0 for never
    #[arg(long, value_name = "SECONDS", default_value_t = KEEPALIVE_SECONDS)]
    tcp_keepalive: u32,
    /// Memory that the node may use, page cache included, such as 8GiB [default: the container's limit, else a quarter of the machine's]
    #[arg(long, value_name = "SIZE", value_parser = parse_size)]
    memory: Option<u64>,
    /// Maximum that flushes and compactions write per second, such as 80MiB [default: 128MiB for every four CPUs, at least 256MiB]
    #[arg(long, value_name = "SIZE", value_parser = parse_rate)]
    compaction_rate: Option<u64>,
    /// Number of shards of a new data folder, up to 256. With more than one, writes can use several cores, and keys that are used together must share a hash slot, as in a cluster [default: the folder's number; 1 for a new one]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=i64::from(SHARDS_MAX)))]
    pub(super) shards: Option<u16>,
    /// Raise the data folder to this feature level; builds without it then refuse the folder [default: the folder's level; the newest for a new one]
    #[arg(long, value_name = "N")]
    pub(super) feature_level: Option<FeatureLevel>,
    /// Turn on the change stream `__changes__`, until a start with --no-changes. Its history is in the bucket; without one, only the last few thousand writes are kept
    #[arg(long)]
    pub(super) changes: bool,
    /// Read all files this often to find damage, such as 90s, 30m, 12h or 7d; 0 for never
    #[arg(long, value_name = "PERIOD", default_value = "7d", value_parser = parse_seconds)]
    scrub_interval: u64,
    /// File with the password that clients must use
    #[arg(long, value_name = "FILE")]
    password_file: Option<PathBuf>,
    /// File with users, in the format of Redis's ACL file
    #[arg(long, value_name = "FILE")]
    users_file: Option<PathBuf>,
    /// Certificate in PEM; with it both ports require TLS
    #[arg(long, value_name = "FILE", requires = "tls_key")]
    tls_certificate: Option<PathBuf>,
    /// Its private key in PEM
    #[arg(long, value_name = "FILE", requires = "tls_certificate")]
    tls_key: Option<PathBuf>,
    /// Authorities of which clients must show a certificate, in PEM
    #[arg(long, value_name = "FILE", requires = "tls_certificate")]
    tls_client_ca: Option<PathBuf>,
    /// End the change stream; its consumers will have to read all keys again
    #[arg(long, conflicts_with = "changes")]
    pub(super) no_changes: bool,
    /// Go on with what is left of a damaged data folder, and keep the damaged files. Without CODE: read all files, and state the loss and its code
    #[arg(long, value_name = "CODE", num_args = 0..=1, default_missing_value = "")]
    pub(super) accept_data_loss: Option<String>,
    /// Serve a scratch copy of the archive at this path in the bucket: a cluster's, a standalone node's or a bulk load. Nothing is written there
    #[arg(long, value_name = "PATH", help_heading = BUCKET, conflicts_with_all = ["path", "feature_level", "retention", "serve_unarchived"])]
    from: Option<String>,
    /// Copy the state at this time, such as 2026-03-01T12:00:00Z [default: the latest state]
    #[arg(long, value_name = "TIME", help_heading = BUCKET, value_parser = parse_time)]
    at: Option<u64>,
    /// Copy the backup of this name
    #[arg(long, value_name = "NAME", help_heading = BUCKET)]
    backup: Option<String>,
    /// If a gap or the end of the archive keeps a shard from reaching --at or --backup, copy as much as there is
    #[arg(long, help_heading = BUCKET)]
    restore_to_latest: bool,
    /// Table of the copy that clients see, unless their user is bound to another one [default: default]
    #[arg(long, value_name = "NAME", help_heading = BUCKET)]
    pub(super) table: Option<String>,
    /// Delete from the archive what only restores to older states need, such as 168h or 7d; at least 24h [default: delete nothing]
    #[arg(long, value_name = "PERIOD", help_heading = BUCKET, value_parser = parse_retention)]
    retention: Option<u64>,
    /// Apply --retention also to what was archived before the folder was last restored; needs feature level 8
    #[arg(long, help_heading = BUCKET, requires = "retention", conflicts_with = "from")]
    trim_earlier_incarnations: bool,
    /// Start although the bucket lacks this folder's archive, holds a newer one, or has another owner; writes are then not archived
    #[arg(long, help_heading = BUCKET)]
    serve_unarchived: bool,
    /// Give up this folder's archive at OLD_PATH, and begin a new one at --path, which must be another, empty path. Nothing is deleted
    #[arg(long, value_name = "OLD_PATH", help_heading = BUCKET, conflicts_with = "serve_unarchived")]
    pub(super) abandon: Option<String>,
    /// How long to retry failures of the bucket before the start fails, in seconds
    #[arg(long, value_name = "SECONDS", help_heading = BUCKET, default_value_t = 30)]
    patience_seconds: u64,
    #[command(flatten, next_help_heading = BUCKET)]
    bucket: BucketArguments,
}

impl Arguments {
    /// The configuration of a node that has no peers.
    pub(super) fn config(&self) -> Result<Config, Failure> {
        let next = if self.port == 0 { Some(0) } else { self.port.checked_add(1) };
        let cluster_port = self.cluster_port.or(next).ok_or("--port 65535 leaves no port for Redis Cluster clients: set --cluster-port")?;
        let at = |port| SocketAddr::new(self.bind, port);
        let listen = Listen { plain: at(self.port), cluster: at(cluster_port), ..Listen::default() };
        let mut config = Config::without_peers(self.data.clone(), listen);
        config.auth = Auth { password_file: self.password_file.clone(), users_file: self.users_file.clone() };
        let tls = |(certificate, key)| ClientTls { certificate, key, client_ca: self.tls_client_ca.clone(), optional: false };
        config.client_tls = self.tls_certificate.clone().zip(self.tls_key.clone()).map(tls);
        config.limits.memory_bytes = self.memory;
        config.limits.compaction_bytes_per_second = self.compaction_rate;
        config.scrub.interval_seconds = self.scrub_interval;
        (config.limits.client_idle_seconds, config.limits.client_keepalive_seconds) = (self.timeout, self.tcp_keepalive);
        config.archive = self.archive()?;
        Ok(config)
    }

    fn archive(&self) -> Result<Option<config::Archive>, Failure> {
        let (is_archived, is_copy) = (self.bucket.path().is_some(), self.from.is_some());
        if !is_copy && (self.at.is_some() || self.backup.is_some() || self.table.is_some()) {
            return Err("--at, --backup and --table are for a scratch copy: name its source with --from, in place of --path".into());
        }
        if self.restore_to_latest && self.at.is_none() && self.backup.is_none() {
            return Err("--restore-to-latest is for a copy with --at or --backup: leave it out for the latest state".into());
        }
        if !is_archived && (self.retention.is_some() || self.serve_unarchived) {
            return Err("--retention and --serve-unarchived are for a node that archives: add --path".into());
        }
        if self.abandon.as_ref().is_some_and(|old| self.bucket.path().is_none_or(|new| format!("{new}/").starts_with(&format!("{old}/")))) {
            return Err("--abandon names the old path: name one outside it for the new archive with --path".into());
        }
        match self.from.as_deref().or(self.bucket.path()) {
            Some(path) => {
                let archive = self.bucket.settings_at(path)?;
                Ok(Some(config::Archive { endpoint: archive.endpoint.trim_end_matches('/').to_owned(), ..archive }))
            }
            None if self.bucket.is_empty() => Ok(None),
            None => Err("a bucket is named, but no path in it: add --path to archive there, or --from to serve a copy".into()),
        }
    }

    /// What the flags ask of the bucket of their configuration.
    pub(super) fn wish(&self, config: &Config) -> Option<Wish> {
        let config::Archive { endpoint, bucket, path, .. } = config.archive.clone()?;
        let moment = self.at.map(Moment::Time).or(self.backup.clone().map(Moment::Backup)).unwrap_or(Moment::Latest);
        let role = if self.from.is_some() { Role::Scratch(moment) } else { Role::Archived };
        Some(Wish { role, archive: ArchivePlace { store: endpoint, bucket, path }, restores_to_latest: self.restore_to_latest })
    }

    /// Refuses a flag that would do nothing at the folder's level.
    pub(super) fn check_level(&self, level: FeatureLevel) -> Result<(), Failure> {
        let needed = FeatureLevel::EARLIER_INCARNATIONS;
        if self.trim_earlier_incarnations && level < needed {
            return Err(format!("--trim-earlier-incarnations needs feature level {needed}: add --feature-level {needed}").into());
        }
        Ok(())
    }

    pub(super) fn settings(&self) -> Settings {
        let patience_ms = self.patience_seconds.saturating_mul(1_000);
        Settings {
            patience_ms,
            retention_ms: self.retention,
            trims_earlier: self.trim_earlier_incarnations,
            serves_unarchived: self.serve_unarchived,
            shards: self.shards.unwrap_or(1),
        }
    }
}

/// Reads a time of RFC 3339, as milliseconds since the Unix epoch.
fn parse_time(text: &str) -> Result<u64, String> {
    let millis = chrono::DateTime::parse_from_rfc3339(text).ok().and_then(|time| u64::try_from(time.timestamp_millis()).ok());
    millis.ok_or_else(|| "write a date, a time and a zone, such as 2026-03-01T12:00:00Z or 2026-03-01T13:00:00+01:00".to_owned())
}

/// Reads a period, as seconds. A bare number is seconds, too.
fn parse_seconds(text: &str) -> Result<u64, String> {
    let of = |(unit, seconds): (&str, u64)| text.strip_suffix(unit)?.parse::<u64>().ok()?.checked_mul(seconds);
    let seconds = [("", 1), ("s", 1), ("m", 60), ("h", 3_600), ("d", 24 * 3_600)].into_iter().find_map(of);
    seconds.ok_or_else(|| "write a number and a unit, such as 90s, 30m, 12h or 7d".to_owned())
}

/// Reads hours or days, as milliseconds.
fn parse_retention(text: &str) -> Result<u64, String> {
    let of = |unit, millis: u64| text.strip_suffix(unit)?.parse::<u64>().ok()?.checked_mul(millis);
    let millis = of('h', 3_600_000).or(of('d', 24 * 3_600_000)).filter(|millis| *millis >= RETENTION_MILLIS_MIN);
    millis.ok_or_else(|| "write hours or days, such as 168h or 7d, and at least 24h".to_owned())
}

fn parse_rate(text: &str) -> Result<u64, String> {
    let rate = parse_size(text).ok().filter(|rate| *rate >= COMPACTION_BYTES_PER_SECOND_MIN);
    rate.ok_or_else(|| "write a size of 1MiB or more, such as 80MiB".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        standalone: Arguments,
    }

    fn listen_of(line: &[&str]) -> Result<(String, String), String> {
        let line = Line::try_parse_from([&["strata-node"], line].concat()).map_err(|error| error.to_string())?;
        let listen = line.standalone.config().map_err(|error| error.to_string())?.listen;
        Ok((listen.plain.to_string(), listen.cluster.to_string()))
    }

    #[test]
    fn only_this_machine_is_let_in_unless_told_otherwise() {
        assert_eq!(listen_of(&[]), Ok(("127.0.0.1:6379".into(), "127.0.0.1:6380".into())));
        assert_eq!(listen_of(&["--bind", "0.0.0.0", "--port", "7000"]), Ok(("0.0.0.0:7000".into(), "0.0.0.0:7001".into())));
    }

    #[test]
    fn the_last_port_has_no_next_one() {
        let refusal = listen_of(&["--port", "65535"]).expect_err("there is no port 65536");
        assert!(refusal.contains("--cluster-port"), "{refusal}");
        assert_eq!(listen_of(&["--port", "65535", "--cluster-port", "1"]), Ok(("127.0.0.1:65535".into(), "127.0.0.1:1".into())));
    }

    #[test]
    fn a_compaction_rate_is_a_size_with_a_minimum() {
        let line = Line::try_parse_from(["strata-node", "--compaction-rate", "80MiB"]).expect("it is a flag");
        let limits = format!("{:?}", line.standalone.config().expect("it is valid").limits);
        assert!(limits.contains("compaction_bytes_per_second: Some(83886080)"), "{limits}");
        let refusal = listen_of(&["--compaction-rate", "80"]).expect_err("the unit is missing");
        assert!(refusal.contains("such as 80MiB"), "{refusal}");
    }

    const STORE: &str = "--endpoint http://127.0.0.1:9/ --bucket b --access-key-id-file id --secret-access-key-file secret";

    fn wish_of(line: &str) -> Result<Option<Wish>, String> {
        let line = Line::try_parse_from(["strata-node"].into_iter().chain(line.split_whitespace())).map_err(|error| error.to_string())?;
        Ok(line.standalone.wish(&line.standalone.config().map_err(|error| error.to_string())?))
    }

    #[test]
    fn flags_choose_the_role_of_the_folder() {
        let archive = ArchivePlace { store: "http://127.0.0.1:9".into(), bucket: "b".into(), path: "p".into() };
        for (flags, role) in [
            ("--path p --retention 7d", Role::Archived),
            ("--from p", Role::Scratch(Moment::Latest)),
            ("--from p --at 1970-01-01T01:00:02.5+01:00", Role::Scratch(Moment::Time(2_500))),
            ("--from p --backup night", Role::Scratch(Moment::Backup("night".into()))),
        ] {
            assert_eq!(wish_of(&format!("{STORE} {flags}")), Ok(Some(Wish { role, archive: archive.clone(), restores_to_latest: false })));
        }
        assert_eq!(wish_of(""), Ok(None));
        let accepting = wish_of(&format!("{STORE} --from p --backup night --restore-to-latest"));
        assert!(matches!(accepting, Ok(Some(Wish { restores_to_latest: true, .. }))), "{accepting:?}");
    }

    #[test]
    fn trimming_earlier_incarnations_needs_a_retention_and_its_level() {
        assert!(wish_of(&format!("{STORE} --path p --trim-earlier-incarnations")).is_err_and(|why| why.contains("--retention")));
        let line = format!("strata-node {STORE} --path p --retention 7d --trim-earlier-incarnations");
        let flags = Line::try_parse_from(line.split_whitespace()).expect("the flags fit").standalone;
        assert!(flags.settings().trims_earlier);
        assert_eq!([7, 8].map(|level| flags.check_level(FeatureLevel(level)).is_ok()), [false, true]);
    }

    #[test]
    fn flags_that_would_be_ignored_are_refused() {
        for (line, words) in [
            (STORE.to_owned(), "add --path"),
            ("--path p".to_owned(), "--endpoint"),
            ("--from p --endpoint http://127.0.0.1:9".to_owned(), "--bucket"),
            ("--from p --endpoint http://127.0.0.1:9 --bucket b".to_owned(), "--access-key-id-file"),
            (format!("{STORE} --path p --from p"), "cannot be used with"),
            (format!("{STORE} --path p --backup night"), "--from"),
            (format!("{STORE} --from p --backup night --at 2026-03-01T12:00:00Z"), "cannot be used with"),
            (format!("{STORE} --from p --restore-to-latest"), "--at or --backup"),
            (format!("{STORE} --from p --at yesterday"), "such as 2026"),
            (format!("{STORE} --path p --retention 23h"), "at least 24h"),
            ("--retention 7d".to_owned(), "add --path"),
        ] {
            let refusal = wish_of(&line).expect_err("it must be refused");
            assert!(refusal.contains(words), "{line}: {refusal}");
        }
    }
}
