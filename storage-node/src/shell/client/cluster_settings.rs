//! What this node knows of what all nodes share: the users of the cluster, and which changes of keys are told.
//!
//! The shard of slot 0 keeps it. A node asks for it about once a second, and a command that changes it is answered once the cluster has it. What was known last is in a file of the
//! data folder, so that a node that starts anew lets nobody in whom the cluster does not. Without a sound file, commands wait until the cluster has answered.

pub mod stored_users;

use super::{access::ClientAccess, node_view::NodeView, router::Router};
use crate::{host::Event, limits, shell::runtime::deadline};
use arc_swap::{ArcSwap, Guard};
use bytes::Bytes;
use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use strata_kv::{
    ErrorReply, Reply,
    connection::{
        acl::{DEFAULT_USER, Declaration, ParsedUsers, UserFile, Users},
        session::{Port, Session},
        shared::{self, NOTIFICATIONS, USERS},
    },
    view::notifications::Notifications,
};
use tokio::time::interval;

/// The texts as the cluster has them, as far as this node knows, and what was made of them.
#[derive(Default)]
struct Known {
    users: Bytes,
    parsed: ParsedUsers,
    /// Whether they came from the cluster or from a sound file.
    has_users: bool,
    /// How often something was changed here: what was asked before is old.
    changes: u64,
    notifications: Bytes,
    /// The rules of the users of tables, by name.
    of_tables: BTreeMap<String, String>,
    /// Each of them whose rules are valid, with a set that has it.
    table_users: Vec<(Bytes, Users)>,
    /// Those of `auth.users_file`, which hide all others of their names.
    listed: Option<Arc<UserFile>>,
    /// With these, and the password of the configuration.
    made: Arc<ArcSwap<Users>>,
    password: Arc<Option<Vec<u8>>>,
}

/// A change that a command has made here, and the cluster does not have yet.
struct Change {
    name: &'static str,
    from: Bytes,
    to: Bytes,
}

/// What is shared.
pub struct Shared {
    known: Mutex<Known>,
    /// [`Known::made`], which every command reads without the lock.
    users: Arc<ArcSwap<Users>>,
    changes: Mutex<Vec<Change>>,
    /// Held by the one connection that changes something.
    pub changing: tokio::sync::Mutex<()>,
    /// Locked while the users are stored there.
    data_dir: tokio::sync::Mutex<PathBuf>,
}

/// Users of whom none can come in: where a file is damaged, the cluster says who may.
fn nobody() -> Users {
    let rules = [Bytes::from_static(b"off"), Bytes::from_static(b"resetpass")];
    Users::default().with(&Bytes::from_static(DEFAULT_USER), &rules).unwrap_or_default()
}

impl Shared {
    /// What was known when this data folder was used last.
    pub fn open(data_dir: &Path, access: &ClientAccess) -> Shared {
        let (users, data_dir) = (stored_users::load(data_dir), data_dir.to_owned().into());
        let (listed, password, made) = (access.users(), access.password.current(), Arc::new(ArcSwap::from_pointee(nobody())));
        let mut known = Known {
            has_users: users.is_some(),
            users: users.unwrap_or_default(),
            listed,
            password,
            made: made.clone(),
            ..Known::default()
        };
        known.make();
        Shared { known: Mutex::new(known), users: made, changes: Mutex::default(), changing: tokio::sync::Mutex::default(), data_dir }
    }

    /// Whether the node knows which users commands have made, even if there are none.
    pub fn knows_users(&self) -> bool {
        self.known().has_users
    }

    /// Whether commands have made any.
    pub fn has_stored_users(&self) -> bool {
        !self.known().users.is_empty()
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The users, of whom `default` has the password of the configuration, if there is one.
    pub fn users(&self) -> Guard<Arc<Users>> {
        self.users.load()
    }

    /// Makes these the users, here and then in the cluster.
    pub fn change_users(&self, mut to: Users) -> Result<(), ErrorReply> {
        let mut known = self.known();
        let agreed = known.agreed()?;
        for name in known.declared().into_keys() {
            if to.get(&name) != self.users().get(&name) {
                return Err(ErrorReply::new(format!("ERR user {} is declared by the KVCluster: change it there", name.escape_ascii())));
            }
            to = to.with_user_of(&agreed, name);
        }
        let to = known.parsed.text_of(&to);
        known.changes += 1;
        self.changes.lock().unwrap_or_else(PoisonError::into_inner).push(Change { name: USERS, from: known.users.clone(), to: to.clone() });
        known.users = to;
        known.make();
        Ok(())
    }

    /// Chooses which changes of keys are told, in the cluster.
    pub fn change_notifications(&self, to: Notifications) {
        let mut known = self.known();
        let to = Bytes::from(to.to_string());
        if known.notifications != to {
            known.changes += 1;
            let from = std::mem::replace(&mut known.notifications, to.clone());
            self.changes.lock().unwrap_or_else(PoisonError::into_inner).push(Change { name: NOTIFICATIONS, from, to });
        }
    }

    /// Which changes of keys are told.
    pub fn notifications(&self) -> Notifications {
        Notifications::parse(&self.known().notifications).unwrap_or_default()
    }
}

impl Known {
    /// The users that commands have made.
    fn agreed(&mut self) -> Result<Users, ErrorReply> {
        if self.users.is_empty() { Ok(Users::default()) } else { self.parsed.parse(&self.users) }
    }

