//! Two regions, each with its own S3 server. The east writes the default table, and the west the table `carts`. The east also loads the table
//! `features`.
//!
//! `STRATA_OUTAGE_SECONDS=600` keeps the link between them down for that long.

mod seeds;
mod traffic;

use crate::{plugin::strata, world::World};
use k8s_openapi::{api::apps::v1::Deployment, jiff::Timestamp};
use serde_json::{Value, json};
use std::{
    net::Ipv4Addr,
    time::{Duration, Instant},
};
use strata_crds::KVClusterStatus;
use strata_e2e::{
    failure::Failure,
    harness::{
        kubernetes::{cluster::Cluster, command::Call, install::VERSION},
        link::Link,
        node_process::built,
        object_store::{BUCKET, ObjectStore},
        ports::Ports,
        wait,
    },
    say::say,
};
use traffic::{PASSWORD, Writers, Written, ask, client, command};

const DEADLINE: Duration = Duration::from_secs(120);
/// An address of the lab that pods reach.
const HOST: Ipv4Addr = Ipv4Addr::new(10, 100, 0, 9);
/// In each direction.
const DELAY: Duration = Duration::from_millis(50);
const TABLES: [&str; 2] = ["default", "carts"];
const USERS: &str = "user default on >secret ~* &* +@all
user carts on >secret table=carts ~* &* +@all
user features on >secret table=features ~* &* +@all
user features-reader on >secret table=features %R~* +mirror|status +mirror|read
user default-reader on >secret %R~* +mirror|status +mirror|read
user carts-reader on >secret table=carts %R~* +mirror|status +mirror|read
";

/// How long the link is down at least.
pub fn outage() -> Duration {
    Duration::from_secs(std::env::var("STRATA_OUTAGE_SECONDS").ok().and_then(|text| text.parse().ok()).unwrap_or(3))
}

struct Region {
    cluster: Cluster,
    /// The way to it from the other one.
    link: Link,
}

struct Pair {
    east: Region,
    west: Region,
    draws: fastrand::Rng,
}

pub async fn a_standby_follows_from_afar_and_takes_over(world: &mut World) -> Result<(), Failure> {
    world.object_store().await?;
    let mut ports = Ports::reserve(world.seed)?;
    let store = ObjectStore::start(&world.folder, ports.take()).await?;
    let to_store = Link::to(HOST, format!("127.0.0.1:{}", store.port()), Duration::ZERO).await?;
    let user = store.user();
    let (id, key) = user.split_once(':').unwrap_or_default();
    let entries = json!({"accessKeyID": id, "secretAccessKey": key, "users.acl": USERS, "password": PASSWORD, "wrong": "mistyped"});
    world.kube.apply(&secret("regions", &entries)).await?;
    let spec = json!({"endpoint": format!("http://{}", to_store.address), "bucket": BUCKET, "credentialsSecretRef": {"name": "regions"}});
    world.kube.apply(&resource("KVObjectStore", "s3-west", &spec)).await?;

    let (east, west) = (Region::new(world, "east").await?, Region::new(world, "west").await?);
    let mut pair = Pair { east, west, draws: fastrand::Rng::with_seed(world.seed) };
    pair.found().await?;
    pair.connect().await?;
    pair.measure_lag().await?;
    pair.cut_link().await?;
    pair.switch_over().await?;
    pair.load_nightly(world).await?;
    pair.force().await?;
    pair.seed_old_primary().await?;

    tokio::try_join!(pair.east.cluster.delete(), pair.west.cluster.delete())?;
    pair.east.cluster.delete_claims().await?;
    world.remove(&pair.west.cluster).await?;
    world.kube.delete(&["kvload", "--all"]).await?;
    world.kube.delete(&["kvrestore/seed", "kvobjectstore/s3-west", "secret/regions", "secret/east-ca", "secret/west-ca"]).await
}

impl Pair {
    /// The west begins as a clone of the east, which has a value in its bucket and goes on writing.
    async fn found(&mut self) -> Result<(), Failure> {
        let (east, west) = (&self.east, &self.west);
        // The spec allows no less than a minute.
        let tiering = json!({"env": [{"name": "STRATA_TIERING_COLD_AFTER_SECONDS", "value": "2"}]});
        east.declare("s3", json!({"podTemplate": tiering})).await?;
        let mut cold = vec![0; 8 << 10];
        self.draws.fill(&mut cold);
        ask(&mut client(&east.cluster, "default"), command("SET cold").arg(cold)).await?;
        let writers = Writers::start([&east.cluster; 2], "default", &mut self.draws);
        east.until("has a cold value", |status| status.tiering.as_ref().is_some_and(|tiering| tiering.cold_keys > 0)).await?;
        let now = Timestamp::now();
        east.until("has archived that", |status| status.recovery.iter().flat_map(|of| &of.latest).any(|latest| latest.0 > now)).await?;

        let seed = json!({"mode": "NewCluster", "source": {"objectStoreRef": {"name": "s3"}, "path": "default/east"}});
        west.cluster.kube.apply(&resource("KVRestore", "seed", &seed)).await?;
        let bootstrap = json!({"policy": "RestoreOnly", "restoreRef": {"name": "seed"}, "sourceStoreRef": {"name": "s3"}});
        let spec = json!({"bootstrap": bootstrap, "role": "Standby", "mirror": east.as_source("default"), "split": {"minShards": 3}});
        // The client tries from before the first pod exists.
        tokio::try_join!(west.declare("s3-west", spec), west.refuses_writes("default"))?;
        self.check_equal("default", &writers.finish().await?).await
    }

