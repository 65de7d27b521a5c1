//! `strata-node remove-archive`: deletes the path of a cluster that is gone for good.
//!
//! ```text
//! look ─► search the bucket for clones ─► wait three heartbeats ─► look again ─► cluster/0 ─► all else ─► unfinished uploads ─► OWNER
//! ```
//!
//! - Without its `cluster/0` an incarnation does not exist, so a removal that broke off is never restored as if it were whole. OWNER goes last, and
//!   keeps new clusters out until then. To resume, run it again.
//! - Only keys of the path's own layout are deleted: another cluster may lie below it.

use super::bucket_arguments::{BucketArguments, NoBucket};
use crate::shell::s3::object_stores::ObjectStores;
use bytes::Bytes;
use clap::Args;
use futures_util::{StreamExt, TryStreamExt, stream};
use std::{collections::BTreeMap, io::Write, process::ExitCode, time::Duration};
use strata_archive::{
    Answered, Call, CallId,
    format::{
        documents::{Document, Owner},
        layout::{Layout, Name},
    },
    limits::{BEAT_PERIOD_MS, BEAT_PERIODS_WATCHED},
    store::{ErrorClass, Listed, ObjectError, Request, Response},
};
use strata_base::IncarnationId;

/// How long a path must stand still: as long as before another cluster may take it over.
const WATCH: Duration = Duration::from_millis(BEAT_PERIOD_MS * BEAT_PERIODS_WATCHED);

/// DELETEs under way at once.
const DELETES_MAX: usize = 32;

/// How often a request is tried, a second apart, while its failure may pass.
const TRIES_MAX: u32 = 10;

/// Which path to remove.
#[derive(Args)]
pub struct Arguments {
    #[command(flatten)]
    bucket: BucketArguments,
    #[command(flatten)]
    options: Options,
}

#[derive(Args, Default)]
struct Options {
    /// Delete the objects. This cannot be undone.
    #[arg(long)]
    delete: bool,
    /// Path of a cluster that was restored from this one and no longer needs it. May be repeated.
    #[arg(long, value_name = "PATH")]
    ignore_clone: Vec<String>,
    /// Search for such clusters only among keys with this prefix. Default: the whole bucket.
    #[arg(long, value_name = "PREFIX")]
    search_prefix: Option<String>,
}

