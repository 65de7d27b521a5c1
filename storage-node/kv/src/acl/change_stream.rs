//! Who may read the change stream. It shows the name of every key and the values of all types, so its reader must be able to get them anyway.

use super::{Denial, User};
use crate::{
    ErrorReply,
    command::{self, Call},
};
use strata_base::FeatureLevel;

/// The commands that list the keys, and that read a whole value of each type.
const READS: [&str; 7] = ["get", "hgetall", "lrange", "smembers", "zrange", "xrange", "scan"];

impl User {
    /// Whether the rules allow a call that reads the change stream.
    pub(crate) fn check_change_stream(&self, call: &Call, level: FeatureLevel) -> Result<(), Denial> {
        self.check(call, level)?;
        let of_all_keys = || self.selectors.iter().filter(|selector| selector.reads_all_keys());
        let allowing = || of_all_keys().filter(|selector| selector.check(call, level).is_ok());
        if allowing().next().is_none() {
            return Err(Denial::Key(0, "*".into()));
        }
        // MIRROR READ has no other use, so a rule that names it grants the data. A category such as @admin does not.
        if call.spec.name == "mirror|read" && allowing().any(|selector| selector.has_rule("+mirror|read") || selector.has_rule("+mirror")) {
            return Ok(());
        }
        let is_allowed = |spec| of_all_keys().any(|selector| selector.allows_command(spec, level));
        let missing = READS.into_iter().find(|name| !command::find(name.as_bytes()).is_some_and(is_allowed));
        missing.map_or(Ok(()), |name| Err(Denial::Command(name)))
    }
}

impl Denial {
    /// The reply to a reader of the change stream.
    pub(crate) fn change_stream_error(&self) -> ErrorReply {
        match self {
            Denial::Command(name) => ErrorReply::new(format!(
                "NOPERM the change stream shows all data, and the user may not run '{name}' on all keys: give it +{name}, or +@read"
            )),
            Denial::Key(..) | Denial::Channel(..) => ErrorReply::fixed("NOPERM the change stream shows all keys: give the user ~* or %R~*"),
        }
    }
}
