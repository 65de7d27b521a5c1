//! The operator's part by hand, where a bucket is involved: claim its path, read it, plan a restore, and see how far nodes are.
//!
//! ```text
//! found:    join ─► directory ─► OpenArchive(cluster/0, for an empty path) ─► CreateShard
//! restore:  read the bucket, plan ─► join ─► directory ─► Restore ─► Ready ─► OpenArchive(cluster/0: parent, cuts) ─► CreateShard(origin)
//! ```

use super::{node_process::ArchiveSettings, object_store::BUCKET, process::ProcessCluster, wait};
use crate::{failure::Failure, workload::slot::slot_of};
use std::{collections::BTreeMap, time::Duration};
use strata_archive::{
    Cut,
    format::{
        documents::{ClusterDocument, Document, MemberDocument, Origin, ParentReference, ShardDocument, TableDocument},
        layout::Layout,
    },
    restore::{Options, Plan, PlanError, ShardPlan, Target},
    store::ObjectError,
    verify::{Depth, Report as BucketReport},
};
use strata_base::{Epoch, FeatureLevel, Hlc, IncarnationId, ShardId, SlotRange, StreamRole, TableId};
use strata_node::{
    config,
    shell::{
        runtime::clock::SystemClock,
        s3::{inspect::BucketReader, object_stores::ObjectStores},
    },
};
use strata_node_api::{
    Answer, ArchiveClaim, ArchivePlace, CheckpointReport, ClaimState, Member, MemberRole, OrderKind, Report, RestoreOrder, RestoreShard,
    RestoreState, STREAMS_SETTING, ShardArchive, ShardOrigin,
};

/// How long what a bucket is asked for may take to be seen in reports.
const BUCKET_DEADLINE: Duration = Duration::from_secs(60);

/// How long a claim may take to see that the owner lives: two of its beats, and some.
const REFUSAL_DEADLINE: Duration = Duration::from_secs(120);

/// How long a restore may take.
const RESTORE_DEADLINE: Duration = Duration::from_secs(200);

/// How long a failure of the store that may pass is put up with by whoever reads the bucket, in milliseconds.
const PATIENCE_MILLIS: u64 = 20_000;

/// Where an empty shard's log begins: the position before its first entry.
const EMPTY: Cut = Cut { fork_epoch: 0, index: 5, term: 5, hlc: Hlc::ZERO };

/// The namespace that all clusters of scenarios lie in.
const NAMESPACE_UID: &str = "namespace-of-scenarios";

/// A restore that was planned and ordered.
#[derive(Clone, Debug)]
pub struct Restoring {
    /// What the new shards continue.
    pub plan: Plan,
    order: RestoreOrder,
    document: ClusterDocument,
    gone: String,
}

impl Restoring {
    /// The same restore, whose default table has a change stream and a role before it serves.
    #[must_use]
    pub fn with_role(mut self, role: StreamRole) -> Restoring {
        self.document.settings.insert(STREAMS_SETTING.to_owned(), serde_json::json!({ "": role }));
        self
    }
}

/// What the nodes said of their archive at about one moment, as an operator collects it.
#[derive(Clone, Debug, Default)]
pub struct Recovery {
    shards: Vec<(SlotRange, ShardArchive)>,
    count: usize,
}

impl Recovery {
    /// Every write of the key acknowledged before this moment survives all nodes, in milliseconds since the Unix epoch; 0 where nobody says.
    pub fn latest_of(&self, key: &str) -> u64 {
        let found = self.shards.iter().find(|(slots, _)| slots.contains(slot_of(key)));
        found.map_or(0, |(_, archive)| archive.recovery_latest_millis)
    }

    /// The moment for all keys: that of the shard that is furthest behind; 0 where a shard is silent.
    pub fn latest(&self) -> u64 {
        if self.shards.len() < self.count { 0 } else { self.shards.iter().map(|(_, one)| one.recovery_latest_millis).min().unwrap_or(0) }
    }

