//! Looks into buckets, read-only: what a cluster may begin from, and whose path it is. What to ask is decided in [`crate::origin`].
//!
//! ```text
//! decide ─► Question ─► Inquiries ─► a task that runs the engine's machines over S3 ─► Finding ─► the next pass
//! ```
//!
//! - A survey of a large archive takes longer than a pass, so it runs beside them, and a pass sees how far it is. Nothing of it is remembered
//!   for longer than [`FINDING_SECONDS_MAX`]: the bucket is the truth.
//! - What one object was told is no answer for another one, and none for its own next decision ([`Inquiries::forget`]): a path where nobody was
//!   may hold a whole life a moment later.
//! - Few run at once, and one that nobody asks for any more ends.
//! - The machines repeat what fails for ever, and say what fails: an error of access is never an absence.
//!
//! Not done here, and why: nothing is written. Only nodes write below a cluster's path.

use crate::limits::{BUCKET_BEAT, FINDING_SECONDS_MAX, FINDINGS_MAX, INQUIRIES_MAX, INQUIRY_IDLE_SECONDS_MAX};
use bytes::Bytes;
use futures_util::{StreamExt, stream::FuturesUnordered};
use k8s_openapi::jiff::Timestamp;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, PoisonError},
};
use strata_archive::{
    Answered, CallId, Place, TaskEvent,
    format::{
        documents::{ClusterDocument, Document, Owner},
        layout::{Layout, Name},
    },
    restore::{Options, PlanError, Planner, Selection, Target},
    store::{Credentials, ErrorClass, ObjectError, Objects, Pending, Request, Response, S3Options},
};
use strata_base::{IncarnationId, ShardId};
use strata_crds::KVObjectStoreSpec;
pub use strata_founding::{PlannedRestore, ShardCut};
use tokio::{
    sync::watch,
    task::{AbortHandle, JoinSet},
    time::interval,
};

/// The Secret's entry with the access key's id.
pub const ACCESS_KEY: &str = "accessKeyID";
/// The Secret's entry with the secret access key.
pub const SECRET_KEY: &str = "secretAccessKey";

/// The bucket that a KVObjectStore declares.
pub fn place(spec: &KVObjectStoreSpec) -> Place {
    let amazon = || format!("https://s3.{}.amazonaws.com", spec.region);
    let endpoint = spec.endpoint.as_ref().map(|endpoint| endpoint.trim_end_matches('/').to_owned());
    Place { store: endpoint.unwrap_or_else(amazon), bucket: spec.bucket.clone() }
}

/// The class of a store's error, in the words of conditions.
pub fn class_of(error: &ObjectError) -> strata_crds::ErrorClass {
    strata_crds::ErrorClass::named(error.class.name()).unwrap_or(strata_crds::ErrorClass::Internal)
}

/// A bucket and who asks, from a KVObjectStore and its Secret.
#[derive(Clone, Debug)]
pub struct Access {
    /// The bucket.
    pub place: Place,
    /// The region.
    pub region: String,
    /// Who asks.
    pub credentials: Credentials,
    /// Trust, addressing and encryption.
    pub options: S3Options,
    /// The buckets that ambient credentials may be used for.
    pub granted: Vec<Place>,
    /// Which version of the settings: other credentials are another question.
    pub version: String,
    /// The store of `spec.bootstrap.sourceStoreRef`, where the parent of an archive may lie.
    pub source: Option<Box<Access>>,
}

/// What is asked of a bucket.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Question {
    /// The name of the KVObjectStore.
    pub store: String,
    /// The path within its bucket.
    pub path: String,
    /// What.
    pub ask: Ask,
}

/// What is asked.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Ask {
    /// What a restore to a moment would take.
    Plan {
        /// To which moment.
        moment: Moment,
        /// The incarnation to restore; none for the one that lives.
        incarnation: Option<IncarnationId>,
    },
    /// What is left below the path.
    Remains {
        /// The incarnation that wants to begin a new archive there.
        incarnation: IncarnationId,
    },
    /// The first document of an incarnation, and OWNER.
    Document {
        /// The incarnation.
        incarnation: IncarnationId,
    },
}

