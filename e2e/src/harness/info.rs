//! The numbers of a node's `INFO`.

use super::resp::Connection;
use crate::failure::Failure;
use std::{net::Ipv4Addr, time::Duration};

/// Maximum time that a node may take to accept the connection, and to answer.
const SILENCE_MAX: Duration = Duration::from_secs(20);

/// One section of `INFO`.
pub struct Info(String);

impl Info {
    /// Asks the node at a port of this machine, on a new connection.
    pub async fn read(port: u16, section: &str) -> Result<Info, Failure> {
        let attempt = format!("read INFO {section} from port {port}");
        let connected = Connection::connect((Ipv4Addr::LOCALHOST, port), Some(SILENCE_MAX)).await;
        let mut connection = connected.map_err(Failure::of(attempt.clone()))?;
        let text = connection.ask(&["INFO", section]).await.map_err(Failure::of(attempt))?;
        Ok(Info(String::from_utf8_lossy(text).into_owned()))
    }

    /// The value of a field that must exist.
    pub fn number(&self, field: &str) -> Result<u64, Failure> {
        let found = self.numbers().find(|(name, _)| *name == field);
        found.map(|(_, number)| number).ok_or_else(|| Failure::broken(format!("INFO has no number {field}")))
    }

    /// The section `memory` in one line, without what is zero.
    pub fn memory_summary(&self) -> String {
        let shown = self.numbers().filter(|(_, number)| *number > 0).map(|(name, number)| {
            let name = name.trim_start_matches("memory_account_");
            if number < 1 << 20 { format!("{name}={number}") } else { format!("{name}={}MiB", number >> 20) }
        });
        shown.collect::<Vec<_>>().join(" ")
    }

    fn numbers(&self) -> impl Iterator<Item = (&str, u64)> {
        self.0.lines().filter_map(|line| line.split_once(':')).filter_map(|(name, value)| Some((name, value.parse::<u64>().ok()?)))
    }
}