    /// Keeps, for each shard, the later of both moments: what was promised once holds for ever.
    pub fn or_later(&mut self, other: Recovery) {
        self.count = self.count.max(other.count);
        for (slots, archive) in other.shards {
            match self.shards.iter_mut().find(|(known, _)| *known == slots) {
                Some((_, known)) if known.recovery_latest_millis >= archive.recovery_latest_millis => {}
                Some((_, known)) => *known = archive,
                None => self.shards.push((slots, archive)),
            }
        }
    }

    /// The largest lag, in milliseconds; none where a shard is silent, or its leader too new to know.
    pub fn lag_millis(&self) -> Option<u64> {
        let is_known = self.shards.len() == self.count && self.shards.iter().all(|(_, one)| one.recovery_latest_millis > 0);
        if !is_known { None } else { self.shards.iter().map(|(_, one)| one.lag_millis).max() }
    }

    /// How many stretches of log the archive never had.
    pub fn gaps(&self) -> usize {
        self.shards.iter().map(|(_, one)| one.gaps.len()).sum()
    }

    /// Bytes that only the nodes have.
    pub fn bytes_at_risk(&self) -> u64 {
        self.shards.iter().map(|(_, one)| one.bytes_at_risk).sum()
    }
}

impl ProcessCluster {
    /// What the nodes are told of the archive.
    pub fn archive(&self) -> &ArchiveSettings {
        self.options.settings.archive.as_ref().expect("this scenario's cluster has an archive")
    }

    fn kv_cluster_uid(&self) -> String {
        format!("kvcluster-{}", self.incarnation())
    }

    /// Founds the cluster on nodes that are empty, with an archive below a path where nobody ever was.
    pub async fn bootstrap_archived(&self) -> Result<(), Failure> {
        self.join_all().await?;
        self.open_archive(self.first_claim()).await?;
        self.create_shards(&BTreeMap::new()).await?;
        self.until_published().await
    }

    /// The claim with which a cluster of today's stores and shards is founded.
    pub fn first_claim(&self) -> ArchiveClaim {
        self.claim(false, None, &self.first_document(None, &BTreeMap::new()))
    }

    /// The claim of the archive's path with this document.
    pub fn claim(&self, may_continue: bool, gone: Option<String>, document: &ClusterDocument) -> ArchiveClaim {
        ArchiveClaim {
            namespace_uid: NAMESPACE_UID.to_owned(),
            kv_cluster_uid: self.kv_cluster_uid(),
            may_continue,
            gone,
            retire: Vec::new(),
            document: String::from_utf8_lossy(&document.encode()).into_owned(),
        }
    }

    /// Orders all nodes to archive.
    pub async fn open_archive(&self, claim: ArchiveClaim) -> Result<(), Failure> {
        for node in self.indexes() {
            self.obey(node, OrderKind::OpenArchive { claim: claim.clone() }).await?;
        }
        Ok(())
    }

    /// `cluster/0` of this incarnation, its shards empty but for those with an origin.
    pub fn first_document(&self, parent: Option<ParentReference>, origins: &BTreeMap<ShardId, ShardOrigin>) -> ClusterDocument {
        let document = |(ordinal, (shard, slots)): (usize, (ShardId, SlotRange))| {
            let member =
                |member: Member| MemberDocument { peer: member.peer, store: member.store, voter: member.role == MemberRole::Voter };
            let origin = origins.get(&shard).map(|origin| Origin { shard: origin.shard, cut: cut_of(origin) });
            let start = origin.map_or(EMPTY, |origin| origin.cut);
            let members = self.first_members(ordinal).into_iter().map(member).collect();
            ShardDocument { shard, table: TableId(0), slots, epoch: Epoch(1), members, forks: Vec::new(), origin, start, split_from: None }
        };
        let mut shards: Vec<ShardDocument> = self.shards().into_iter().zip(self.slots()).enumerate().map(document).collect();
        shards.sort_by_key(|shard| shard.shard);
        ClusterDocument {
            cluster: self.identity.cluster.clone(),
            incarnation: self.incarnation(),
            number: 0,
            parent,
            shards,
            lives: Vec::new(),
            tables: vec![TableDocument::default()],
            settings: BTreeMap::new(),
            retention: None,
        }
    }