/// A moment to restore to.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Moment {
    /// The last that the bucket holds.
    Latest,
    /// The same, for all shards but these.
    LatestExcept(BTreeSet<ShardId>),
    /// The last that all shards reach.
    Consistent,
    /// A time, in milliseconds since the Unix epoch.
    Time(u64),
    /// That of a backup.
    Backup {
        /// The number of the checkpoint of each shard.
        checkpoints: BTreeMap<ShardId, u64>,
        /// The fork epoch and index behind which each shard has no write of the backup, if known.
        ends: BTreeMap<ShardId, (u64, u64)>,
        /// Up to when the log counts, in milliseconds since the Unix epoch.
        until_millis: u64,
    },
    /// That of a backup which only the bucket knows, by its name.
    Named(String),
}

/// What a bucket answered.
#[derive(Clone, Debug, PartialEq)]
pub struct Finding {
    /// When it was read.
    pub read_at: Timestamp,
    /// Whose path it is; none where nobody ever was.
    pub owner: Option<Owner>,
    /// To [`Ask::Plan`]: what a restore takes, or why there is none.
    pub plan: Option<Result<PlannedRestore, PlanError>>,
    /// To [`Ask::Document`]: the bytes, or that there are none.
    pub document: Option<String>,
    /// To [`Ask::Remains`]: some of the keys.
    pub keys: Vec<String>,
}

/// How far an inquiry is.
#[derive(Clone, Debug, PartialEq)]
pub enum Inquiry {
    /// It reads; what keeps it from going on, if anything does.
    Reading(Option<ObjectError>),
    /// It was read.
    Found(Arc<Finding>),
}

/// The inquiries under way, and what was found a moment ago.
#[derive(Default)]
pub struct Inquiries {
    open: Mutex<(BTreeMap<Asked, Open>, JoinSet<()>)>,
}

/// Who asks what, where, and with which credentials.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Asked {
    asker: String,
    question: Question,
    place: Place,
    version: String,
}

struct Open {
    progress: watch::Receiver<Inquiry>,
    task: AbortHandle,
    asked: Timestamp,
}

impl Inquiries {
    /// What a bucket says to who asks, an object by its UID and its life; asks it if that one has not of late.
    pub fn ask(&self, now: Timestamp, asker: &str, question: &Question, access: &Access) -> Inquiry {
        let mut open = self.open.lock().unwrap_or_else(PoisonError::into_inner);
        let (inquiries, tasks) = &mut *open;
        while tasks.try_join_next().is_some() {}
        let age = |since: Timestamp| now.as_second().saturating_sub(since.as_second());
        inquiries.retain(|_, inquiry| {
            let is_fresh = match &*inquiry.progress.borrow() {
                Inquiry::Reading(_) => true,
                Inquiry::Found(finding) => age(finding.read_at) <= FINDING_SECONDS_MAX,
            };
            let is_kept = is_fresh && age(inquiry.asked) <= INQUIRY_IDLE_SECONDS_MAX;
            if !is_kept {
                inquiry.task.abort();
            }
            is_kept
        });
        let (place, version) = (access.place.clone(), access.version.clone());
        let asked = Asked { asker: asker.to_owned(), question: question.clone(), place, version };
        if let Some(known) = inquiries.get_mut(&asked) {
            known.asked = now;
            return known.progress.borrow().clone();
        }
        // An inquiry may fail for days. Meanwhile it delays only those with the same bucket and credentials.
        let is_ahead = |(other, inquiry): &(&Asked, &Open)| match &*inquiry.progress.borrow() {
            Inquiry::Reading(problem) => problem.is_none() || (&other.place, &other.version) == (&asked.place, &asked.version),
            Inquiry::Found(_) => false,
        };
        let reading = inquiries.iter().filter(is_ahead).count();
        if reading < INQUIRIES_MAX && inquiries.len() < FINDINGS_MAX {
            let (sender, progress) = watch::channel(Inquiry::Reading(None));
            let task = tasks.spawn(answer(question.clone(), access.clone(), sender));
            inquiries.insert(asked, Open { progress, task, asked: now });
        }
        Inquiry::Reading(None)
    }

