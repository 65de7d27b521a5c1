//! Who may read the change stream. It shows the name of every key and the values of all types, so its reader must be able to get them anyway.

use super::{Denial, User};
use crate::command::{self, Call};
use strata_base::FeatureLevel;

/// The commands that list the keys, and that read a whole value of each type.
const READS: [&str; 7] = ["get", "hgetall", "lrange", "smembers", "zrange", "xrange", "scan"];

impl User {
    /// Whether one set of rules has every key for reading.
    pub(crate) fn reads_all_keys(&self) -> bool {
        self.selectors.iter().any(|selector| selector.reads_all_keys())
    }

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
        self.missing_reads(level).into_iter().next().map_or(Ok(()), |name| Err(Denial::Command(name)))
    }

    fn missing_reads(&self, level: FeatureLevel) -> Vec<&'static str> {
        let is_allowed = |spec| self.selectors.iter().any(|selector| selector.reads_all_keys() && selector.allows_command(spec, level));
        READS.into_iter().filter(|name| !command::find(name.as_bytes()).is_some_and(is_allowed)).collect()
    }

    /// Why the user may not read the change stream, with every command that it lacks.
    pub(crate) fn explain_change_stream(&self, denial: &Denial, level: FeatureLevel) -> String {
        let Denial::Command(name) = denial else { return "the change stream shows all keys: give the user ~* or %R~*".to_owned() };
        let missing = self.missing_reads(level);
        if !missing.contains(name) {
            return format!("the user may no longer run '{name}': give it +{name}");
        }
        let (names, rules) = (missing.join("', '"), missing.join(" +"));
        format!("the change stream shows all data, and the user may not run '{names}' on all keys: give it +{rules}, or +@read")
    }
}