    /// Waits until `cluster/0` reads back everywhere, and every process may upload.
    pub async fn until_published(&self) -> Result<(), Failure> {
        wait::until(BUCKET_DEADLINE, "the cluster is published and every life is registered", async || {
            for node in self.indexes() {
                let report = self.report(node).await?;
                match &report.archive {
                    Some(archive) if archive.is_published && archive.is_registered => {}
                    archive => return Err(format!("node {node}: {archive:?}")),
                }
            }
            Ok(())
        })
        .await
    }

    /// What the nodes say of how far their shards are archived.
    pub async fn recovery(&self) -> Recovery {
        let view = self.view().await;
        let of = |shard: ShardId| view.leader(shard).and_then(|(_, replica)| Some((replica.slots, replica.archive.clone()?)));
        let shards = self.shards();
        Recovery { shards: shards.iter().filter_map(|shard| of(*shard)).collect(), count: shards.len() }
    }

    /// Waits until every write acknowledged before now survives the loss of all nodes.
    pub async fn until_archived(&self) -> Result<Recovery, Failure> {
        let now = unix_millis();
        wait::until(BUCKET_DEADLINE, "all that was acknowledged is archived", async || {
            let recovery = self.recovery().await;
            if recovery.latest() > now { Ok(recovery) } else { Err(format!("{recovery:?}; now is {now}; {}", self.archives().await)) }
        })
        .await
    }

    /// Waits until the shards of a backup are archived up to its moment, and returns their ends if the feature level records them.
    pub async fn backup_ends(
        &self,
        checkpoints: &BTreeMap<ShardId, u64>,
        time_millis: u64,
    ) -> Result<BTreeMap<ShardId, (u64, u64)>, Failure> {
        if self.catalog().await.feature_level < FeatureLevel::BACKUP_ENDS {
            return Ok(BTreeMap::new());
        }
        wait::until(BUCKET_DEADLINE, "each leader knows the end of the backup", async || {
            let view = self.view().await;
            let end_of = |shard: &ShardId| Some((*shard, view.leader(*shard)?.1.backup_end(time_millis)?));
            checkpoints.keys().map(end_of).collect::<Option<BTreeMap<_, _>>>().ok_or_else(|| format!("one is not at {time_millis}"))
        })
        .await
    }

    /// What the nodes say of their archives, in words.
    pub async fn archives(&self) -> String {
        let view = self.view().await;
        let of = |node: usize| view.report(node).map(|report| format!("node {node}: {:?}, {:?}", report.archive, report.problems));
        self.indexes().filter_map(of).collect::<Vec<_>>().join("; ")
    }

    /// What each node's report says keeps its archive from going on.
    pub async fn archive_problems(&self) -> BTreeMap<usize, String> {
        let view = self.view().await;
        let class = |report: &Report| report.archive.as_ref().and_then(|archive| archive.problem.as_ref()).map(|one| one.class.clone());
        self.indexes().filter_map(|node| Some((node, class(view.report(node)?)?))).collect()
    }

    /// Waits until the leader of the first shard was refused the path, and returns why.
    pub async fn until_claim_is_refused(&self) -> Result<String, Failure> {
        wait::until(REFUSAL_DEADLINE, "the claim of the path is refused", async || {
            let view = self.view().await;
            let refused = self.indexes().find_map(|node| match &view.report(node)?.archive.as_ref()?.claim {
                ClaimState::Refused { message } => Some(message.clone()),
                _ => None,
            });
            match refused {
                Some(message) => Ok(message),
                None => Err(self.archives().await),
            }
        })
        .await
    }

    /// Has a checkpoint of every shard that holds every write acknowledged before now, and waits until the bucket has it.
    pub async fn checkpoint_all(&self) -> Result<BTreeMap<ShardId, CheckpointReport>, Failure> {
        self.checkpoint(&self.shards()).await
    }