    /// Forgets what was told to who asks no more: it has decided, and its next decision is about another time.
    pub fn forget(&self, asker: &str) {
        let mut open = self.open.lock().unwrap_or_else(PoisonError::into_inner);
        open.0.retain(|asked, inquiry| {
            let is_kept = asked.asker != asker;
            if !is_kept {
                inquiry.task.abort();
            }
            is_kept
        });
    }
}

async fn answer(question: Question, access: Access, progress: watch::Sender<Inquiry>) {
    let layout = match Layout::new(&question.path) {
        Ok(layout) => layout,
        Err(error) => {
            progress.send_replace(Inquiry::Reading(Some(ObjectError::new(ErrorClass::Internal, error.to_string()))));
            return;
        }
    };
    let own = access.place.clone();
    let stores: Mutex<BTreeMap<Place, Arc<dyn Objects>>> = Mutex::default();
    // A parent may lie in another bucket: it is asked for with the same credentials, as nodes do.
    let store = |place: &Place| {
        let mut stores = stores.lock().unwrap_or_else(PoisonError::into_inner);
        let made = stores.entry(place.clone()).or_insert_with(|| objects(&access, place));
        made.clone()
    };
    let finding = match question.ask {
        Ask::Plan { moment, incarnation } => survey(&store, own, layout, &moment, incarnation, &progress).await,
        Ask::Remains { incarnation } => remains(&*store(&own), &layout, incarnation, &progress).await,
        Ask::Document { incarnation } => document(&*store(&own), &layout, incarnation, &progress).await,
    };
    progress.send_replace(Inquiry::Found(Arc::new(finding)));
}

/// The client for a place. Documents in a bucket name other places, and whoever wrote them must not choose where credentials go.
pub fn objects(access: &Access, place: &Place) -> Arc<dyn Objects> {
    let is_at = |access: &Access| place.store.trim_end_matches('/') == access.place.store;
    let is_for =
        |source: &&Access| is_at(source) && (!is_at(access) || (place.bucket == source.place.bucket && source.place != access.place));
    let access = access.source.as_deref().filter(is_for).unwrap_or(access);
    let remedy = if !is_at(access) {
        format!("copy the archive to {}, or name a KVObjectStore for it in spec.bootstrap.sourceStoreRef", access.place.store)
    } else if matches!(access.credentials, Credentials::Ambient) && !access.granted.contains(place) {
        "add it to s3.ambientBuckets of the operator's chart".to_owned()
    } else {
        return Arc::new(client(access, place));
    };
    let message = format!("the credentials are not for bucket {} at {}: {remedy}", place.bucket, place.store);
    Arc::new(Refusing(ObjectError::new(ErrorClass::AccessDenied, message)))
}

/// A bucket that is not asked.
struct Refusing(ObjectError);

impl Objects for Refusing {
    fn call(&self, _: Request) -> Pending<'_> {
        Box::pin(std::future::ready(Err(self.0.clone())))
    }
}

#[cfg(feature = "s3")]
fn client(access: &Access, place: &Place) -> impl Objects + use<> {
    use crate::limits::{BUCKET_CONNECT_DEADLINE, BUCKET_DEADLINE};
    use strata_archive::store::{S3Objects, S3Settings};
    S3Objects::new(S3Settings {
        endpoint: place.store.clone(),
        region: access.region.clone(),
        bucket: place.bucket.clone(),
        credentials: access.credentials.clone(),
        options: access.options.clone(),
        connect_timeout: BUCKET_CONNECT_DEADLINE,
        deadline: BUCKET_DEADLINE,
    })
}

