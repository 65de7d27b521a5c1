//! Ids of the entries of streams: a time in milliseconds, and a number among the entries of that time.

use std::fmt;

/// The id of an entry. Ids are ordered as their bytes are, and `0-0` is that of no entry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct StreamId(u128);

impl StreamId {
    /// `0-0`.
    pub const ZERO: StreamId = StreamId(0);
    /// The greatest one.
    pub const MAX: StreamId = StreamId(u128::MAX);
    /// How many bytes its encoding has.
    pub const BYTES: usize = 16;

    /// The id with this time, in milliseconds since the Unix epoch, and this number.
    pub const fn new(millis: u64, number: u64) -> StreamId {
        StreamId((millis as u128) << 64 | number as u128)
    }

    /// Its time, in milliseconds since the Unix epoch.
    pub const fn millis(self) -> u64 {
        (self.0 >> 64) as u64
    }

    /// Its number among those of its time.
    pub const fn number(self) -> u64 {
        self.0 as u64
    }

    /// The one after it.
    pub const fn next(self) -> Option<StreamId> {
        if let Some(next) = self.0.checked_add(1) { Some(StreamId(next)) } else { None }
    }

    /// The one before it.
    pub const fn previous(self) -> Option<StreamId> {
        if let Some(previous) = self.0.checked_sub(1) { Some(StreamId(previous)) } else { None }
    }

    /// Its encoding.
    pub const fn to_be_bytes(self) -> [u8; StreamId::BYTES] {
        self.0.to_be_bytes()
    }

    /// The id of an encoding.
    pub const fn from_be_bytes(bytes: [u8; StreamId::BYTES]) -> StreamId {
        StreamId(u128::from_be_bytes(bytes))
    }

    /// Reads `time-number`, or a time alone, which then has the given number.
    pub fn parse(text: &[u8], missing_number: u64) -> Option<StreamId> {
        let (millis, number) = split(text)?;
        Some(StreamId::new(parse_unsigned(millis)?, number.map_or(Some(missing_number), parse_unsigned)?))
    }

    /// Reads `time-*`, which leaves the number to the stream: the time.
    pub fn parse_time(text: &[u8]) -> Option<u64> {
        let (millis, number) = split(text)?;
        if number == Some(b"*") { parse_unsigned(millis) } else { None }
    }
}

impl fmt::Display for StreamId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}-{}", self.millis(), self.number())
    }
}

/// The parts before and behind the dash. Redis reads an id up to its first zero byte, and refuses long ones.
fn split(text: &[u8]) -> Option<(&[u8], Option<&[u8]>)> {
    const TEXT_BYTES_MAX: usize = 127;
    let text = if text.len() > TEXT_BYTES_MAX { return None } else { text.split(|byte| *byte == 0).next()? };
    let dash = text.iter().position(|byte| *byte == b'-');
    Some(dash.map_or((text, None), |dash| (&text[..dash], Some(&text[dash + 1..]))))
}

/// A number as C reads it: behind white space and a plus sign, with any zeros before it.
fn parse_unsigned(text: &[u8]) -> Option<u64> {
    let text = text.trim_ascii_start();
    // The standard library takes a plus sign, too.
    std::str::from_utf8(text).ok()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_are_read_as_redis_reads_them() {
        for (text, id) in [
            ("5-3", Some((5, 3))),
            ("5", Some((5, 9))),
            ("007-+1", Some((7, 1))),
            ("18446744073709551615-0", Some((u64::MAX, 0))),
            ("18446744073709551616", None),
            ("5-", None),
            ("-5", None),
            ("5-3-1", None),
            ("5-*", None),
            ("", None),
        ] {
            assert_eq!(StreamId::parse(text.as_bytes(), 9), id.map(|(millis, number)| StreamId::new(millis, number)), "{text:?}");
        }
        assert_eq!((StreamId::parse_time(b"5-*"), StreamId::parse_time(b"5-1")), (Some(5), None));
    }

    #[test]
    fn ids_follow_each_other_over_the_end_of_a_millisecond() {
        let id = StreamId::new(5, u64::MAX);
        assert_eq!((id.next(), id.to_string()), (Some(StreamId::new(6, 0)), "5-18446744073709551615".to_owned()));
        assert_eq!((StreamId::ZERO.previous(), StreamId::MAX.next()), (None, None));
    }
}