    /// As [`ProcessCluster::checkpoint_all`], for these shards of any table.
    pub async fn checkpoint(&self, shards: &[ShardId]) -> Result<BTreeMap<ShardId, CheckpointReport>, Failure> {
        let not_before_millis = unix_millis();
        let mut made = BTreeMap::new();
        for &shard in shards {
            let what = format!("shard {shard} has a checkpoint in the bucket");
            let report = wait::until(BUCKET_DEADLINE, &what, async || {
                let view = self.view().await;
                let (leader, replica) = view.leader(shard).ok_or("nobody leads it")?;
                match replica.checkpoint {
                    Some(checkpoint) if checkpoint.covers_millis >= not_before_millis => Ok(checkpoint),
                    checkpoint => {
                        let answer = self.order(leader, OrderKind::Checkpoint { shard, not_before_millis }).await;
                        Err(format!(
                            "it has {checkpoint:?}, {:?} is under way, and the order is answered with {answer:?}",
                            replica.checkpointing
                        ))
                    }
                }
            });
            made.insert(shard, report.await?);
        }
        Ok(made)
    }

    /// Nobody will restore a moment before this one any more, in milliseconds since the Unix epoch.
    pub async fn trim_archive(&self, before_millis: u64) -> Result<(), String> {
        self.order_path_holder(OrderKind::TrimArchive { before_millis, keep: BTreeMap::new(), retention_millis: 0, earlier_except: None })
            .await
    }

    /// Gives an order to the leader of the first shard; an error unless it is done.
    pub async fn order_path_holder(&self, order: OrderKind) -> Result<(), String> {
        let view = self.view().await;
        let owns =
            |node: &usize| view.report(*node).and_then(|report| report.archive.as_ref()).is_some_and(|at| at.claim == ClaimState::Taken);
        let owner = self.indexes().find(owns).ok_or("nobody holds the path")?;
        match self.order(owner, order).await? {
            Answer::Done => Ok(()),
            answer => Err(format!("the order is answered with {answer:?}")),
        }
    }

    /// Someone who reads the bucket, with the nodes' credentials, at `endpoint`.
    pub fn reader(&self, endpoint: &str) -> BucketReader {
        let archive = self.archive();
        let settings = config::Archive {
            endpoint: endpoint.to_owned(),
            region: "us-east-1".to_owned(),
            bucket: BUCKET.to_owned(),
            path: archive.path.clone(),
            access_key_id_file: Some(archive.credentials.access_key_id.clone()),
            secret_access_key_file: Some(archive.credentials.secret_access_key.clone()),
            ..config::Archive::default()
        };
        let stores = ObjectStores::new(&settings, tokio::runtime::Handle::current());
        BucketReader { stores, clock: SystemClock::start(), patience_millis: PATIENCE_MILLIS }
    }

    /// Reads the bucket alone, every byte of it.
    pub async fn verify_bucket(&self) -> Result<BucketReport, Failure> {
        let reader = self.reader(&self.archive().endpoint);
        let place = reader.stores.place();
        reader.verify(place, self.layout(), Depth::Bytes, |_| {}).await.map_err(Failure::of("read the bucket"))
    }

    /// Plans a restore from the bucket, as the operator does.
    pub async fn plan_restore(&self, target: Target) -> Result<Result<Plan, PlanError>, ObjectError> {
        self.plan_restore_from(self.layout(), target).await
    }

    /// Plans a restore from any path of the bucket.
    pub async fn plan_restore_from(&self, from: Layout, target: Target) -> Result<Result<Plan, PlanError>, ObjectError> {
        let reader = self.reader(&self.archive().endpoint);
        let place = reader.stores.place();
        Ok(reader.plan(place, from, target, Options { compares_entries: true, ..Options::default() }).await?.0)
    }

    fn layout(&self) -> Layout {
        Layout::new(self.archive().path.as_str()).expect("a scenario names a sensible path")
    }

