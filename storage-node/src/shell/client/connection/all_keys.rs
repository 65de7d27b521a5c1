//! Commands on all keys: SCAN, KEYS, DBSIZE and the flushes.

use super::Connection;
use std::sync::PoisonError;
use strata_base::FeatureLevel;
use strata_kv::{
    ErrorReply, Reply,
    command::{Call, Run, scan::Cursor},
    connection::session::Port,
};

impl Connection {
    /// Answers for the whole table, or for this node's part if the client asks the other nodes too.
    pub(super) async fn route_all_keys(&mut self, call: Call) -> Reply {
        let is_part = self.session.port == Port::Cluster && self.router.routes().nodes().nth(1).is_some();
        match call.spec.run {
            _ if is_part => self.route_part(call).await,
            Run::Cursor(_) => self.scan(call).await,
            _ => self.route_in_table(Port::Plain, call).await,
        }
    }

    /// After CLUSTERDOWN, redis-rs keeps its slot map and repeats only this node's part, which would hide the refusal. So it gets a MOVED, which
    /// reloads the map, and for the repetition an error that reaches its caller.
    async fn route_part(&mut self, call: Call) -> Reply {
        const REPEAT: ErrorReply =
            ErrorReply::fixed("ERR the primaries have changed; the command was not executed on this node, try again on every primary");
        if std::mem::take(&mut self.client.is_redirected) {
            return Reply::Error(REPEAT);
        }
        self.client.set_library(&self.session.library_name);
        let routed = match call.spec.run {
            Run::Cursor(_) => self.scan_part(call).await,
            _ => self.router.route_to_led(&mut self.client, &call).await,
        };
        match routed {
            Err(Reply::Error(error)) if error.text().starts_with("CLUSTERDOWN") && self.session.library_name.starts_with(b"redis-rs") => {
                self.client.is_redirected = true;
                self.router.moved_here()
            }
            Ok(reply) | Err(reply) => reply,
        }
    }

    async fn scan_part(&mut self, mut call: Call) -> Result<Reply, Reply> {
        let parse = |text: &[u8]| Cursor::parse(text).map_err(Reply::Error);
        let Some(scan) = self.router.scan_at(&mut self.client, parse(&call.arguments[1])?).await? else { return Ok(self.scan(call).await) };
        call.arguments[1] = scan.position.as_u64().to_string().into();
        let mut page = self.scan(call).await;
        if let Reply::Array(parts) = &mut page
            && let Some(Reply::Bulk(next)) = parts.first_mut()
        {
            *next = self.router.advance_scan(scan, parse(next)?)?.as_u64().to_string().into();
        }
        Ok(page)
    }

    /// Whether a call is a SCAN whose cursors may be tickets. An older node would take one for a place, and skip keys.
    pub(super) fn has_tickets_for(&self, call: &Call) -> bool {
        matches!(call.spec.run, Run::Cursor(_)) && self.router.routes().catalog().feature_level >= FeatureLevel::SCAN_TICKETS
    }

    /// One page of a scan over the whole table.
    async fn scan(&mut self, call: Call) -> Reply {
        if !self.has_tickets_for(&call) {
            return self.route_in_table(Port::Plain, call).await;
        }
        let node = self.node.clone();
        let tickets = || node.scan_tickets.lock().unwrap_or_else(PoisonError::into_inner);
        let resumed = tickets().0.resume(self.router.table_name(), &call);
        let reply = self.route_in_table(Port::Plain, resumed).await;
        let (tickets, random) = &mut *tickets();
        tickets.issue(self.router.table_name(), &call, reply, random.u32(..))
    }
}
