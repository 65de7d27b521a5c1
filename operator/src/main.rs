//! `strata-operator`: reads its settings, waits for its turn, and looks after the KVClusters of its namespaces.

use clap::Parser;
use futures_util::future::select_all;
use k8s_openapi::api::coordination::v1::Lease;
use kube::{Api, Client, api::ListParams};
use std::{process::ExitCode, sync::Arc, sync::Mutex};
use strata_crds::{KVBackup, KVCluster, KVLoad, KVObjectStore, KVRestore, KVScheduledBackup};
use strata_operator::{
    bucket::Inquiries,
    context::Context,
    controllers, lease,
    limits::LEASE_BEAT,
    metrics::Metrics,
    observation::Defaults,
    probes::{self, Readiness},
    reader::Sources,
    settings::Settings,
    tokens::Tokens,
};
use strata_telemetry::{self as telemetry, LogFormat, Telemetry, Traces, listen};
use tokio::{net::TcpListener, sync::watch, task::JoinSet};

const _: () = assert!(
    !strata_base::planted::CAN_PLANT,
    "an operator that rules cannot make mistakes on purpose: build it without the feature `planted`"
);

fn main() -> ExitCode {
    let settings = Settings::parse();
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build();
    let ended = match runtime {
        Ok(runtime) => runtime.block_on(run_told(settings)),
        Err(error) => Err(format!("cannot start the runtime: {error}")),
    };
    match ended {
        Ok(()) => ExitCode::SUCCESS,
        Err(reason) => {
            tracing::error!(reason, "operator exiting");
            ExitCode::FAILURE
        }
    }
}

/// Runs, and tells what it does.
async fn run_told(settings: Settings) -> Result<(), String> {
    let (filter, traces) = (Some(settings.log.as_str()), Traces::to(settings.traces_endpoint.as_deref(), settings.traces_one_in));
    let telemetry = telemetry::Settings { service: "strata-operator", format: LogFormat::Json, filter, traces };
    let telemetry = Telemetry::start(&telemetry).map_err(|error| error.to_string())?;
    let ended = run(settings).await;
    // Sending what is left blocks, and needs the runtime.
    drop(tokio::task::spawn_blocking(move || drop(telemetry)).await);
    ended
}

/// Runs until asked to end, or until it must: the error says why.
async fn run(settings: Settings) -> Result<(), String> {
    let readiness = Arc::new(watch::Sender::new(Some("starting".to_owned())));
    let listener = listen::bind(listen::everywhere(settings.status_port)).and_then(TcpListener::from_std);
    let listener = listener.map_err(|error| format!("cannot listen on the status port {}: {error}", settings.status_port))?;
    let mut tasks = JoinSet::new();
    let metrics = Arc::new(Metrics::new(k8s_openapi::jiff::Timestamp::now()));
    let served = (readiness.clone(), metrics.clone());
    tasks.spawn(async move { probes::serve(listener, served.0, served.1).await.map_err(|error| format!("the status port: {error}")) });
    tasks.spawn(async move { look_after(settings, readiness, metrics).await });
    tasks.spawn(asked_to_end());
    tasks.join_next().await.map_or(Ok(()), |ended| ended.map_err(|error| error.to_string())?)
}

async fn asked_to_end() -> Result<(), String> {
    let mut terminate = tokio::signal::unix::signal(tokio::signal::unix::SignalKind::terminate()).map_err(|error| error.to_string())?;
    terminate.recv().await;
    Ok(())
}

async fn look_after(settings: Settings, readiness: Arc<watch::Sender<Readiness>>, metrics: Arc<Metrics>) -> Result<(), String> {
    let client = Client::try_default().await.map_err(|error| format!("cannot reach Kubernetes: {error}"))?;
    let managed = settings.per_namespace();
    // One is enough: a namespace that was deleted must not hold up the others.
    select_all(managed.iter().map(|managed| Box::pin(wait_for_kinds(&client, managed, Some(&readiness))))).await;
    // Ready before it leads: another operator may lead for months.
    readiness.send_replace(None);
    let leases: Api<Lease> = Api::namespaced(client.clone(), &settings.namespace);
    let held = lease::acquire(leases, &settings.lease, &settings.identity).await.map_err(|error| error.to_string())?;
    let transitions = held.transitions();
    let manage = async |managed: &Settings| {
        metrics.note_namespace(&managed.namespace, false);
        wait_for_kinds(&client, managed, None).await;
        metrics.note_namespace(&managed.namespace, true);
        let operator_namespace = Some(settings.namespace.clone()).filter(|own| *own != managed.namespace);
        let context = Arc::new(Context {
            identity: format!("{}/{transitions}", settings.identity),
            lease_transitions: transitions,
            defaults: Defaults { node_image: settings.node_image.clone(), operator_namespace },
            tokens: Tokens::default(),
            metrics: metrics.clone(),
            inquiries: Inquiries::default(),
            unsettled: Mutex::default(),
            failures: Mutex::default(),
            sources: Sources::new(client.clone(), managed.namespace.clone()),
            client: client.clone(),
            settings: managed.clone(),
        });
        controllers::run(context).await;
    };
    let controllers = select_all(managed.iter().map(|managed| Box::pin(manage(managed))));
    tokio::select! {
        biased;
        lost = held.keep() => Err(lost),
        _ = controllers => Err("the controllers stopped".to_owned()),
    }
}

/// Waits until Kubernetes knows every kind, naming those that it does not.
async fn wait_for_kinds(client: &Client, settings: &Settings, readiness: Option<&watch::Sender<Readiness>>) {
    let mut beat = tokio::time::interval(LEASE_BEAT);
    loop {
        beat.tick().await;
        let namespace = &settings.namespace;
        let mut problems = Vec::new();
        problems.extend(problem(Api::<KVCluster>::namespaced(client.clone(), namespace), "KVCluster").await);
        problems.extend(problem(Api::<KVObjectStore>::namespaced(client.clone(), namespace), "KVObjectStore").await);
        problems.extend(problem(Api::<KVBackup>::namespaced(client.clone(), namespace), "KVBackup").await);
        problems.extend(problem(Api::<KVLoad>::namespaced(client.clone(), namespace), "KVLoad").await);
        problems.extend(problem(Api::<KVRestore>::namespaced(client.clone(), namespace), "KVRestore").await);
        problems.extend(problem(Api::<KVScheduledBackup>::namespaced(client.clone(), namespace), "KVScheduledBackup").await);
        if problems.is_empty() {
            return;
        }
        let reason = problems.join("; ");
        tracing::warn!(namespace, reason, "not ready, waiting");
        if let Some(readiness) = readiness {
            readiness.send_replace(Some(reason));
        }
    }
}

async fn problem<K>(api: Api<K>, kind: &str) -> Option<String>
where
    K: Clone + std::fmt::Debug + serde::de::DeserializeOwned,
{
    match api.list(&ListParams::default().limit(1)).await {
        Ok(_) => None,
        Err(kube::Error::Api(status)) if status.code == 404 => {
            Some(format!("the CustomResourceDefinition {kind} is missing: install the chart strata-crds"))
        }
        Err(error) => Some(format!("{kind} cannot be listed: {error}")),
    }
}