/// Why a path is not removed.
#[derive(Debug, thiserror::Error)]
enum NotRemoved {
    #[error("{0} is still being written to: delete its KVCluster, and wait until its pods are gone")]
    Alive(Layout),
    #[error(
        "{0} was restored from this path and may still read it: remove that path first, or pass --ignore-clone {0} once it is independent"
    )]
    Cloned(String),
    #[error("{0}/OWNER cannot be decoded, so {0} may be a clone of this path: pass --ignore-clone {0} if it is not")]
    Unknown(String),
    #[error(transparent)]
    Settings(#[from] NoBucket),
    #[error("cannot start: {0}")]
    Start(#[from] std::io::Error),
    #[error("the bucket failed ({0}): repair that, and run the command again")]
    Store(#[from] ObjectError),
}

/// What lies below a path. Two equal ones show that nobody wrote in between.
#[derive(Debug, Default, PartialEq, Eq)]
struct Contents {
    objects: u64,
    bytes: u64,
    owner: Option<Bytes>,
    /// The heartbeat of each incarnation that has objects.
    beats: BTreeMap<IncarnationId, Option<Bytes>>,
}

/// Removes or checks, prints, and says by the exit code how it went.
pub fn run(arguments: &Arguments, variables: impl Iterator<Item = (String, String)>) -> ExitCode {
    match remove(arguments, variables) {
        Ok(line) => {
            // Whoever closed the output reads the exit code.
            let _ = writeln!(std::io::stdout(), "{line}");
            ExitCode::SUCCESS
        }
        Err(why) => {
            tell(&why.to_string());
            ExitCode::from(if matches!(why, NotRemoved::Alive(_) | NotRemoved::Cloned(_) | NotRemoved::Unknown(_)) { 1 } else { 2 })
        }
    }
}

fn remove(arguments: &Arguments, variables: impl Iterator<Item = (String, String)>) -> Result<String, NotRemoved> {
    let settings = arguments.bucket.settings(variables)?;
    let layout = Layout::new(settings.path.as_str()).map_err(|error| NoBucket::Settings(error.to_string()))?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let stores = ObjectStores::new(&settings, runtime.handle().clone());
    let removal = Removal { layout, options: &arguments.options, ask: async |request| ask_patiently(&stores, request).await, tell };
    runtime.block_on(removal.run(pause(WATCH)))
}

async fn ask_patiently(stores: &ObjectStores, request: Request) -> Answered {
    let call = Call { id: CallId(0), place: stores.place(), request };
    for _ in 1..TRIES_MAX {
        match stores.ask(call.clone()).await {
            Err(error) if error.retryable && !error.is_not_found() => tell(&format!("retrying: {error}")),
            answered => return answered,
        }
        pause(Duration::from_secs(1)).await;
    }
    stores.ask(call).await
}

#[expect(clippy::disallowed_methods, reason = "a command-line tool lets time pass: between tries, and while it watches a heartbeat")]
async fn pause(duration: Duration) {
    tokio::time::sleep(duration).await;
}

fn tell(line: &str) {
    // Progress that nobody reads is no failure.
    let _ = writeln!(std::io::stderr(), "remove-archive: {line}");
}

struct Removal<'a, Ask> {
    layout: Layout,
    options: &'a Options,
    ask: Ask,
    tell: fn(&str),
}

impl<Ask: AsyncFn(Request) -> Answered> Removal<'_, Ask> {
    /// `watch` ends when a living owner would have written. Returns the last line of the output.
    async fn run(&self, watch: impl Future<Output = ()>) -> Result<String, NotRemoved> {
        let (path, contents) = (&self.layout, self.contents().await?);
        let Contents { objects, bytes, .. } = contents;
        if objects == 0 {
            return Ok(format!("there is no archive at {path}"));
        }
        (self.tell)(&format!("{path} has {objects} objects; searching the bucket for clusters that were restored from it"));
        self.refuse_clones().await?;
        (self.tell)(&format!("watching for {} s whether anything still writes to it", WATCH.as_secs()));
        watch.await;
        if self.contents().await? != contents {
            return Err(NotRemoved::Alive(path.clone()));
        }
        // One may have begun meanwhile.
        self.refuse_clones().await?;
        if !self.options.delete {
            return Ok(format!("would remove {path}: objects={objects} bytes={bytes}; pass --delete to do it"));
        }
        self.delete(&contents).await?;
        Ok(format!("removed {path}: objects={objects} bytes={bytes}"))
    }

    async fn contents(&self) -> Result<Contents, ObjectError> {
        let mut contents = Contents { owner: self.read(self.layout.key(Name::Owner)).await?, ..Contents::default() };
        let mut pages = Pages::of(self.layout.prefix());
        while let Some(page) = pages.next(&self.ask).await? {
            for object in page.iter().filter(|object| self.layout.parse(&object.key).is_ok()) {
                contents.objects += 1;
                contents.bytes += object.size;
                contents.beats.extend(incarnation_of(&object.key).map(|(_, incarnation)| (incarnation, None)));
            }
        }
        for (incarnation, beat) in &mut contents.beats {
            *beat = self.read(self.layout.key(Name::Beat(*incarnation))).await?;
        }
        Ok(contents)
    }

    /// Reads the OWNER of every other path. A parent counts by its path alone, since one bucket may have several endpoints.
    async fn refuse_clones(&self) -> Result<(), NotRemoved> {
        let is_exempt = |path: &str| path == self.layout.path() || self.options.ignore_clone.iter().any(|ignored| ignored == path);
        let mut pages = Pages::of(self.options.search_prefix.clone().unwrap_or_default());
        while let Some(page) = pages.next(&self.ask).await? {
            for Listed { key, .. } in &page {
                let Some(path) = key.strip_suffix("/OWNER").filter(|path| !is_exempt(path)) else { continue };
                let Some(bytes) = self.read(key.clone()).await? else { continue };
                let owner = Owner::decode(&bytes).map_err(|_| NotRemoved::Unknown(path.to_owned()))?;
                if owner.incarnations.iter().flat_map(|one| &one.parent).any(|parent| parent.path == self.layout) {
                    return Err(NotRemoved::Cloned(path.to_owned()));
                }
            }
            // Skips the rest of an incarnation, which may have millions of keys.
            if let Some((layout, incarnation)) = pages.after.as_deref().and_then(incarnation_of) {
                pages.after = Some(layout.incarnation_prefix(incarnation) + "~");
            }
        }
        Ok(())
    }

    async fn delete(&self, contents: &Contents) -> Result<(), ObjectError> {
        let delete = async |key: String| (self.ask)(Request::Delete { key }).await.map(drop);
        // Oldest first: a parent that outlived its child would be restored in its place.
        let owner = contents.owner.as_ref().and_then(|bytes| Owner::decode(bytes).ok());
        for incarnation in owner.iter().flat_map(|owner| &owner.incarnations).map(|one| &one.id).chain(contents.beats.keys()) {
            delete(self.layout.key(Name::Cluster(*incarnation, 0))).await?;
        }
        let mut deleted = 0;
        for incarnation in contents.beats.keys() {
            let mut pages = Pages::of(self.layout.incarnation_prefix(*incarnation));
            while let Some(mut page) = pages.next(&self.ask).await? {
                page.retain(|object| self.layout.parse(&object.key).is_ok());
                deleted += page.len();
                stream::iter(page).map(Ok).try_for_each_concurrent(DELETES_MAX, |object| delete(object.key)).await?;
                (self.tell)(&format!("{deleted} of {} objects deleted", contents.objects));
            }
        }
        self.abort_uploads().await?;
        delete(self.layout.key(Name::Owner)).await
    }

    async fn abort_uploads(&self) -> Result<(), ObjectError> {
        let mut after = None;
        loop {
            let request = Request::ListUploads { prefix: self.layout.prefix(), after };
            let Response::Uploads { uploads, next } = (self.ask)(request).await? else { return Err(unexpected()) };
            after = next;
            for upload in uploads.into_iter().filter(|upload| self.layout.parse(&upload.key).is_ok()) {
                (self.ask)(Request::AbortUpload { key: upload.key, upload: upload.upload }).await?;
            }
            if after.is_none() {
                return Ok(());
            }
        }
    }

    async fn read(&self, key: String) -> Result<Option<Bytes>, ObjectError> {
        match (self.ask)(Request::get(key)).await {
            Ok(Response::Bytes { bytes, .. }) => Ok(Some(bytes)),
            Ok(_) => Err(unexpected()),
            Err(error) if error.is_not_found() => Ok(None),
            Err(error) => Err(error),
        }
    }
}

