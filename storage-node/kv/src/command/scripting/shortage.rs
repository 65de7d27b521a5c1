//! What scripts may do while the node refuses commands that add data. The rules are those of Redis above its `maxmemory`:
//!
//! | script | rule |
//! | --- | --- |
//! | without a shebang | runs; a call that may add data fails, unless the script has called a write command before |
//! | `no-writes` | runs |
//! | `allow-oom` | runs, and may add data |
//! | any other with a shebang, and any other function | is refused |

use crate::{ErrorReply, View, command::Spec, view::scripts::Shortage};

/// Decides which calls of one script are refused.
pub(super) struct Admission {
    shortage: Option<&'static Shortage>,
    may_add_data: bool,
}

impl Admission {
    /// For a script without a shebang.
    pub(super) fn without_flags(view: &View<'_>) -> Admission {
        Admission { shortage: view.shortage(), may_add_data: false }
    }

    /// For a function, or a script with a shebang. `is_exempt` says that it has `allow-oom` or `no-writes`.
    pub(super) fn with_flags(view: &View<'_>, is_exempt: bool) -> Result<Admission, ErrorReply> {
        match view.shortage() {
            Some(shortage) if !is_exempt => Err(shortage.error.clone()),
            shortage => Ok(Admission { shortage, may_add_data: true }),
        }
    }

    /// Admits the next call. As in Redis, a write command counts even if it fails or changes nothing.
    ///
    /// Returns whether the call may add data while there is room for scripts.
    pub(super) fn admit(&mut self, spec: &Spec) -> Result<bool, ErrorReply> {
        let may_add_data = self.may_add_data;
        if let Some(shortage) = self.shortage.filter(|shortage| spec.denies_oom() && !(may_add_data && shortage.has_room_for_scripts)) {
            return Err(shortage.error.clone());
        }
        self.may_add_data |= spec.is_write();
        Ok(may_add_data)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Facts, Overlay, Reply, command, connection::transaction, testing::MapStore};
    use bytes::Bytes;
    use strata_base::{FeatureLevel, Hlc};

    static FULL: Shortage = Shortage { error: ErrorReply::fixed("OOM full"), has_room_for_scripts: true };
    static FULLER: Shortage = Shortage { error: ErrorReply::fixed("OOM full"), has_room_for_scripts: false };

    /// Whether a call runs on a full disk, and on one without room for scripts. One that is refused must have no effects.
    fn runs(words: &[&str]) -> [bool; 2] {
        let words = words.iter().map(|word| Bytes::copy_from_slice(word.as_bytes())).collect();
        let call: command::Call = transaction::parse_part(words).expect("a well-formed call");
        [&FULL, &FULLER].map(|shortage| {
            let (tablet, mut overlay) = (MapStore::default(), Overlay::default());
            let facts = Facts { level: FeatureLevel::NEWEST, shortage: Some(shortage), ..Facts::default() };
            let mut view = View::with_facts(&tablet, &mut overlay, Hlc::from_millis(1), facts);
            let Reply::Error(error) = call.evaluate(&mut view) else { return true };
            assert!(error.text().starts_with("OOM full") && view.finish().effects.is_empty(), "{error}");
            false
        })
    }

    #[test]
    fn scripts_run_as_on_a_full_redis_and_once_keeps_no_refusal() {
        for (script, expected) in [
            ("return 1", [true, true]),
            ("return redis.call('del', 'k')", [true, true]),
            ("return redis.call('set', 'k', 1)", [false, false]),
            ("return redis.pcall('set', 'k', 1)", [false, false]),
            ("redis.pcall('set', 'k', 1) return redis.call('set', 'k', 1)", [false, false]),
            ("redis.call('lpop', 'k') return redis.call('set', 'k', 1)", [true, false]),
            ("#!lua\nreturn 1", [false, false]),
            ("#!lua flags=no-writes\nreturn 1", [true, true]),
            ("#!lua flags=allow-oom\nreturn redis.call('set', 'k', 1)", [true, false]),
        ] {
            assert_eq!(runs(&["EVAL", script, "1", "k"]), expected, "{script}");
            assert_eq!(runs(&["ONCE", "client", "1", "EVAL", script, "1", "k"]), expected, "{script}");
        }
    }

    #[test]
    fn a_function_needs_its_own_flag() {
        let code = "#!lua name=library\nlocal function set() return redis.call('set', 'k', 1) end redis.register_function('plain', set) \
                    redis.register_function{ function_name = 'allowed', callback = set, flags = { 'allow-oom' } }";
        assert_eq!(runs(&["fcall|write", code, "plain", "1", "k"]), [false, false]);
        assert_eq!(runs(&["fcall|write", code, "allowed", "1", "k"]), [true, false]);
    }
}
