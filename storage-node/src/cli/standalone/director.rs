//! Carries reports from the host to the [`Founder`], and its orders back.

use crate::{cli::run::Failure, config::STANDALONE, limits, shell::runtime::threads::HostHandle};
use std::time::Duration;
use strata_base::{Epoch, FeatureLevel, IncarnationId, StreamRole};
use strata_founding::{Founder, Step};
use strata_node_api::{Answer, Catalog, Order, OrderKind, RefusalClass};
use tokio::time::{Interval, MissedTickBehavior, interval, timeout};

/// How long a new feature level may take until it is in effect.
const RAISED: Duration = Duration::from_secs(30);

/// How long the node waits for a new feature level to take effect before it repeats the order.
const ORDER_AGAIN: Duration = Duration::from_millis(100);

/// What stands in for the operator.
pub(super) struct Director {
    pub host: HostHandle,
    pub epoch: Epoch,
    pub incarnation: IncarnationId,
    pub founder: Founder,
}

impl Director {
    /// Returns when clients may come in.
    pub async fn found(&mut self) -> Result<(), Failure> {
        let (clock, mut looks) = (self.host.clock, every(limits::START_LOOK_MILLIS));
        let (mut said_ms, mut heard_ms) = (clock.monotonic_ms(), clock.monotonic_ms());
        loop {
            let (report, now_ms) = (self.host.report().await, clock.monotonic_ms());
            let step = match report {
                Some(report) => {
                    heard_ms = now_ms;
                    self.founder.step(now_ms, &report)?
                }
                None if now_ms - heard_ms < limits::START_SILENCE_MILLIS_MAX => Step::Wait("waiting for the disk".to_owned()),
                None => return Err("the node has stopped answering during its start: check the disk of the data folder".into()),
            };
            match step {
                Step::Ready => return Ok(()),
                Step::Order(order) => {
                    if let Answer::Refused { class, message } = self.ask(order).await? {
                        return Err(format!("the node cannot start: {message} ({class})").into());
                    }
                }
                Step::Wait(what) => {
                    if now_ms - said_ms >= limits::START_PROGRESS_MILLIS {
                        said_ms = now_ms;
                        tracing::info!("{what}");
                    }
                    looks.tick().await;
                }
            }
        }
    }

    /// Trims the archive, and logs what keeps it from growing or shrinking. Ends only with the host.
    pub async fn keep_archive(self) -> Result<(), Failure> {
        let mut looks = every(limits::ARCHIVE_LOOK_MILLIS);
        let mut said_ms = None;
        let mut logged: Vec<String> = Vec::new();
        loop {
            looks.tick().await;
            let (Some(report), now) = (self.host.report().await, self.host.clock.now()) else { continue };
            match self.founder.trouble(&report) {
                Some(trouble) if said_ms.is_none_or(|said_ms| now.monotonic_ms - said_ms >= limits::ARCHIVE_TROUBLE_MILLIS) => {
                    said_ms = Some(now.monotonic_ms);
                    tracing::error!("{trouble}");
                }
                None if said_ms.take().is_some() => tracing::info!("the archive works again"),
                _ => {}
            }
            let obstacles = report.archive.as_ref().and_then(|archive| archive.obstacles.clone()).unwrap_or_default();
            for obstacle in obstacles.iter().filter(|obstacle| !logged.contains(obstacle)) {
                tracing::warn!("the cleanup of the archive is held back: {obstacle}");
            }
            logged = obstacles;
            for order in self.founder.trim(now.wall_ms, &report).into_iter().chain(self.founder.first_checkpoints(&report)) {
                // One that is refused is given again at the next look.
                self.ask(order).await?;
            }
        }
    }

    /// Whether the catalog has this level, or a higher one, in time.
    pub async fn raise_level(&self, level: FeatureLevel) -> Result<bool, Failure> {
        let raise = |catalog: &mut Catalog| catalog.feature_level = catalog.feature_level.max(level);
        self.change_catalog(&format!("raise the feature level to {level}"), raise).await
    }

    /// Whether all tables have a change stream, or none has, in time.
    pub async fn set_streams(&self, are_on: bool) -> Result<bool, Failure> {
        let set = |catalog: &mut Catalog| {
            let names = catalog.tables.iter().map(|table| table.name.clone()).chain([String::new()]);
            catalog.streams = names.filter(|_| are_on).map(|name| (name, StreamRole::Primary)).collect();
        };
        self.change_catalog("use --changes without a higher --feature-level", set).await
    }

    async fn change_catalog(&self, purpose: &str, change: impl Fn(&mut Catalog)) -> Result<bool, Failure> {
        let mut routes = self.host.routes.clone();
        let changed = async {
            loop {
                let current = routes.borrow_and_update().catalog().clone();
                let mut catalog = Catalog::clone(&current);
                change(&mut catalog);
                if catalog == *current {
                    return Ok(true);
                }
                catalog.version += 1;
                // Other refusals pass: the shard has yet to apply its log, which may hold a raise of an earlier start.
                if let Answer::Refused { class: RefusalClass::Invalid, message } = self.ask(OrderKind::ChangeCatalog { catalog }).await? {
                    return Err(Failure::from(format!("cannot {purpose}: {message}")));
                }
                let _ = timeout(ORDER_AGAIN, routes.changed()).await;
            }
        };
        timeout(RAISED, changed).await.unwrap_or(Ok(false))
    }

    async fn ask(&self, order: OrderKind) -> Result<Answer, Failure> {
        let order =
            Order { epoch: self.epoch, cluster: STANDALONE.to_owned(), incarnation: self.incarnation, store: self.host.store, order };
        let Some(answer) = self.host.order(order) else {
            return Ok(Answer::Refused { class: RefusalClass::NotReady, message: "the node is busy".to_owned() });
        };
        Ok(answer.await?)
    }
}

pub(super) fn every(millis: u64) -> Interval {
    let mut ticks = interval(Duration::from_millis(millis));
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    ticks
}