/// A listing, one page at a time.
struct Pages {
    prefix: String,
    after: Option<String>,
    has_more: bool,
}

impl Pages {
    fn of(prefix: String) -> Pages {
        Pages { prefix, after: None, has_more: true }
    }

    async fn next(&mut self, ask: &impl AsyncFn(Request) -> Answered) -> Result<Option<Vec<Listed>>, ObjectError> {
        if !self.has_more {
            return Ok(None);
        }
        match ask(Request::List { prefix: self.prefix.clone(), after: self.after.take() }).await? {
            Response::Page { objects, more } if !(more && objects.is_empty()) => {
                (self.after, self.has_more) = (objects.last().map(|object| object.key.clone()), more);
                Ok(Some(objects))
            }
            _ => Err(unexpected()),
        }
    }
}

/// The path and the incarnation that a key belongs to, if it is one of any archive.
fn incarnation_of(key: &str) -> Option<(Layout, IncarnationId)> {
    key.match_indices('/').find_map(|(slash, _)| {
        let incarnation = key[slash + 1..].split_once('/')?.0.parse().ok()?;
        let layout = Layout::new(&key[..slash]).ok()?;
        layout.parse(key).is_ok().then_some((layout, incarnation))
    })
}

fn unexpected() -> ObjectError {
    ObjectError::new(ErrorClass::Internal, "the store's answer does not fit the request")
}

#[cfg(test)]
mod tests;
