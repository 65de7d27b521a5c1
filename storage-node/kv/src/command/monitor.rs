//! `MONITOR`: from now on the connection hears every command that this node receives for its table, one line each.
//!
//! As in Redis, commands of administrators are left out, and so are passwords. What a script calls is not shown: it runs where its keys are.

use super::{Call, Keys, Run, Spec};
use crate::{
    Failure, Reply,
    connection::session::{Node, Session},
};
use bytes::Bytes;
use std::fmt::Write;

/// The row of MONITOR.
pub static SPEC: Spec = Spec {
    name: "monitor",
    arity: 1,
    flags: &["admin", "noscript", "loading", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(evaluate),
    group: "server",
    since: "1.0.0",
    summary: "Shows the commands that this node receives.",
    subcommands: &[],
};

/// A line ends with `...` after so many bytes of arguments. A monitor that is told more than it takes is disconnected.
const SHOWN_BYTES_MAX: usize = 1 << 20;

fn evaluate(_: &[Bytes], session: &mut Session, _: &dyn Node) -> Result<Reply, Failure> {
    session.is_monitor = true;
    Ok(Reply::OK)
}

/// What monitors hear of a call, at a time in microseconds since the Unix epoch; none where they hear nothing.
pub fn line(call: &Call, session: &Session, now_micros: u64) -> Option<Reply> {
    if call.spec.flags.contains(&"admin") {
        return None;
    }
    let (seconds, micros) = (now_micros / 1_000_000, now_micros % 1_000_000);
    let (mut line, mut left) = (format!("{seconds}.{micros:06} [{} {}]", session.keyspace.database, session.address), SHOWN_BYTES_MAX);
    let secrets_from = match call.spec.name {
        "auth" => 1,
        "hello" => call.arguments.iter().position(|word| word.eq_ignore_ascii_case(b"auth")).map_or(usize::MAX, |position| position + 1),
        _ => usize::MAX,
    };
    for (position, argument) in call.arguments.iter().enumerate() {
        let shown = if position < secrets_from { &argument[..] } else { b"(redacted)" };
        quote(&shown[..shown.len().min(left)], &mut line);
        let Some(rest) = left.checked_sub(shown.len().max(1)) else {
            line.push_str("...");
            break;
        };
        left = rest;
    }
    Some(Reply::Line(line.into()))
}

/// Adds a word in the quotes of `redis-cli`, behind a space.
fn quote(word: &[u8], line: &mut String) {
    line.push_str(" \"");
    for byte in word {
        match byte {
            b'\'' => line.push('\''),
            0x07 => line.push_str("\\a"),
            0x08 => line.push_str("\\b"),
            _ => write!(line, "{}", byte.escape_ascii()).expect("a string takes every write"),
        }
    }
    line.push('"');
}

#[cfg(test)]
mod tests {
    use super::*;

    fn heard(words: &[&[u8]]) -> Option<Reply> {
        let call = crate::command::parse(words.iter().map(|word| Bytes::copy_from_slice(word)).collect()).expect("a call");
        line(&call, &Session { address: "10.0.0.9:4711".to_owned(), ..Session::default() }, 1_700_000_000_000_042)
    }

    #[test]
    fn a_line_quotes_its_words_and_has_no_secret() {
        let line = |words: &str| Some(Reply::Line(format!("1700000000.000042 [0 10.0.0.9:4711] {words}").into()));
        assert_eq!(heard(&[b"SET", b"it's", b"\"a\"\r\n\xff"]), line(r#""SET" "it's" "\"a\"\r\n\xff""#));
        assert_eq!(heard(&[b"auth", b"ada", b"secret"]), line(r#""auth" "(redacted)" "(redacted)""#));
        assert_eq!(heard(&[b"hello", b"3", b"AUTH", b"ada", b"secret"]), line(r#""hello" "3" "AUTH" "(redacted)" "(redacted)""#));
        assert_eq!(heard(&[b"acl", b"setuser", b"ada", b">secret"]), None);
        assert_eq!(heard(&[b"config", b"set", b"requirepass", b"secret"]), None);
    }
}