    /// Adds the second table and the mirror back, which has a wrong password at first.
    async fn connect(&self) -> Result<(), Failure> {
        let (east, west) = (&self.east, &self.west);
        let carts = |shards, role, of: &Region| json!([{"name": "carts", "shards": shards, "changes": true, "role": role, "mirror": of.as_source("carts")}]);
        let mut mistyped = west.as_source("default");
        mistyped["secretRef"]["key"] = json!("wrong");
        west.patch(json!({"tables": carts(1, "Primary", east)})).await?;
        east.patch(json!({"tables": carts(2, "Standby", west), "mirror": mistyped})).await?;
        east.until_mirroring("False", "SourceAccessDenied").await?;
        east.patch(json!({"mirror": west.as_source("default")})).await?;
        west.until("has split", |status| status.splits.is_empty() && status.shards.as_ref().is_some_and(|shards| shards.total == 4))
            .await?;
        tokio::try_join!(east.until_mirroring("True", "Following"), west.until_mirroring("True", "Following"))?;
        east.refuses_writes("carts").await
    }

    async fn measure_lag(&mut self) -> Result<(), Failure> {
        let (writers, start) = (self.write(), Instant::now());
        let lags = traffic::lags(&self.east.cluster, &self.west.cluster, &mut self.draws).await?;
        let seconds = start.elapsed().as_secs_f64();
        let rate = self.finish(writers).await?.iter().map(|written| 2.0 * written.keys.len() as f64).sum::<f64>() / seconds;
        let [median, p99] = [50, 99].map(|percent| lags[lags.len() * percent / 100]);
        say(format!(
            "standby_lag: p50 {median:.0?}, p99 {p99:.0?} of {} probes (bar 1 s), {rate:.0} writes/s, {DELAY:?} each way",
            lags.len()
        ));
        Ok(())
    }

    async fn cut_link(&mut self) -> Result<(), Failure> {
        let (writers, start) = (self.write(), Instant::now());
        let links = [&self.east.link, &self.west.link];
        links.iter().for_each(|link| link.set_cut(true));
        self.west.until_mirroring("False", "SourceUnavailable").await?;
        let seconds = outage().as_secs().cast_signed();
        self.west.until("shows its lag", |status| status.mirror.as_ref().and_then(|mirror| mirror.lag_seconds) >= Some(seconds)).await?;
        links.iter().for_each(|link| link.set_cut(false));
        let (down, start) = (start.elapsed(), Instant::now());
        let writes: usize = self.finish(writers).await?.iter().map(|written| 2 * written.keys.len()).sum();
        say(format!("standby_outage: {down:.0?} with {writes} writes; caught up and compared equal in {:.1?}", start.elapsed()));
        Ok(())
    }

    async fn switch_over(&mut self) -> Result<(), Failure> {
        let writers = self.write();
        for (new, old) in [(&self.west, &self.east), (&self.east, &self.west)] {
            let line = format!("promote {} --from {} --timeout 80s", new.cluster.name, old.cluster.name);
            let (first, again) = (strata(&line).await?, strata(&line).await?);
            Failure::unless(first == again, || format!("{line} says {first}, and then {again}"))?;
            old.refuses_writes("default").await?;
        }
        let [Written { keys, pause }, _] = self.finish(writers).await?;
        say(format!(
            "standby_switchover: there and back, 0 of {} acknowledged keys lost, longest write pause {pause:.2?} (bar 5 s)",
            keys.len()
        ));
        Ok(())
    }

    async fn force(&self) -> Result<(), Failure> {
        let omitted = json!(["role", "mirror", "changes"].map(|field| json!({"op": "remove", "path": format!("/spec/tables/0/{field}")})));
        self.east.cluster.kube.kubectl(&["patch", "kvc/east", "--type=json", "--patch", &omitted.to_string()]).await?;
        self.east.until_mirroring("False", "RoleMissing").await?;
        self.east.refuses_writes("carts").await?;
        let (said, kube) = (strata("promote east --table carts --force").await?, &self.east.cluster.kube);
        Failure::unless(said.contains("acknowledged after 2"), || format!("it does not say what is lost: {said}"))?;
        ask(&mut client(&self.east.cluster, "carts"), &command("SET forced 1")).await?;
        self.west.until_mirroring("False", "TwoPrimaries").await?;
        let events = kube.kubectl(&["get", "events", "--field-selector=reason=ForcedPromotion"]).await?;
        Failure::unless(events.contains("table carts may lack"), || format!("the events are {events}"))?;
        let mirrors = kube.list::<Deployment>("strata.dev/cluster=east").await?.len();
        Failure::unless(mirrors == 1, || format!("the east has {mirrors} mirrors, and declares one"))
    }

