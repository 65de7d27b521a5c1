//! Error replies, and the one place where Redis's error texts stand.

use std::borrow::Cow;

/// An error reply: the text a client sees, without the leading `-`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct ErrorReply(Cow<'static, str>);

impl ErrorReply {
    /// The key holds another type.
    pub const WRONG_TYPE: ErrorReply = ErrorReply::fixed("WRONGTYPE Operation against a key holding the wrong kind of value");
    /// The arguments do not form a call.
    pub const SYNTAX: ErrorReply = ErrorReply::fixed("ERR syntax error");
    /// An argument or value is no 64-bit integer.
    pub const NOT_AN_INTEGER: ErrorReply = ErrorReply::fixed("ERR value is not an integer or out of range");
    /// An argument or value is no number.
    pub const NOT_A_FLOAT: ErrorReply = ErrorReply::fixed("ERR value is not a valid float");
    /// A counter would leave the 64-bit range.
    pub const OVERFLOW: ErrorReply = ErrorReply::fixed("ERR increment or decrement would overflow");
    /// A sum became infinite or no number.
    pub const NOT_FINITE: ErrorReply = ErrorReply::fixed("ERR increment would produce NaN or Infinity");
    /// A string would exceed [`crate::limits::LONG_STRING_BYTES_MAX`].
    pub const STRING_TOO_LONG: ErrorReply = ErrorReply::fixed("ERR string exceeds maximum allowed size (proto-max-bulk-len)");
    /// A string would exceed [`crate::limits::STRING_BYTES_MAX`], and the feature level allows no longer one.
    pub const STRING_NEEDS_LEVEL: ErrorReply =
        ErrorReply::fixed("ERR string exceeds maximum allowed size (8 MiB below feature level 3): raise the feature level");
    /// A key is longer than [`crate::limits::KEY_BYTES_MAX`].
    pub const KEY_TOO_LONG: ErrorReply = ErrorReply::fixed("ERR key exceeds maximum allowed size (65536 bytes): use a shorter key");
    /// A field is longer than [`crate::limits::FIELD_BYTES_MAX`].
    pub const FIELD_TOO_LONG: ErrorReply =
        ErrorReply::fixed("ERR field exceeds maximum allowed size (1 MiB): use a shorter field or member");
    /// The value of a field, an element of a list or an entry of a stream does not fit a log entry.
    pub const ELEMENT_TOO_LONG: ErrorReply =
        ErrorReply::fixed("ERR element exceeds maximum allowed size (just under 12 MiB): store it as a string, and refer to its key");
    /// A client has written to a standby.
    pub const STANDBY: ErrorReply = ErrorReply::fixed("READONLY this table is a standby: write to its primary, or promote it");
    /// The effects of a command exceed [`crate::limits::EFFECT_BYTES_MAX`], or [`crate::limits::STAGED_BYTES_MAX`] where they can be staged.
    pub const TOO_MUCH_AT_ONCE: ErrorReply = ErrorReply::fixed(
        "ERR command would write more than 12 MiB of keys and of changes to existing values, or more than 128 MiB in all: split it",
    );
    /// The reply would exceed [`crate::limits::REPLY_BYTES_MAX`].
    pub const REPLY_TOO_LARGE: ErrorReply =
        ErrorReply::fixed("ERR the reply exceeds the maximum allowed size (256 MiB): use the SCAN family, or GETRANGE");
    /// The named key does not exist.
    pub const NO_SUCH_KEY: ErrorReply = ErrorReply::fixed("ERR no such key");
    /// The keys of one call lie in several slots.
    pub const CROSS_SLOT: ErrorReply = ErrorReply::fixed(
        "CROSSSLOT Keys in request don't hash to the same slot: give them one hash tag, or use the plain port of a table with transactions: Table, or a standalone node created with --shards 1",
    );
    /// What RESTORE was given is no value.
    pub const BAD_FORMAT: ErrorReply = ErrorReply::fixed("ERR Bad data format");
    /// The cursor was not given by a scan.
    pub const INVALID_CURSOR: ErrorReply = ErrorReply::fixed("ERR invalid cursor");

    /// No script has this hash, as far as the node knows.
    pub const NO_SCRIPT: ErrorReply = ErrorReply::fixed("NOSCRIPT No matching script. Please use EVAL.");

    /// The connection has not given the password.
    pub const NO_AUTH: ErrorReply = ErrorReply::fixed("NOAUTH Authentication required.");
    /// The password, or the user, is wrong.
    pub const WRONG_PASSWORD: ErrorReply = ErrorReply::fixed("WRONGPASS invalid username-password pair or user is disabled.");
    /// A cluster command came in by the plain port.
    pub const CLUSTER_DISABLED: ErrorReply = ErrorReply::fixed("ERR This instance has cluster support disabled");
    /// CLIENT UNBLOCK ended the waiting of a connection, and was asked to say so.
    pub const UNBLOCKED: ErrorReply = ErrorReply::fixed("UNBLOCKED client unblocked via CLIENT UNBLOCK");
    /// A slot is not below 16384.
    pub const INVALID_SLOT: ErrorReply = ErrorReply::fixed("ERR Invalid slot");
    /// A database other than 0 was named.
    pub const NO_SUCH_DATABASE: ErrorReply = ErrorReply::fixed("ERR DB index is out of range");

    /// An error whose text is known at compile time.
    pub const fn fixed(text: &'static str) -> ErrorReply {
        ErrorReply(Cow::Borrowed(text))
    }

    /// An error whose text names what was given.
    pub fn new(text: impl Into<String>) -> ErrorReply {
        ErrorReply(Cow::Owned(text.into()))
    }

    /// The wrong number of arguments for a command (lower-case name, `parent|child` for a subcommand).
    pub fn wrong_arity(command: &str) -> ErrorReply {
        ErrorReply::new(format!("ERR wrong number of arguments for '{command}' command"))
    }

    /// An expire time that is not positive or overflows.
    pub fn invalid_expire(command: &str) -> ErrorReply {
        ErrorReply::new(format!("ERR invalid expire time in '{command}' command"))
    }

    /// The text, without the leading `-`.
    pub fn text(&self) -> &str {
        &self.0
    }
}

/// What a client sent, as an error shows it: up to its first zero byte, as Redis prints it, and at most `bytes_max` bytes. What is no UTF-8 is
/// shown by a replacement character, since our errors are text.
pub(crate) fn shown(sent: &[u8], bytes_max: usize) -> Cow<'_, str> {
    let end = sent.iter().position(|byte| *byte == 0).unwrap_or(sent.len());
    String::from_utf8_lossy(&sent[..end.min(bytes_max)])
}
