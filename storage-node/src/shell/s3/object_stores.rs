//! The stores of objects: what the machines of the object tier ask is asked here, and the answer handed back.
//!
//! Credentials go only to the endpoint that they are configured for, whichever places the documents in a bucket name.

mod hedge;
mod traces;

use crate::{config, limits};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};
use strata_archive::{
    Answered, Call, Place,
    store::{ErrorClass, ObjectError, Objects},
};
use strata_telemetry::{child_span, spans};
use tokio::{runtime::Handle, sync::Semaphore, task::JoinSet};
use traces::{Traces, operation};
use tracing::Instrument;

/// The buckets of the archive's store, and of the store that the cluster is restored from.
#[derive(Clone)]
pub struct ObjectStores {
    inner: Arc<Inner>,
}

struct Inner {
    settings: config::Archive,
    source: Option<config::Archive>,
    is_read_only: bool,
    runtime: Handle,
    buckets: Mutex<BTreeMap<(String, String), Arc<dyn Objects>>>,
    under_way: Semaphore,
    hedges: Semaphore,
    tasks: Mutex<JoinSet<()>>,
    traces: Traces,
}

impl ObjectStores {
    /// Stores that were not yet asked for anything; requests run on `runtime`.
    pub fn new(settings: &config::Archive, runtime: Handle) -> ObjectStores {
        ObjectStores::open(settings, None, runtime, false)
    }

    /// Likewise, but every request that would change a bucket is refused unsent.
    pub fn read_only(settings: &config::Archive, runtime: Handle) -> ObjectStores {
        ObjectStores::open(settings, None, runtime, true)
    }

    /// Either of these, with a second store that is only read.
    pub fn open(settings: &config::Archive, source: Option<&config::SourceStore>, runtime: Handle, is_read_only: bool) -> ObjectStores {
        let (under_way, hedges) = (Semaphore::new(limits::OBJECT_REQUESTS_MAX), Semaphore::new(limits::HEDGES_MAX));
        let (buckets, tasks) = (Mutex::default(), Mutex::default());
        ObjectStores {
            inner: Arc::new(Inner {
                settings: settings.clone(),
                source: source.map(config::SourceStore::settings),
                is_read_only,
                runtime,
                buckets,
                under_way,
                hedges,
                tasks,
                traces: Traces::default(),
            }),
        }
    }

    /// Allows so many more requests at once.
    pub fn add_permits(&self, permits: usize) {
        self.inner.under_way.add_permits(permits);
    }

    /// The bucket of the configuration.
    pub fn place(&self) -> Place {
        Place { store: self.inner.settings.endpoint.clone(), bucket: self.inner.settings.bucket.clone() }
    }

    /// Asks for one thing; `done` gets the answer on a thread that may wait. It is not called where the process ends before.
    pub fn call(&self, call: Call, done: impl FnOnce(Answered) + Send + 'static) {
        let stores = self.clone();
        self.run(async move {
            // The permit is held until the answer is taken, so that answers cannot pile up before a host that is busy.
            let _permit = stores.inner.under_way.acquire().await;
            let Call { id, place, request } = call;
            let answered = stores.inner.traces.follow(request, |request| stores.ask_now(Call { id, place, request })).await;
            let _ = tokio::task::spawn_blocking(move || done(answered)).await;
        });
    }

    /// Runs a task that ends with the process.
    pub fn run(&self, task: impl Future<Output = ()> + Send + 'static) {
        let mut tasks = self.inner.tasks.lock().unwrap_or_else(PoisonError::into_inner);
        while tasks.try_join_next().is_some() {}
        tasks.spawn_on(task, &self.inner.runtime);
    }

    /// Asks for one thing, from a task.
    pub async fn ask(&self, call: Call) -> Answered {
        let _permit = self.inner.under_way.acquire().await;
        self.ask_now(call).await
    }