    /// All processes end at once as by `kill -9`, and all disks are emptied. What starts on them is a new incarnation.
    pub async fn lose_everything(&mut self) -> Result<(), Failure> {
        self.kill_all(&self.indexes().collect::<Vec<_>>());
        for node in self.indexes() {
            self.empty_disk(node)?;
        }
        self.identity.incarnation = IncarnationId(self.identity.incarnation.0.wrapping_add(2));
        self.identity.epoch = Epoch(self.identity.epoch.0 + 1);
        self.restart_all().await?;
        for node in self.indexes() {
            self.stores[node] = self.report(node).await.map_err(Failure::Broken)?.store;
        }
        Ok(())
    }

    /// Restores a path onto nodes that are empty, whole.
    pub async fn restore(&self, target: Target) -> Result<Restoring, Failure> {
        let restoring = self.begin_restore(target).await?;
        self.until_fetched().await?;
        self.finish_restore(&restoring).await?;
        Ok(restoring)
    }

    /// Plans a restore, and orders all nodes to fetch.
    pub async fn begin_restore(&self, target: Target) -> Result<Restoring, Failure> {
        self.begin_restore_from(self.layout(), target).await
    }

    /// As [`ProcessCluster::begin_restore`], from any path of the bucket: what lies there is only read.
    pub async fn begin_restore_from(&self, from: Layout, target: Target) -> Result<Restoring, Failure> {
        self.order_restore(from, target, false).await
    }

    /// Restores the latest state of a path attach-first, and waits until the shards serve.
    pub async fn attach(&self, path: &str) -> Result<Restoring, Failure> {
        let restoring = self.order_restore(Layout::new(path).map_err(Failure::of("name a path"))?, Target::Latest, true).await?;
        self.until_fetched().await?;
        self.finish_restore(&restoring).await?;
        Ok(restoring)
    }

    async fn order_restore(&self, from: Layout, target: Target, attach_first: bool) -> Result<Restoring, Failure> {
        let planned = self.plan_restore_from(from, target).await.map_err(Failure::of("read the bucket"))?;
        let plan = planned.map_err(|error| Failure::broken(format!("there is no plan: {}: {error}", error.class())))?;
        let mut shards = Vec::new();
        for (ordinal, (shard, slots)) in self.shards().into_iter().zip(self.slots()).enumerate() {
            let parent = plan.shards.iter().find(|parent| parent.table == TableId::DEFAULT && parent.slots == slots);
            let parent = parent.ok_or_else(|| Failure::broken(format!("the plan has no shard of slots {slots:?}")))?;
            let stores = self.first_members(ordinal).iter().map(|member| member.store).collect();
            shards.push(RestoreShard { shard, stores, origin: origin_of(parent) });
        }
        let parent = plan.parent.clone();
        let origins = shards.iter().map(|shard| (shard.shard, shard.origin)).collect();
        let source =
            ArchivePlace { store: parent.place.store.clone(), bucket: parent.place.bucket.clone(), path: parent.path.path().to_owned() };
        let mut order = RestoreOrder { source, incarnation: parent.incarnation, accept_damage: false, attach_first, shards, outline: None };
        let gone = format!("kvcluster-{}", parent.incarnation);
        let mut document = self.first_document(Some(parent), &origins);
        document.raise_level(plan.feature_level);
        self.add_named_tables(&plan, &mut order, &mut document);
        let restoring = Restoring { plan, order, document, gone };
        self.join_all().await?;
        self.order_fetch(&restoring).await?;
        Ok(restoring)
    }

