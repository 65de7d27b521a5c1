//! A connection that was opened before the node knew the users: its volume is new, or their file is damaged.

use super::Connection;
use crate::shell::client::cluster_settings;
use strata_kv::{ErrorReply, connection::session::Session};

/// What a node answers before it belongs to a cluster. None of it reaches data, or makes the connection listen.
const BEFORE_JOINING: [&str; 9] = ["auth", "client", "cluster", "command", "hello", "info", "ping", "quit", "select"];

impl Connection {
    /// Waits for the users as long as a command would for its shard, and then admits the connection by them.
    pub(super) async fn await_users(&mut self, command: &[u8]) -> Result<(), ErrorReply> {
        if !self.node.shared.knows_users() {
            let is_harmless = BEFORE_JOINING.iter().any(|name| command.eq_ignore_ascii_case(name.as_bytes()));
            if is_harmless && self.router.routes().nodes().next().is_none() {
                return Ok(());
            }
            cluster_settings::learn(&self.node, &self.router.of_table(Default::default())).await?;
        }
        if self.node.shared.has_stored_users() {
            let Session { is_authenticated, user, admitted_as, .. } =
                Session::new(self.session.id, self.session.port, &self.node.in_table(self.router.table_name()));
            (self.session.is_authenticated, self.session.user, self.session.admitted_as) = (is_authenticated, user, admitted_as);
        }
        self.awaits_users = false;
        Ok(())
    }
}