    async fn ask_now(&self, call: Call) -> Answered {
        let request = &call.request;
        if request.is_write() && (self.inner.is_read_only || self.source_of(&call.place).is_some()) {
            return Err(ObjectError::new(ErrorClass::AccessDenied, format!("{}: this node only reads the bucket", request.key())));
        }
        let span = child_span!(&spans::current(), "request", otel.name = operation(request), key = request.key(), bytes = request.size());
        let ask = async {
            let bucket = self.bucket(&call.place)?;
            let patience = Duration::from_millis(limits::HEDGE_MILLIS);
            let answered = match hedge::weight(&call.request) {
                Some(weight) => hedge::hedged(patience, weight, &self.inner.hedges, || bucket.call(call.request.clone())).await,
                None => bucket.call(call.request).await,
            };
            match &answered {
                Ok(response) => tracing::debug!(bytes = response.size(), "the store answered"),
                Err(error) if error.is_not_found() => tracing::debug!("the store has no such object"),
                Err(error) => tracing::debug!(class = error.class.name(), %error, "the store failed"),
            }
            answered
        };
        let answered: Answered = ask.instrument(span.clone()).await;
        if let Some(error) = answered.as_ref().err().filter(|error| !error.is_not_found()) {
            spans::fail(&span, error.class.name());
        }
        answered
    }

    /// The settings of the second store, if a bucket is asked with them.
    fn source_of(&self, place: &Place) -> Option<&config::Archive> {
        let own = &self.inner.settings;
        let source = self.inner.source.as_ref().filter(|source| is_at(place, source))?;
        (!is_at(place, own) || (place.bucket == source.bucket && place.bucket != own.bucket)).then_some(source)
    }

    fn bucket(&self, place: &Place) -> Result<Arc<dyn Objects>, ObjectError> {
        let settings = self.source_of(place).unwrap_or(&self.inner.settings);
        let ours = &settings.endpoint;
        if !is_at(place, settings) {
            let (bucket, store) = (&place.bucket, &place.store);
            let sentence = format!(
                "bucket {bucket} lies at {store}, and this node has no credentials for it: copy the archive to {ours}, or set \
                 source.endpoint or archive.endpoint"
            );
            return Err(ObjectError::new(ErrorClass::AccessDenied, sentence));
        }
        let mut buckets = self.inner.buckets.lock().unwrap_or_else(PoisonError::into_inner);
        let name = (ours.clone(), place.bucket.clone());
        if let Some(known) = buckets.get(&name) {
            return Ok(known.clone());
        }
        let bucket = open(settings, &place.bucket)?;
        buckets.insert(name, bucket.clone());
        Ok(bucket)
    }
}

fn is_at(place: &Place, store: &config::Archive) -> bool {
    place.store.trim_end_matches('/') == store.endpoint.trim_end_matches('/')
}

#[cfg(feature = "s3")]
fn open(settings: &config::Archive, bucket: &str) -> Result<Arc<dyn Objects>, ObjectError> {
    use strata_archive::store::{S3Objects, S3Settings};
    Ok(Arc::new(S3Objects::new(S3Settings {
        endpoint: settings.endpoint.clone(),
        region: settings.region.clone(),
        bucket: bucket.to_owned(),
        credentials: settings.credentials().map_err(|message| ObjectError::new(ErrorClass::AccessDenied, message))?,
        options: settings.options(),
        connect_timeout: Duration::from_millis(limits::OBJECT_CONNECT_MILLIS_MAX),
        deadline: Duration::from_millis(limits::OBJECT_REQUEST_MILLIS_MAX),
    })))
}

