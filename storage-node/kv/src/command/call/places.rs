//! Which arguments of a call are keys.

use crate::{command, connection::transaction, protocol::number};
use bytes::Bytes;

/// Which arguments are keys: the first, the last (negative: from the end), and the step between.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Keys {
    /// 0 where no argument is a key.
    pub first: usize,
    /// -1 is the last argument.
    pub last: i32,
    /// 2 for pairs of key and value.
    pub step: usize,
    /// Where further keys are.
    pub further: Further,
}

/// Keys whose places depend on the arguments.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Further {
    /// There are none.
    None,
    /// The argument at this position says how many keys follow it.
    Counted(usize),
    /// Likewise, and each key is followed by its value.
    CountedPairs(usize),
    /// There are none. The call is about libraries of functions, which the shard of slot 0 has.
    Libraries,
    /// They are those of the calls that it has, and what these watch: see [`crate::connection::transaction`].
    InCalls,
    /// They are those of the command that it wraps, which is parsed in its place.
    Wrapped,
    /// They are those of the first command of HOP.
    FirstHop,
    /// They are the first half of what follows the word STREAMS.
    Streams,
    /// Options begin at this position, and the operand of the last STORE or STOREDIST among them is a key.
    Stored(usize),
}

impl Keys {
    /// No argument is a key.
    pub const NONE: Keys = Keys::from(0, 0, 0);
    /// The first argument is the key.
    pub const ONE: Keys = Keys::from(1, 1, 1);
    /// The first two arguments are keys.
    pub const TWO: Keys = Keys::from(1, 2, 1);
    /// The argument after a subcommand's name is the key.
    pub const SECOND: Keys = Keys::from(2, 2, 1);
    /// Every argument is a key.
    pub const ALL: Keys = Keys::from(1, -1, 1);
    /// Every other argument is a key, followed by its value.
    pub const PAIRS: Keys = Keys::from(1, -1, 2);
    /// The first argument says how many keys follow it.
    pub const COUNTED: Keys = Keys::NONE.and(Further::Counted(1));

    /// No argument is a key, and the shard of slot 0 evaluates the call.
    pub const LIBRARIES: Keys = Keys::NONE.and(Further::Libraries);

    /// Keys at fixed places.
    pub const fn from(first: usize, last: i32, step: usize) -> Keys {
        Keys { first, last, step, further: Further::None }
    }

    /// The same keys, and further ones.
    pub const fn and(self, further: Further) -> Keys {
        Keys { further, ..self }
    }
}

impl Further {
    /// Their positions among the arguments. There are none where the count is no number, or more than there are arguments: the command itself refuses that.
    pub(crate) fn positions(self, arguments: &[Bytes]) -> Vec<usize> {
        let range = match self {
            Further::None | Further::Libraries | Further::Wrapped => 0..0,
            Further::FirstHop => return command::hop::key_positions(arguments),
            Further::InCalls => return transaction::key_positions(arguments),
            Further::Counted(at) => counted(arguments, at, 1),
            Further::CountedPairs(at) => return counted(arguments, at, 2).step_by(2).collect(),
            Further::Streams => command::xread::key_positions(arguments),
            Further::Stored(first) => {
                // Forwards, as the command reads them: an operand may itself be called "store".
                let (mut at, mut found) = (first, 0..0);
                while at + 1 < arguments.len() {
                    match arguments[at].to_ascii_lowercase().as_slice() {
                        b"store" | b"storedist" => (found, at) = (at + 1..at + 2, at + 2),
                        b"by" | b"get" => at += 2,
                        _ => at += 1,
                    }
                }
                found
            }
        };
        range.collect()
    }
}

/// The arguments that the count at a position announces, `width` for each key.
fn counted(arguments: &[Bytes], at: usize, width: usize) -> std::ops::Range<usize> {
    let count = arguments.get(at).and_then(|count| number::parse_integer(count)).and_then(|count| usize::try_from(count).ok());
    let end = count.and_then(|count| count.checked_mul(width)?.checked_add(at + 1)).filter(|end| *end <= arguments.len());
    end.map_or(0..0, |end| at + 1..end)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn further_keys_are_found_by_a_count_or_a_word() {
        let positions = |further: Further, line: &str| {
            let arguments: Vec<Bytes> = line.split(' ').map(|word| Bytes::copy_from_slice(word.as_bytes())).collect();
            further.positions(&arguments)
        };
        assert_eq!(positions(Further::Counted(1), "ZUNION 2 a b WITHSCORES"), [2, 3]);
        assert_eq!(positions(Further::Counted(1), "ZUNION 3 a b"), [0; 0]);
        assert_eq!(positions(Further::Counted(1), "ZUNION x a b"), [0; 0]);
        assert_eq!(positions(Further::CountedPairs(1), "MSETEX 2 a 1 b 2 EX 5"), [2, 4]);
        assert_eq!(positions(Further::CountedPairs(1), "MSETEX 2 a 1 b"), [0; 0]);
        assert_eq!(positions(Further::Streams, "XREADGROUP GROUP streams c COUNT 1 STREAMS a b > 0"), [7, 8]);
        assert_eq!(positions(Further::Streams, "XREAD STREAMS a b >"), [0; 0]);
        assert_eq!(positions(Further::Stored(2), "SORT a DESC STORE b"), [4]);
        assert_eq!(positions(Further::Stored(2), "SORT store DESC"), [0; 0]);
        assert_eq!(positions(Further::Stored(2), "SORT a STORE secret BY store alpha"), [3]);
        assert_eq!(positions(Further::Stored(2), "SORT a STORE store alpha"), [3]);
        assert_eq!(positions(Further::Stored(5), "GEORADIUSBYMEMBER a store 1 m STORE b"), [6]);
    }
}
