//! What CONFIG SET changes while a node runs. Everything else is declared by the KVCluster.

use crate::{ErrorReply, protocol::number, view::notifications::Notifications};
use std::collections::BTreeMap;

/// The settings of a node, which keeps them as long as it runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// Commands that take longer than this many microseconds are in SLOWLOG; none are where it is negative.
    pub slow_log_slower_than_micros: i64,
    /// How many of them the log keeps.
    pub slow_log_entries_max: u64,
    /// Commands that take at least this many milliseconds are in LATENCY; none are where it is 0.
    pub latency_threshold_millis: u64,
    /// Which events of keys are published.
    pub keyspace_events: Notifications,
    /// Other clients get `BUSY` once a script has run for this many milliseconds; never where it is 0.
    pub busy_threshold_millis: u64,
    /// A stream is trimmed with `~` in blocks of this many entries.
    pub stream_block_entries: u64,
    /// The connection of a client that is silent for this many seconds is closed; never where it is 0.
    pub idle_timeout_seconds: u32,
    /// New connections are probed by TCP keepalive after this many quiet seconds; never where it is 0.
    pub keepalive_seconds: u32,
    /// What was set that has no effect: whoever sets it reads it back.
    pub without_effect: BTreeMap<&'static str, String>,
}

impl Default for Settings {
    /// Redis's.
    fn default() -> Settings {
        Settings {
            slow_log_slower_than_micros: 10_000,
            slow_log_entries_max: 128,
            latency_threshold_millis: 0,
            keyspace_events: Notifications::default(),
            busy_threshold_millis: 5_000,
            stream_block_entries: STREAM_BLOCK_ENTRIES,
            idle_timeout_seconds: 0,
            keepalive_seconds: KEEPALIVE_SECONDS,
            without_effect: BTreeMap::new(),
        }
    }
}

/// Redis's default of `stream-node-max-entries`.
pub const STREAM_BLOCK_ENTRIES: u64 = 100;

/// Redis's default of `tcp-keepalive`.
pub const KEEPALIVE_SECONDS: u32 = 300;

impl Settings {
    /// What can be set with an effect, and its value.
    pub(crate) fn list(&self) -> Vec<(&'static str, String)> {
        vec![
            ("busy-reply-threshold", self.busy_threshold_millis.to_string()),
            ("latency-monitor-threshold", self.latency_threshold_millis.to_string()),
            ("lua-time-limit", self.busy_threshold_millis.to_string()),
            ("notify-keyspace-events", self.keyspace_events.to_string()),
            ("slowlog-log-slower-than", self.slow_log_slower_than_micros.to_string()),
            ("slowlog-max-len", self.slow_log_entries_max.to_string()),
            ("stream-node-max-entries", self.stream_block_entries.to_string()),
            ("tcp-keepalive", self.keepalive_seconds.to_string()),
            ("timeout", self.idle_timeout_seconds.to_string()),
        ]
    }

    /// Sets one of them; whether there is one of this name. The error says what is wrong with the value.
    pub(crate) fn set(&mut self, name: &str, value: &[u8]) -> Result<bool, ErrorReply> {
        const NO_SUCH_EVENT: &str = "Invalid event class character. Use 'Ag$lshzxeKEtmdn'.";
        match name {
            "latency-monitor-threshold" => self.latency_threshold_millis = parse_number(name, value, 0)?.cast_unsigned(),
            "notify-keyspace-events" => self.keyspace_events = Notifications::parse(value).ok_or_else(|| refused(name, NO_SUCH_EVENT))?,
            "slowlog-log-slower-than" => self.slow_log_slower_than_micros = parse_number(name, value, -1)?,
            "slowlog-max-len" => self.slow_log_entries_max = parse_number(name, value, 0)?.cast_unsigned(),
            "busy-reply-threshold" | "lua-time-limit" => self.busy_threshold_millis = parse_number(name, value, 0)?.cast_unsigned(),
            "stream-node-max-entries" => self.stream_block_entries = parse_number(name, value, 0)?.cast_unsigned(),
            "tcp-keepalive" => self.keepalive_seconds = parse_seconds(name, value)?,
            "timeout" => self.idle_timeout_seconds = parse_seconds(name, value)?,
            _ => return Ok(false),
        }
        Ok(true)
    }
}

/// CONFIG SET did nothing, because of one of its settings.
pub(crate) fn refused(name: &str, reason: &str) -> ErrorReply {
    ErrorReply::new(format!("ERR CONFIG SET failed (possibly related to argument '{name}') - {reason}"))
}

fn parse_number(name: &str, value: &[u8], least: i64) -> Result<i64, ErrorReply> {
    let number = number::parse_integer(value).ok_or_else(|| refused(name, "argument couldn't be parsed into an integer"))?;
    if number < least {
        return Err(refused(name, &format!("argument must be between {least} and {} inclusive", i64::MAX)));
    }
    Ok(number)
}

fn parse_seconds(name: &str, value: &[u8]) -> Result<u32, ErrorReply> {
    let seconds = i32::try_from(parse_number(name, value, i64::MIN)?).ok().and_then(|seconds| u32::try_from(seconds).ok());
    seconds.ok_or_else(|| refused(name, &format!("argument must be between 0 and {} inclusive", i32::MAX)))
}