    /// The users that no command may change, and what declares each.
    fn declared(&self) -> BTreeMap<Bytes, Declaration> {
        let of_tables = self.of_tables.keys().map(|name| (name.clone().into(), Declaration::Table));
        let is_disabled = self.listed.is_some() && self.password.is_none();
        let disabled = is_disabled.then_some((Bytes::from_static(DEFAULT_USER), Declaration::Omission));
        let listed = self.listed.iter().flat_map(|file| file.names()).map(|name| (name.clone(), Declaration::File));
        of_tables.chain(disabled).chain(listed).collect()
    }

    fn take_password(&mut self, password: Arc<Option<Vec<u8>>>) {
        if self.password != password {
            self.password = password;
            self.make();
        }
    }

    fn take_table_users(&mut self, of_tables: &BTreeMap<String, String>) {
        self.of_tables.clone_from(of_tables);
        self.table_users.clear();
        for (name, rules) in of_tables {
            let rules: Vec<Bytes> = ["reset"].into_iter().chain(rules.split(' ')).map(|rule| rule.to_owned().into()).collect();
            match Users::default().with(&name.clone().into(), &rules) {
                Ok(compiled) => self.table_users.push((name.clone().into(), compiled)),
                Err(error) => tracing::error!(user = name, %error, "cannot apply the rules of a declared user"),
            }
        }
    }