/// What a program without the feature `s3` has for a place: nothing that answers.
#[cfg(not(feature = "s3"))]
fn client(_: &Access, place: &Place) -> impl Objects + use<> {
    let (bucket, endpoint) = (&place.bucket, &place.store);
    let message = format!("bucket {bucket} at {endpoint} cannot be asked: this program was built without the feature s3");
    Refusing(ObjectError::new(ErrorClass::Internal, message))
}

/// Runs a planner to its end.
pub async fn survey(
    store: &(dyn Fn(&Place) -> Arc<dyn Objects> + Sync),
    place: Place,
    layout: Layout,
    moment: &Moment,
    incarnation: Option<IncarnationId>,
    progress: &watch::Sender<Inquiry>,
) -> Finding {
    let mut planner = Planner::new(place, layout, moment.target(), moment.options(incarnation));
    // Beats count the time: the machine wants a clock that never falls back, and needs no other.
    let (mut beat, mut now_ms) = (interval(BUCKET_BEAT), 0);
    let mut under_way = FuturesUnordered::new();
    let mut calls = planner.step(now_ms, TaskEvent::Tick);
    loop {
        for call in calls {
            let store = store(&call.place);
            under_way.push(async move { (call.id, store.call(call.request).await) });
        }
        if let Some(found) = found(&planner, Timestamp::now()) {
            return found;
        }
        calls = tokio::select! {
            biased;
            Some((id, answered)) = under_way.next() => planner.step(now_ms, answered_event(id, answered)),
            _ = beat.tick() => {
                now_ms += BUCKET_BEAT.as_millis() as u64;
                planner.step(now_ms, TaskEvent::Tick)
            }
        };
        show(progress, planner.problem());
    }
}

/// What a planner found that is finished, read until a moment.
pub fn found(planner: &Planner, read_at: Timestamp) -> Option<Finding> {
    let (outcome, survey) = planner.finished().zip(planner.survey())?;
    let planned = outcome.clone().map(|plan| PlannedRestore::of(plan, survey));
    Some(Finding { read_at, owner: survey.owner.clone(), plan: Some(planned), document: None, keys: Vec::new() })
}

fn answered_event(id: CallId, answered: Answered) -> TaskEvent {
    TaskEvent::Answered { id, answered }
}

fn show(progress: &watch::Sender<Inquiry>, problem: Option<&ObjectError>) {
    let now = Inquiry::Reading(problem.cloned());
    progress.send_if_modified(|shown| std::mem::replace(shown, now.clone()) != now);
}

/// Reads OWNER and the first document of an incarnation. What fails is repeated until it does not.
pub async fn document(store: &dyn Objects, layout: &Layout, incarnation: IncarnationId, progress: &watch::Sender<Inquiry>) -> Finding {
    let mut beat = interval(BUCKET_BEAT * 10);
    loop {
        beat.tick().await;
        let read = async {
            let [owner, first] = document_keys(layout, incarnation);
            let bytes = [read(store, &owner).await?, read(store, &first).await?];
            found_document(layout, incarnation, bytes, Timestamp::now())
        };
        match read.await {
            Ok(finding) => return finding,
            Err(error) => show(progress, Some(&error)),
        }
    }
}

/// What is read for [`Ask::Document`]: OWNER, and the first document of the incarnation.
pub fn document_keys(layout: &Layout, incarnation: IncarnationId) -> [String; 2] {
    [Name::Owner, Name::Cluster(incarnation, 0)].map(|name| layout.key(name))
}

/// What the objects of [`document_keys`] say; `None` for one that is not there.
pub fn found_document(
    layout: &Layout,
    incarnation: IncarnationId,
    bytes: [Option<Bytes>; 2],
    read_at: Timestamp,
) -> Result<Finding, ObjectError> {
    let ([owner_key, key], [owner, document]) = (document_keys(layout, incarnation), bytes);
    let owner = owner.map(|bytes| Owner::decode(&bytes)).transpose().map_err(|error| ObjectError::damaged(&owner_key, error))?;
    // It is kept for ever as it was read, so what was cut off on the way is read again.
    let document = document.map(|bytes| ClusterDocument::decode(&bytes).map(|_| String::from_utf8_lossy(&bytes).into_owned())).transpose();
    let document = document.map_err(|error| ObjectError::damaged(&key, error))?;
    Ok(Finding { read_at, owner, plan: None, document, keys: Vec::new() })
}