#[cfg(not(feature = "s3"))]
fn open(settings: &config::Archive, bucket: &str) -> Result<Arc<dyn Objects>, ObjectError> {
    let endpoint = &settings.endpoint;
    let sentence = format!("bucket {bucket} at {endpoint} cannot be asked: this program was built without the feature s3");
    Err(ObjectError::new(ErrorClass::Internal, sentence))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::mpsc::sync_channel;
    use strata_archive::{CallId, store::Request};

    fn stores(runtime: Handle) -> ObjectStores {
        let settings = config::Archive {
            endpoint: "http://127.0.0.1:9".into(),
            region: "us-east-1".into(),
            bucket: "ours".into(),
            path: "shop/orders".into(),
            access_key_id_file: Some("/nowhere/id".into()),
            secret_access_key_file: Some("/nowhere/secret".into()),
            ..config::Archive::default()
        };
        ObjectStores::new(&settings, runtime)
    }

    /// What becomes of a request, on the way that the host takes.
    fn asked(store: &str) -> ObjectError {
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().expect("a runtime");
        let place = Place { store: store.into(), bucket: "theirs".into() };
        let (sender, answers) = sync_channel(1);
        let call = Call { id: CallId(1), place, request: Request::get("key") };
        stores(runtime.handle().clone()).call(call, move |answered| sender.send(answered).expect("the test waits"));
        answers.recv_timeout(Duration::from_secs(20)).expect("the answer comes").expect_err("nobody listens there")
    }

    #[tokio::test]
    async fn a_reader_sends_no_write() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a port is free");
        let endpoint = format!("http://{}", listener.local_addr().expect("it is bound"));
        let settings = config::Archive { endpoint, ..stores(Handle::current()).inner.settings.clone() };
        let stores = ObjectStores::read_only(&settings, Handle::current());
        for (request, is_refused) in [(Request::put("key", bytes::Bytes::new()), true), (Request::get("key"), false)] {
            let error = stores.ask(Call { id: CallId(1), place: stores.place(), request }).await.expect_err("there are no credentials");
            assert_eq!(error.message.contains("only reads"), is_refused, "{error}");
        }
    }

    #[cfg(feature = "s3")]
    #[tokio::test]
    async fn each_store_is_asked_with_its_own_credentials_and_the_source_is_only_read() {
        let listeners = [(); 3].map(|()| std::net::TcpListener::bind("127.0.0.1:0").expect("a port is free"));
        let [own, other, third] = &listeners.each_ref().map(|at| format!("http://{}", at.local_addr().expect("it is bound")));
        let settings = config::Archive { endpoint: own.clone(), ..stores(Handle::current()).inner.settings.clone() };
        let (get, put) = (Request::get("key"), Request::put("key", bytes::Bytes::new()));
        for (source_at, store, bucket, request, expected) in [
            (other, other, "ours", &get, "/source/id"),
            (other, other, "theirs", &put, "only reads"),
            (other, own, "theirs", &get, "/nowhere/id"),
            (other, third, "theirs", &get, "no credentials for it"),
            (own, own, "theirs", &get, "/source/id"),
            (own, own, "ours", &put, "/nowhere/id"),
        ] {
            let keys = "access_key_id_file = '/source/id'\nsecret_access_key_file = '/source/secret'";
            let source = toml::from_str(&format!("endpoint = '{source_at}'\nbucket = 'theirs'\n{keys}")).expect("it is a section");
            let stores = ObjectStores::open(&settings, Some(&source), Handle::current(), false);
            let call = Call { id: CallId(1), place: Place { store: store.clone(), bucket: bucket.into() }, request: request.clone() };
            let error = stores.ask(call).await.expect_err("the files do not exist");
            assert!(error.message.contains(expected), "{bucket} at {store}: {error}");
        }
    }

    #[test]
    fn credentials_go_to_the_configured_endpoint_only() {
        let error = asked("http://10.9.9.9:7070");
        assert_eq!(error.class, ErrorClass::AccessDenied, "{error}");
        for word in ["theirs", "http://10.9.9.9:7070", "http://127.0.0.1:9", "archive.endpoint"] {
            assert!(error.message.contains(word), "{error}");
        }
    }

    #[cfg(feature = "s3")]
    #[test]
    fn any_bucket_of_the_configured_endpoint_is_asked() {
        for endpoint in ["http://127.0.0.1:9", "http://127.0.0.1:9/"] {
            let error = asked(endpoint);
            assert_eq!(error.class, ErrorClass::AccessDenied, "{error}");
            assert!(error.message.contains("/nowhere/id"), "the files of the configuration are read: {error}");
        }
    }
}