    fn make(&mut self) {
        let Ok(mut users) =
            self.agreed().inspect_err(|error| tracing::error!(%error, "the users of the cluster cannot be read: those before them stay"))
        else {
            return;
        };
        for (name, compiled) in &self.table_users {
            users = users.with_user_of(compiled, name.clone());
        }
        let users = match (&self.listed, self.password.as_deref()) {
            (Some(file), password) => users.with_file(file, password),
            (None, Some(password)) => users.with_password(Some(password)),
            (None, None) => users,
        };
        if let Some(warning) = users.script_warning().filter(|warning| self.made.load().script_warning().as_ref() != Some(warning)) {
            tracing::warn!("{warning}");
        }
        self.made.store(Arc::new(users.with_declarations(self.declared())));
    }
}

/// Gives the cluster what a command has changed here; the error where it did not take it.
pub async fn keep(node: &NodeView, router: &Router) -> Result<(), ErrorReply> {
    let changes = std::mem::take(&mut *node.shared.changes.lock().unwrap_or_else(PoisonError::into_inner));
    if changes.is_empty() {
        return Ok(());
    }
    let (mut result, router) = (Ok(()), &router.of_table(Bytes::new()));
    let affects_leaders = changes.iter().any(|change| change.name == NOTIFICATIONS) && router.routes().nodes().nth(1).is_some();
    for Change { name, from, to } in changes {
        if let Reply::Error(error) = router.route(Port::Plain, shared::change_call(name, from, to)).await {
            result = Err(error);
        }
    }
    // Where it was not taken this brings back what the cluster has.
    let _asked_again_soon = learn(node, router).await;
    // The client expects to be told of its next write, which any node may lead. Nodes do not confirm, but each asks within its period.
    if affects_leaders && result.is_ok() {
        deadline::wait_until(deadline::after(Duration::from_millis(limits::SHARED_PERIOD_MILLIS * 3 / 2))).await;
    }
    result
}

/// Asks the cluster what it has.
pub async fn learn(node: &NodeView, router: &Router) -> Result<(), ErrorReply> {
    let asked = node.shared.known().changes;
    let (users, notifications) = match router.route(Port::Plain, shared::read_call()).await {
        Reply::Error(error) => return Err(error),
        reply => shared::texts(reply).ok_or(ErrorReply::fixed("ERR this node cannot read the users of the cluster"))?,
    };
    // The file first: a node that is killed now must not come back with older users than clients have met here.
    let data_dir = node.shared.data_dir.lock().await;
    let is_current = node.shared.known().changes == asked;
    if is_current && let Err(error) = stored_users::store(&data_dir, &users) {
        tracing::warn!(%error, folder = %data_dir.display(), "cannot write down the users of the cluster");
    }
    let (before, now) = {
        let mut known = node.shared.known();
        if known.changes != asked {
            return Ok(());
        }
        let before = known.made.load_full();
        if known.users != users {
            known.users = users;
            known.make();
        }
        (known.has_users, known.notifications) = (true, notifications);
        (before, known.made.load_full())
    };
    if !Arc::ptr_eq(&before, &now) {
        close_outdated(node, &before, &now);
    }
    // A host that is busy hears of it the next time.
    node.host.offer(Event::Notifications(node.shared.notifications()));
    Ok(())
}

/// Ends the connections of deleted users, and those that listen of users whose permissions changed: they send no command that could be refused.
fn close_outdated(node: &NodeView, before: &Users, now: &Users) {
    let is_other = |session: &Session| !before.permit_the_same(now, &session.user);
    let listens = |session: &Session| !session.subscriptions.is_empty() || session.is_monitor;
    node.clients.close_where(|session| now.get(&session.user).is_none() || (listens(session) && is_other(session)));
}

/// Takes over the password and the users of `auth.users_file` as they were last read.
pub fn take_listed(node: &NodeView) {
    node.shared.known().take_password(node.access.password.current());
    let listed = node.access.users();
    if node.shared.known().listed != listed {
        declare(node, |known| known.listed = listed);
    }
}

/// Changes which users are declared.
fn declare(node: &NodeView, change: impl FnOnce(&mut Known)) {
    let mut known = node.shared.known();
    let before = known.made.load_full();
    change(&mut known);
    known.make();
    let now = known.made.load_full();
    drop(known);
    // Their next command would be refused; a connection that waits or listens sends none.
    let is_displaced = |name: &Bytes| now.get(name).zip(before.get(name)).is_some_and(|(now, before)| now.displaces(before));
    node.clients.close_where(|session| session.is_authenticated && is_displaced(&session.user));
    close_outdated(node, &before, &now);
}

/// Follows what the cluster has, for as long as the process lives.
pub async fn follow(node: Arc<NodeView>, router: Router) {
    let mut beat = interval(Duration::from_millis(limits::SHARED_PERIOD_MILLIS));
    let agreed = async {
        loop {
            beat.tick().await;
            let _asked_again_soon = learn(&node, &router).await;
        }
    };
    let mut routes = node.host.routes.clone();
    routes.mark_changed();
    let declared = async {
        while routes.changed().await.is_ok() {
            let routes = router.routes();
            if node.shared.known().of_tables != routes.catalog().users {
                declare(&node, |known| known.take_table_users(&routes.catalog().users));
            }
        }
    };
    futures_util::future::join(agreed, declared).await;
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Stores users as a command does, and counts those that were compiled for it.
    fn compiled_for(known: &mut Known, to: &Users) -> usize {
        let before = known.made.load_full();
        known.users = known.parsed.text_of(to);
        known.make();
        let now = known.made.load_full();
        assert_eq!(*now, *to);
        assert_eq!(known.users, to.lines().collect::<Vec<_>>().join(&b'\n'), "older builds read this text");
        now.names().filter(|name| now.get(name).map(std::ptr::from_ref) != before.get(name).map(std::ptr::from_ref)).count()
    }

    #[test]
    fn a_change_compiles_only_the_users_that_it_changes() {
        let with = |users: &Users, number: u32, rule: &'static str| {
            users.with(&format!("u{number}").into(), &[rule.into()]).expect("it is a rule")
        };
        let mut known = Known::default();
        let made = known.made.clone();
        let many = (0..500).fold(Users::default(), |users, number| with(&users, number, "+get"));
        assert_eq!(compiled_for(&mut known, &many), 501);
        assert_eq!(compiled_for(&mut known, &with(&made.load_full(), 500, "+@read")), 1);
        assert_eq!(compiled_for(&mut known, &with(&made.load_full(), 7, "-get")), 1);
        assert_eq!(compiled_for(&mut known, &made.load_full().without(&["u8".into(), "u9".into()]).0), 0);
        assert_eq!(compiled_for(&mut known, &many), 3, "a text from another node");
    }
}