/// Lists what is left below a path. What fails is repeated until it does not.
pub async fn remains(store: &dyn Objects, layout: &Layout, incarnation: IncarnationId, progress: &watch::Sender<Inquiry>) -> Finding {
    let mut beat = interval(BUCKET_BEAT * 10);
    loop {
        beat.tick().await;
        let [any, own] = remains_requests(layout, incarnation);
        let pages = [store.call(any).await, store.call(own).await];
        match found_remains(pages, Timestamp::now()) {
            Ok(finding) => return finding,
            Err(error) => show(progress, Some(&error)),
        }
    }
}

/// What is asked for [`Ask::Remains`]. First pages will do, since segments are the last keys of an incarnation, and the claim reads OWNER.
pub fn remains_requests(layout: &Layout, incarnation: IncarnationId) -> [Request; 2] {
    [layout.prefix(), layout.incarnation_prefix(incarnation)].map(|prefix| Request::List { prefix, after: None })
}

/// What the answers to [`remains_requests`] say.
pub fn found_remains(pages: [Answered; 2], read_at: Timestamp) -> Result<Finding, ObjectError> {
    let mut keys = Vec::new();
    for page in pages {
        let Response::Page { objects, .. } = page? else {
            return Err(ObjectError::new(ErrorClass::Internal, "not an answer to a listing"));
        };
        keys.extend(objects.into_iter().map(|listed| listed.key));
    }
    Ok(Finding { read_at, owner: None, plan: None, document: None, keys })
}

async fn read(store: &dyn Objects, key: &str) -> Result<Option<Bytes>, ObjectError> {
    match store.call(Request::get(key)).await {
        Ok(Response::Bytes { bytes, .. }) => Ok(Some(bytes)),
        Ok(_) => Err(ObjectError::new(ErrorClass::Internal, format!("{key}: not an answer to a read"))),
        Err(error) if error.is_not_found() => Ok(None),
        Err(error) => Err(error),
    }
}

impl Moment {
    /// How a restore to it is planned.
    pub fn options(&self, incarnation: Option<IncarnationId>) -> Options {
        let shards = if let Moment::LatestExcept(kept) = self { Selection::Except(kept.clone()) } else { Selection::All };
        Options { incarnation, accept_damage: false, compares_entries: true, shards, omits_files: false }
    }

