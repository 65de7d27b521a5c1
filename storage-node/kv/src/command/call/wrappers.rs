//! Wrappers: `ONCE` and `WITHLOCK`, which stand before another command.
//!
//! ```text
//! ONCE worker-3 41   WITHLOCK stock:9 1178…   DECRBY stock:9 1
//! └──────────── Call::wrappers ───────────┘   └ Call::arguments
//! ```
//!
//! Parsing takes them off. So routing, ACL rules, scripts, statistics and notifications see the command itself.

use crate::{
    ErrorReply, Failure, Reply, View,
    command::{Call, Keys, Run, Spec, Split, once, withlock},
    limits,
    protocol::number,
};
use bytes::Bytes;

/// The number of words of each wrapper.
pub(crate) const WORDS: usize = 3;

/// What the row of a wrapper says of its evaluation. No parsed call has such a row.
pub(crate) const RUN: Run = Run::Keyed { evaluate: |_, _| Err(ErrorReply::SYNTAX.into()), split: Split::Refuse };

fn row_of(name: &[u8]) -> Option<&'static Spec> {
    [&once::SPEC, &withlock::SPEC].into_iter().find(|spec| name.eq_ignore_ascii_case(spec.name.as_bytes()))
}

fn is_once([name, ..]: &[Bytes; WORDS]) -> bool {
    name.eq_ignore_ascii_case(b"once")
}

/// Parses a request that may begin with wrappers. `parse` does the rest.
pub(crate) fn parse(mut words: Vec<Bytes>, parse: impl FnOnce(Vec<Bytes>) -> Result<Call, ErrorReply>) -> Result<Call, ErrorReply> {
    const NO_NUMBER: ErrorReply = ErrorReply::fixed("ERR a number must precede the command: ONCE client sequence, or WITHLOCK key token");
    let mut end = 0;
    while let Some(spec) = words.get(end).and_then(|name| row_of(name)) {
        end += WORDS;
        if end >= words.len() {
            return Err(ErrorReply::wrong_arity(spec.name));
        }
        if number::parse_integer(&words[end - 1]).is_none() {
            return Err(NO_NUMBER);
        }
    }
    if end == 0 {
        return parse(words);
    }
    let inner = parse(words.split_off(end))?;
    let call = Call { wrappers: words, ..inner };
    let is_keyed = matches!(call.spec.run, Run::Keyed { .. }) && call.spec.keys != Keys::LIBRARIES && call.key_positions().next().is_some();
    Err(ErrorReply::fixed(match () {
        () if end > limits::WRAPPERS_MAX * WORDS => "ERR at most 16 of ONCE and WITHLOCK may stand before a command",
        () if call.each_wrapper().skip(1).any(is_once) => "ERR ONCE must be the first word of a command",
        () if !is_keyed => "ERR ONCE and WITHLOCK need a command with keys: for several commands, use a script",
        () if call.patience().is_some() => "ERR ONCE and WITHLOCK need a command that does not block",
        () => return Ok(call),
    }))
}

impl Call {
    /// The whole request: wrappers, then arguments.
    pub fn words(&self) -> Vec<Bytes> {
        [&self.wrappers[..], &self.arguments].concat()
    }

    fn each_wrapper(&self) -> impl Iterator<Item = &[Bytes; WORDS]> {
        self.wrappers.as_chunks().0.iter()
    }

    /// Each wrapper as a call of its own, for ACL rules.
    pub(crate) fn wrapper_calls(&self) -> impl Iterator<Item = Call> {
        self.each_wrapper().filter_map(|words| Some(Call::new(row_of(&words[0])?, words.to_vec())))
    }

    pub(crate) fn is_once(&self) -> bool {
        self.each_wrapper().next().is_some_and(is_once)
    }

    /// The positions of the keys of WITHLOCK among the wrappers.
    pub(crate) fn lock_positions(&self) -> impl Iterator<Item = usize> {
        (1..self.wrappers.len()).step_by(WORDS).skip(self.is_once().into())
    }

    /// The key and the token of each WITHLOCK.
    pub(crate) fn locks(&self) -> impl Iterator<Item = (&Bytes, &Bytes)> {
        self.lock_positions().map(|at| (&self.wrappers[at], &self.wrappers[at + 1]))
    }

    /// Puts the user's name before that of the client in ONCE, so that no user reads or blocks the commands of another.
    pub(crate) fn qualify_client(&mut self, user: &[u8]) {
        if self.is_once() {
            self.wrappers[1] = [user, b" ", &self.wrappers[1]].concat().into();
        }
    }

    /// Evaluates a call that has wrappers. A read needs no ONCE, and is simply repeated.
    pub(crate) fn evaluate_wrapped(&self, view: &mut View<'_>) -> Result<Reply, Failure> {
        if self.is_once() && self.spec.is_write() {
            once::evaluate(self, &self.wrappers[1], &self.wrappers[2], view)
        } else {
            withlock::evaluate(self, view)
        }
    }
}
