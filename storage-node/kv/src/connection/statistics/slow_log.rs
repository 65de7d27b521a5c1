//! The commands that took longest to answer, for SLOWLOG.

use super::Finished;
use crate::{command::Spec, connection::session::Session, limits};
use bytes::Bytes;
use std::collections::VecDeque;

/// A command that was slow.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SlowCommand {
    /// It grows by one with each.
    pub id: u64,
    /// When it was answered, in seconds since the Unix epoch.
    pub seconds: u64,
    /// How long it took.
    pub micros: i64,
    /// Its arguments, as far as they are shown.
    pub arguments: Vec<Bytes>,
    /// The address of the client.
    pub address: String,
    /// The name of the connection.
    pub name: Bytes,
}

impl SlowCommand {
    fn size(&self) -> usize {
        let arguments: usize = self.arguments.iter().map(|argument| size_of::<Bytes>() + argument.len()).sum();
        2 * size_of::<SlowCommand>() + arguments + self.name.len()
    }
}

#[derive(Debug, Default)]
pub(super) struct SlowLog {
    /// The last one first.
    entries: VecDeque<SlowCommand>,
    entries_max: usize,
    next_id: u64,
    bytes: usize,
    bytes_max: Option<usize>,
}

impl SlowLog {
    pub fn keep(&mut self, entries_max: u64) {
        self.entries_max = usize::try_from(entries_max).unwrap_or(usize::MAX);
        self.trim();
    }

    pub fn push(&mut self, finished: &Finished<'_>, micros: i64) {
        let Session { address, name, .. } = finished.session;
        self.entries.push_front(SlowCommand {
            id: self.next_id,
            seconds: finished.now_ms / 1_000,
            micros,
            arguments: shown(finished.spec, finished.arguments),
            address: address.clone(),
            name: Bytes::copy_from_slice(&name[..name.len().min(limits::LOGGED_CLIENT_BYTES_MAX)]),
        });
        self.bytes += self.entries.front().map_or(0, SlowCommand::size);
        self.next_id += 1;
        self.trim();
    }

    /// Lowers the maximum size, from the next entry on. Returns the size now.
    pub fn limit(&mut self, bytes_max: usize) -> usize {
        self.bytes_max = Some(bytes_max);
        self.bytes
    }

    fn trim(&mut self) {
        while (self.entries.len() > self.entries_max || self.bytes_max.is_some_and(|bytes_max| self.bytes > bytes_max))
            && let Some(oldest) = self.entries.pop_back()
        {
            self.bytes -= oldest.size();
        }
    }

    pub fn latest(&self, count: usize) -> Vec<SlowCommand> {
        self.entries.iter().take(count).cloned().collect()
    }

    pub fn len(&self) -> usize {
        self.entries.len()
    }

    pub fn clear(&mut self) {
        (self.entries, self.bytes) = (VecDeque::new(), 0);
    }
}

/// The arguments with their secrets replaced, and cut where they are many or long: an entry must not keep what a client sent alive.
fn shown(spec: &Spec, arguments: &[Bytes]) -> Vec<Bytes> {
    const ARGUMENTS_MAX: usize = 32;
    const ARGUMENT_BYTES_MAX: usize = 128;
    let is_cut = arguments.len() > ARGUMENTS_MAX;
    let kept = if is_cut { ARGUMENTS_MAX - 1 } else { arguments.len() };
    let show = |(position, argument): (usize, &Bytes)| {
        if is_secret(spec, arguments, position) {
            return Bytes::from_static(b"(redacted)");
        }
        match argument.len().checked_sub(ARGUMENT_BYTES_MAX) {
            None | Some(0) => Bytes::copy_from_slice(argument),
            Some(more) => [&argument[..ARGUMENT_BYTES_MAX], format!("... ({more} more bytes)").as_bytes()].concat().into(),
        }
    };
    let mut shown: Vec<Bytes> = arguments.iter().enumerate().take(kept).map(show).collect();
    if is_cut {
        shown.push(Bytes::from(format!("... ({} more arguments)", arguments.len() - kept)));
    }
    shown
}

/// Whether an argument may be a password, or part of what makes one useful.
fn is_secret(spec: &Spec, arguments: &[Bytes], position: usize) -> bool {
    let is_behind = |word: &str, distance: usize| {
        position
            .checked_sub(distance)
            .and_then(|at| arguments.get(at))
            .is_some_and(|argument| argument.eq_ignore_ascii_case(word.as_bytes()))
    };
    match spec.name {
        "auth" => position > 0,
        "acl|setuser" => position > 1,
        "hello" | "migrate" => {
            position > 1 && (is_behind("auth", 1) || is_behind("auth", 2) || is_behind("auth2", 1) || is_behind("auth2", 2))
        }
        "config|set" => ["requirepass", "masterauth", "masteruser", "tls-key-file-pass", "tls-client-key-file-pass"]
            .iter()
            .any(|name| is_behind(name, 1)),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command;

    fn show(line: &str) -> String {
        let arguments: Vec<Bytes> = line.split(' ').map(|word| Bytes::copy_from_slice(word.as_bytes())).collect();
        let call = command::parse(arguments).expect("a call");
        let words: Vec<String> = shown(call.spec, &call.arguments).iter().map(|word| word.escape_ascii().to_string()).collect();
        words.join(" ")
    }

    #[test]
    fn passwords_are_not_shown() {
        assert_eq!(show("AUTH ada secret"), "AUTH (redacted) (redacted)");
        assert_eq!(show("HELLO 3 AUTH ada secret SETNAME x"), "HELLO 3 AUTH (redacted) (redacted) SETNAME x");
        assert_eq!(show("ACL SETUSER ada >secret"), "ACL SETUSER (redacted) (redacted)");
        assert_eq!(show("CONFIG SET hz 10 requirepass secret"), "CONFIG SET hz 10 requirepass (redacted)");
    }

    #[test]
    fn long_calls_are_cut() {
        assert_eq!(show(&format!("SET k {}", "v".repeat(130))), format!("SET k {}... (2 more bytes)", "v".repeat(128)));
        let shown = show(&format!("MGET{}", " k".repeat(40)));
        assert!(shown.ends_with("k ... (10 more arguments)") && shown.matches(" k").count() == 30, "{shown}");
    }
}