    /// Up to where a restore to it goes.
    pub fn target(&self) -> Target {
        match self {
            Moment::Named(name) => Target::Named(name.clone()),
            Moment::Latest | Moment::LatestExcept(_) => Target::Latest,
            Moment::Consistent => Target::Consistent,
            Moment::Time(millis) => Target::Time(*millis),
            Moment::Backup { checkpoints, ends, until_millis } => {
                Target::Backup { checkpoints: checkpoints.clone(), ends: ends.clone(), until_ms: *until_millis }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn question() -> Question {
        Question { store: "s3".to_owned(), path: "shop/orders".to_owned(), ask: Ask::Plan { moment: Moment::Latest, incarnation: None } }
    }

    fn access() -> Access {
        let place = Place { store: "http://127.0.0.1:9".to_owned(), bucket: "strata".to_owned() };
        let credentials = Credentials::given("key", "secret");
        Access {
            source: None,
            place,
            region: "us-east-1".to_owned(),
            credentials,
            options: S3Options::default(),
            granted: Vec::new(),
            version: "1".to_owned(),
        }
    }

    /// As if an object had been told just now that nobody ever was there.
    fn told_nothing(inquiries: &Inquiries, asker: &str) {
        let finding = Finding { read_at: Timestamp::now(), owner: None, plan: None, document: None, keys: Vec::new() };
        told(inquiries, asker, Inquiry::Found(Arc::new(finding)));
    }

    fn told(inquiries: &Inquiries, asker: &str, inquiry: Inquiry) {
        let (_, progress) = watch::channel(inquiry);
        let mut open = inquiries.open.lock().expect("nobody panicked");
        let task = open.1.spawn(std::future::pending());
        let asked = Asked { asker: asker.to_owned(), question: question(), place: access().place, version: access().version };
        open.0.insert(asked, Open { progress, task, asked: Timestamp::now() });
    }

    #[tokio::test]
    async fn what_an_earlier_object_of_the_same_name_was_told_is_no_answer() {
        let inquiries = Inquiries::default();
        told_nothing(&inquiries, "first-uid");
        let ask = |asker| inquiries.ask(Timestamp::now(), asker, &question(), &access());
        assert!(matches!(ask("first-uid"), Inquiry::Found(_)), "its own answer holds for a while");
        assert_eq!(ask("second-uid"), Inquiry::Reading(None), "the path may hold a whole life by now");
    }

    #[tokio::test]
    async fn answers_that_are_kept_do_not_hold_up_other_clusters() {
        let inquiries = Inquiries::default();
        (0..INQUIRIES_MAX).for_each(|number| told_nothing(&inquiries, &number.to_string()));
        inquiries.ask(Timestamp::now(), "next", &question(), &access());
        assert_eq!(inquiries.open.lock().expect("nobody panicked").0.len(), INQUIRIES_MAX + 1);
    }

    #[tokio::test]
    async fn failing_credentials_do_not_hold_up_clusters_with_others() {
        let (inquiries, denied) = (Inquiries::default(), Inquiry::Reading(Some(ObjectError::new(ErrorClass::AccessDenied, "denied"))));
        (0..INQUIRIES_MAX).for_each(|number| told(&inquiries, &number.to_string(), denied.clone()));
        for (version, open) in [("1", INQUIRIES_MAX), ("2", INQUIRIES_MAX + 1)] {
            inquiries.ask(Timestamp::now(), "next", &question(), &Access { version: version.to_owned(), ..access() });
            assert_eq!(inquiries.open.lock().expect("nobody panicked").0.len(), open);
        }
    }

    #[tokio::test]
    async fn what_was_decided_upon_is_read_again_for_the_next_decision() {
        let inquiries = Inquiries::default();
        told_nothing(&inquiries, "first-uid");
        told_nothing(&inquiries, "second-uid");
        inquiries.forget("first-uid");
        let ask = |asker| inquiries.ask(Timestamp::now(), asker, &question(), &access());
        assert_eq!(ask("first-uid"), Inquiry::Reading(None));
        assert!(matches!(ask("second-uid"), Inquiry::Found(_)), "others keep theirs");
    }

    #[test]
    fn a_document_that_was_cut_off_on_the_way_is_no_finding() {
        let document = ClusterDocument {
            cluster: "orders".to_owned(),
            incarnation: IncarnationId(7),
            number: 0,
            parent: None,
            shards: Vec::new(),
            lives: Vec::new(),
            tables: Vec::new(),
            settings: BTreeMap::new(),
            retention: None,
        };
        let layout = Layout::new("shop/orders").expect("it is a path");
        let read = |bytes: Bytes| found_document(&layout, IncarnationId(7), [None, Some(bytes)], Timestamp::now());
        let (whole, key) = (document.encode(), layout.key(Name::Cluster(IncarnationId(7), 0)));
        assert_eq!(read(whole.clone()).expect("it is whole").document.expect("it is there").as_bytes(), whole);
        let error = read(whole.slice(..whole.len() / 2)).expect_err("half of it is not there");
        assert_eq!(error.class, ErrorClass::Damaged);
        assert!(error.to_string().contains(&key), "{error}");
    }
}