    /// The shards of the plan's named tables, each with its id and ordinal in this incarnation.
    fn named_shards<'a>(&self, plan: &'a Plan) -> Vec<(ShardId, usize, &'a ShardPlan)> {
        let place = |parent: &'a ShardPlan| {
            let ordinal = plan.shards.iter().filter(|other| other.table == parent.table && other.slots < parent.slots).count();
            (ShardId::derive(self.incarnation().0, parent.table.0, ordinal as u32), ordinal, parent)
        };
        plan.shards.iter().filter(|parent| parent.table != TableId::DEFAULT).map(place).collect()
    }

    fn add_named_tables(&self, plan: &Plan, order: &mut RestoreOrder, document: &mut ClusterDocument) {
        for (shard, ordinal, parent) in self.named_shards(plan) {
            let ShardPlan { table, slots, cut, .. } = *parent;
            let members = self.first_members(ordinal);
            let stores = members.iter().map(|member| member.store).collect();
            order.shards.push(RestoreShard { shard, stores, origin: origin_of(parent) });
            let members = members.iter().map(|member| MemberDocument { peer: member.peer, store: member.store, voter: true }).collect();
            let origin = Some(Origin { shard: parent.shard, cut });
            document.shards.push(ShardDocument {
                shard,
                table,
                slots,
                epoch: Epoch(1),
                members,
                forks: Vec::new(),
                origin,
                start: cut,
                split_from: None,
            });
            document.tables.clone_from(&plan.tables);
        }
        document.shards.sort_by_key(|shard| shard.shard);
    }

    /// Orders all nodes to fetch, once more or for the first time.
    pub async fn order_fetch(&self, restoring: &Restoring) -> Result<(), Failure> {
        for node in self.indexes() {
            self.obey(node, OrderKind::Restore { restore: restoring.order.clone() }).await?;
        }
        Ok(())
    }

    /// Waits until every node has fetched what it needs, and fails where one cannot.
    pub async fn until_fetched(&self) -> Result<(), Failure> {
        let fetched = wait::until(RESTORE_DEADLINE, "every node has fetched its shards", async || {
            let mut waiting = Vec::new();
            for node in self.indexes() {
                match self.report(node).await?.restore {
                    Some(restore) => match restore.state {
                        RestoreState::Ready => {}
                        RestoreState::Failed { class, message } => return Ok(Err(format!("node {node}: {class}: {message}"))),
                        RestoreState::Planning | RestoreState::Fetching => waiting.push(format!("node {node}: {restore:?}")),
                    },
                    None => waiting.push(format!("node {node} restores nothing")),
                }
            }
            if waiting.is_empty() { Ok(Ok(())) } else { Err(waiting.join("; ")) }
        });
        fetched.await?.map_err(Failure::Broken)
    }

    /// Creates the shards of what was fetched, and waits until they serve.
    pub async fn finish_restore(&self, restoring: &Restoring) -> Result<(), Failure> {
        self.open_archive(self.claim(true, Some(restoring.gone.clone()), &restoring.document)).await?;
        for (shard, ordinal, parent) in self.named_shards(&restoring.plan) {
            let (members, origin) = (self.first_members(ordinal), Some(origin_of(parent)));
            for node in self.indexes().filter(|node| members.iter().any(|member| member.store == self.stores[*node])) {
                let create = OrderKind::CreateShard { shard, table: parent.table, slots: parent.slots, members: members.clone(), origin };
                self.obey(node, create).await?;
            }
        }
        let origins = restoring.order.shards.iter().map(|shard| (shard.shard, shard.origin)).collect();
        self.create_shards(&origins).await?;
        self.until_published().await
    }
}

/// Milliseconds since the Unix epoch, by the clock that the nodes of this machine share.
pub fn unix_millis() -> u64 {
    std::time::SystemTime::UNIX_EPOCH.elapsed().map_or(0, |since| since.as_millis() as u64)
}

/// What a shard that continues `parent` is created from.
pub fn origin_of(parent: &ShardPlan) -> ShardOrigin {
    let Cut { fork_epoch, index, term, hlc } = parent.cut;
    ShardOrigin { shard: parent.shard, fork_epoch, index, term, hlc }
}

fn cut_of(origin: &ShardOrigin) -> Cut {
    Cut { fork_epoch: origin.fork_epoch, index: origin.index, term: origin.term, hlc: origin.hlc }
}
