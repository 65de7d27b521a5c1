//! Calls that wait until there is something for them, such as BLPOP: for how long, and how a call is asked again.
//!
//! A shard keeps such a call for a short while only, and then says that there was nothing. The node of the client asks again until the client's own time is over. So every
//! call has the deadline of any other, and no leader keeps a call whose client is gone.

use crate::{
    ErrorReply, Failure, Reply, View,
    command::{Call, Run, Split},
    protocol::number,
};
use bytes::Bytes;
use std::time::Duration;

/// Where a call says how long it waits; 0 is for ever.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Timeout {
    /// Seconds, at this position.
    At(usize),
    /// Milliseconds, at this position. With fewer arguments the call does not wait.
    MillisAt(usize),
    /// Seconds, as the last argument.
    Last,
    /// Milliseconds, behind the word BLOCK. Without it the call does not wait.
    Block,
}

impl Timeout {
    fn position(self, arguments: &[Bytes]) -> Option<usize> {
        match self {
            Timeout::At(position) => Some(position),
            Timeout::MillisAt(position) => (position < arguments.len()).then_some(position),
            Timeout::Last => arguments.len().checked_sub(1),
            Timeout::Block => {
                let (mut at, mut found) = (1, None);
                loop {
                    match arguments.get(at)?.to_ascii_lowercase().as_slice() {
                        b"streams" => return found,
                        b"block" => (found, at) = (Some(at + 1), at + 2),
                        // A group or a consumer may be called like an option.
                        b"group" => at += 3,
                        _ => at += 1,
                    }
                }
            }
        }
    }
}

/// Refuses what is no time in seconds.
pub(crate) fn check_seconds(text: &[u8]) -> Result<Duration, ErrorReply> {
    const NOT_A_FLOAT: ErrorReply = ErrorReply::fixed("ERR timeout is not a float or out of range");
    let seconds = number::parse_float(text).filter(|seconds| seconds.is_finite()).ok_or(NOT_A_FLOAT)?;
    if seconds < 0.0 {
        return Err(ErrorReply::fixed("ERR timeout is negative"));
    }
    Duration::try_from_secs_f64(seconds)
        .ok()
        .filter(|time| time.as_millis() < i64::MAX as u128)
        .ok_or(ErrorReply::fixed("ERR timeout is out of range"))
}

/// The reply as it is, unless there was nothing for the call: it waits for its keys, where it may.
pub(crate) fn or_wait(reply: Reply, view: &mut View<'_>) -> Reply {
    if !matches!(reply, Reply::Null | Reply::NullArray) {
        return reply;
    }
    view.wait();
    Reply::NullArray
}

/// Evaluates a call whose first argument is the time, and whose rest is one that does not wait. As in Redis, a mistake in the rest is told before one in the time.
pub(crate) fn after_time(
    arguments: &[Bytes],
    view: &mut View<'_>,
    evaluate: fn(&[Bytes], &mut View<'_>) -> Result<Reply, Failure>,
) -> Result<Reply, Failure> {
    match (check_seconds(&arguments[1]), evaluate(&arguments[1..], view)) {
        (Err(_), Err(Failure::Reply(mistake))) if mistake != ErrorReply::WRONG_TYPE => Err(mistake.into()),
        (Err(error), _) => Err(error.into()),
        (Ok(_), reply) => Ok(or_wait(reply?, view)),
    }
}

impl Call {
    fn timeout(&self) -> Option<(Timeout, usize)> {
        let Run::Keyed { split: Split::Waits(timeout), .. } = self.spec.run else { return None };
        Some((timeout, timeout.position(&self.arguments)?))
    }

    /// How long it waits until there is something for it, zero for ever; none where it does not wait, or does not say for how long.
    pub fn patience(&self) -> Option<Duration> {
        let (timeout, position) = self.timeout()?;
        let text = self.arguments.get(position)?;
        match timeout {
            Timeout::At(_) | Timeout::Last => check_seconds(text).ok(),
            Timeout::Block | Timeout::MillisAt(_) => {
                number::parse_integer(text).and_then(|millis| u64::try_from(millis).ok()).map(Duration::from_millis)
            }
        }
    }

    /// Whether a call that was woken and met a wrong type goes on waiting. As in Redis it does while its key holds something else, but not where it is the destination of
    /// a move that is wrong, or the stream of its group that is gone.
    pub fn outwaits_wrong_type(&self, view: &mut View<'_>) -> bool {
        match self.spec.name {
            "blmove" | "brpoplpush" => view.load_list(&self.arguments[1]).is_err(),
            name => name != "xreadgroup",
        }
    }

    /// The same call with another patience, of at least a millisecond.
    pub fn with_patience(&self, patience: Duration) -> Call {
        let mut call = self.clone();
        if let Some((timeout, position)) = self.timeout() {
            let millis = patience.as_millis().max(1);
            call.arguments[position] = match timeout {
                Timeout::Block | Timeout::MillisAt(_) => millis.to_string(),
                Timeout::At(_) | Timeout::Last => format!("{}.{:03}", millis / 1_000, millis % 1_000),
            }
            .into();
        }
        call
    }
}

#[cfg(test)]
mod tests {
    use crate::command::parse;
    use bytes::Bytes;
    use std::time::Duration;

    #[test]
    fn the_end_of_a_stream_is_looked_up_in_the_database_of_the_call() {
        let mut call = parse(["XREAD", "BLOCK", "0", "STREAMS", "events", "$"].map(Bytes::from).to_vec()).expect("well formed");
        call.keyspace.database = 9;
        assert_eq!(crate::command::xread::unpinned(&call)[0].1.keyspace.database, 9);
    }

    #[test]
    fn a_call_is_asked_again_with_what_is_left_of_its_patience() {
        for (line, patience, other) in [
            ("BLPOP a b 1.5", Some(1_500), "BLPOP a b 0.020"),
            ("BLPOP a 0", Some(0), "BLPOP a 0.020"),
            ("BLPOP a -1", None, "BLPOP a 0.020"),
            ("BLMPOP 2 1 block LEFT", Some(2_000), "BLMPOP 0.020 1 block LEFT"),
            ("XREAD BLOCK 7 STREAMS block 0", Some(7), "XREAD BLOCK 20 STREAMS block 0"),
            ("XREAD STREAMS block 0", None, "XREAD STREAMS block 0"),
            ("XREADGROUP GROUP block 5 BLOCK 7 STREAMS a >", Some(7), "XREADGROUP GROUP block 5 BLOCK 20 STREAMS a >"),
            ("LPOP a", None, "LPOP a"),
        ] {
            let call = parse(line.split(' ').map(|word| Bytes::copy_from_slice(word.as_bytes())).collect()).expect("well formed");
            assert_eq!(call.patience(), patience.map(Duration::from_millis), "{line}");
            let again = call.with_patience(Duration::from_millis(20));
            let words: Vec<String> = again.arguments.iter().map(|word| String::from_utf8_lossy(word).into_owned()).collect();
            assert_eq!(words.join(" "), other);
        }
    }
}