    fn write(&mut self) -> [Writers; 2] {
        TABLES.map(|table| Writers::start([&self.east.cluster, &self.west.cluster], table, &mut self.draws))
    }

    async fn finish(&self, [default, carts]: [Writers; 2]) -> Result<[Written; 2], Failure> {
        let written: [Written; 2] = tokio::try_join!(default.finish(), carts.finish())?.into();
        for (table, written) in TABLES.iter().zip(&written) {
            self.check_equal(table, written).await?;
        }
        Ok(written)
    }

    /// Both regions have every acknowledged key, and the same values and expire times.
    async fn check_equal(&self, table: &str, written: &Written) -> Result<(), Failure> {
        for region in [&self.east, &self.west] {
            traffic::until_present(&mut client(&region.cluster, table), &written.keys, DEADLINE).await?;
        }
        let [from, to] = [&self.east, &self.west].map(|region| format!("redis://{table}@{}", region.cluster.service().plain[0]));
        let compare = Call::new(built("strata-follow")?, &["compare", "--from", &from, "--to", &to], DEADLINE + outage());
        let said = compare.variable("SOURCE_PASSWORD", PASSWORD).variable("TARGET_PASSWORD", PASSWORD).say().await?;
        Failure::unless(said.output.contains(" 0 differences, 0 not compared"), || format!("table {table}: {}{}", said.output, said.errors))
    }
}

impl Region {
    async fn new(world: &World, name: &str) -> Result<Region, Failure> {
        let cluster = Cluster::new(&world.kube, name);
        Ok(Region { link: Link::to(HOST, cluster.service().plain.remove(0), DELAY).await?, cluster })
    }

    /// Creates its cluster, and hands its CA to the other region. Mirrors use TLS, and the clients here do not.
    async fn declare(&self, store: &str, more: Value) -> Result<(), Failure> {
        let Cluster { kube, name } = &self.cluster;
        let mut spec = json!({
            "version": VERSION, "nodes": 3, "zones": ["a", "b", "c"], "shards": 2, "storage": {"size": "1Gi"}, "changes": true,
            "archive": {"objectStoreRef": {"name": store}},
            "auth": {"usersSecretRef": {"name": "regions"}},
            "tls": {"mode": "Optional", "names": [HOST]},
        });
        more.as_object().into_iter().flatten().for_each(|(field, value)| spec[field] = value.clone());
        kube.apply(&resource("KVCluster", name, &spec)).await?;
        self.cluster.until_ready().await?;
        let ca = kube.kubectl(&["get", "configmap", &format!("{name}-tls-ca"), r"--output=jsonpath={.data.ca\.crt}"]).await?;
        kube.apply(&secret(&format!("{name}-ca"), &json!({"ca.crt": ca}))).await
    }

    /// The field `mirror` of the other region.
    fn as_source(&self, table: &str) -> Value {
        json!({
            "address": self.link.address.to_string(),
            "user": format!("{table}-reader"),
            "secretRef": {"name": "regions", "key": "password"},
            "tls": {"secretRef": {"name": format!("{}-ca", self.cluster.name)}},
        })
    }

    async fn patch(&self, spec: Value) -> Result<(), Failure> {
        self.cluster.kube.patch("kvcluster", &self.cluster.name, &json!({"spec": spec}).to_string()).await
    }

    async fn until(&self, what: &str, holds: impl Fn(&KVClusterStatus) -> bool) -> Result<(), Failure> {
        let look =
            |status: &KVClusterStatus| holds(status).then_some(()).ok_or_else(|| format!("{:?}, {:?}", status.mirror, status.waiting));
        self.cluster.until(DEADLINE + outage(), what, look).await.map(drop)
    }

    async fn until_mirroring(&self, value: &str, reason: &str) -> Result<(), Failure> {
        let says = |status: &KVClusterStatus| {
            status.conditions.iter().any(|one| [&one.type_, &one.status, &one.reason] == ["Mirroring", value, reason])
        };
        self.until(&format!("says {reason}"), says).await
    }

    /// The first write that a shard answers must be refused.
    async fn refuses_writes(&self, table: &str) -> Result<(), Failure> {
        let mut client = client(&self.cluster, table);
        let is_refused = wait::until(DEADLINE, "a write is answered", async || match client.ask(&command("SET refused 1")).await {
            Err(error) if error.to_uppercase().contains("READONLY") => Ok(true),
            answer => answer.map(|_| false),
        });
        Failure::unless(is_refused.await?, || format!("the standby table {table} of {} took a write", self.cluster.name))
    }
}

fn resource(kind: &str, name: &str, spec: &Value) -> String {
    json!({"apiVersion": "strata.dev/v1alpha1", "kind": kind, "metadata": {"name": name}, "spec": spec}).to_string()
}

fn secret(name: &str, entries: &Value) -> String {
    json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "stringData": entries}).to_string()
}
