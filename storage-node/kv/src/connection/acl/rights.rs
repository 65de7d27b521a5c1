//! The rules of a restricted user on their way to a shard, for calls that find out only there which keys and commands they use: scripts, KEYRANGE, and SORT with patterns.

use super::{Names, User, selector::Selector};
use crate::{
    command::{self, Call},
    view::Permissions,
};
use bytes::Bytes;
use std::sync::Arc;
use strata_base::FeatureLevel;

/// What the sender of a call may do.
#[derive(Debug)]
pub struct Rights {
    pub(super) name: Bytes,
    pub(super) user: Arc<User>,
}

impl Rights {
    /// Whether a call may use more than its arguments show.
    pub(crate) fn matter_for(call: &Call) -> bool {
        call.spec.group == "scripting" || matches!(call.spec.name, "sort" | "sort_ro" | "keyrange")
    }

    /// The name, then a line for each set of rules. Passwords stay behind.
    pub fn encode(&self) -> Bytes {
        let rules = |selector: &Selector| [b"\n", &selector.describe()[..]].concat();
        self.name.iter().copied().chain(self.user.selectors.iter().flat_map(rules)).collect()
    }

    /// Reads what [`Rights::encode`] wrote.
    pub fn decode(text: &[u8]) -> Option<Rights> {
        let mut lines = text.split(|byte| *byte == b'\n');
        let name = Bytes::copy_from_slice(lines.next()?);
        let selectors: Vec<_> = lines.map(|rules| Selector::parse(rules, Names::Any).ok()).collect::<Option<_>>()?;
        (!selectors.is_empty()).then(|| Rights { name, user: Arc::new(User { selectors, ..User::new() }) })
    }
}

impl Permissions for Rights {
    fn check(&self, command: &str, arguments: &[Bytes], level: FeatureLevel) -> Result<(), String> {
        let call = call_of(command, arguments).ok_or_else(|| format!("'{command}' is no command"))?;
        self.user.check(&call, level).map_err(|denial| denial.reason(&self.name))
    }

    fn allow_with_any_key(&self, command: &str, arguments: &[Bytes], level: FeatureLevel) -> bool {
        let is_allowed =
            |call: Call| self.user.selectors.iter().any(|selector| selector.reads_all_keys() && selector.check(&call, level).is_ok());
        call_of(command, arguments).is_some_and(is_allowed)
    }
}

fn call_of(name: &str, arguments: &[Bytes]) -> Option<Call> {
    Some(Call::new(command::find(name.as_bytes())?, arguments.to_vec()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::connection::acl::Users;

    fn words(line: &'static str) -> Vec<Bytes> {
        line.split(' ').map(Bytes::from).collect()
    }

    #[test]
    fn rights_arrive_as_they_left_and_without_passwords() {
        let name = Bytes::from("ada");
        let users = Users::default().with(&name, &words("on >secret ~cart:* ~f(x) +@read (%W~log:* +set)")).expect("these are rules");
        let text = users.rights_of(&name).expect("she is restricted").encode();
        assert!(!text.contains(&b'#'), "{text:?}");
        let rights = Rights::decode(&text).expect("it was just written");
        for (line, is_allowed) in
            [("GET cart:1", true), ("GET f(x)", true), ("SET log:1 x", true), ("SET cart:1 x", false), ("GET log:1", false)]
        {
            assert_eq!(rights.check(&line[..3], &words(line), FeatureLevel::NEWEST).is_ok(), is_allowed, "{line}");
        }
    }
}
