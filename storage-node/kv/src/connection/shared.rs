//! What the nodes of a cluster share beside data: its users, and which changes of keys are told.
//!
//! The shard of slot 0 keeps it as named texts, which are archived and restored as data is, and which FLUSHALL leaves. Nodes ask for them now and then, and change one
//! provided that it still is what they knew.
//!
//! ```text
//! meta  key    ff 00 01 00000000 name
//!       value  version(1)=1 text
//! ```

use crate::{
    ErrorReply, Failure, Reply, View,
    command::{Call, Keys, Run, Spec, Split},
};
use bytes::Bytes;

/// The users, as [`Users::lines`](crate::connection::acl::Users::lines) shows them.
pub const USERS: &str = "users";
/// The letters of [`Notifications`](crate::view::notifications::Notifications).
pub const NOTIFICATIONS: &str = "notifications";

/// The texts that there are.
const NAMES: [&str; 2] = [NOTIFICATIONS, USERS];

const VERSION: u8 = 1;

/// Somebody else has changed it meanwhile.
pub const CHANGED: ErrorReply = ErrorReply::fixed("ERR another node has changed this at the same time; nothing was changed, try again");

/// The rows of these calls. They are no commands: clients cannot name them.
const fn row(name: &'static str, flags: &'static [&'static str], evaluate: crate::command::Evaluate) -> Spec {
    Spec {
        name,
        arity: -1,
        flags,
        keys: Keys::LIBRARIES,
        run: Run::Keyed { evaluate, split: Split::Refuse },
        group: "server",
        since: "7.2.0",
        summary: "What nodes share.",
        subcommands: &[],
    }
}

pub(crate) static READ: Spec = row("shared|read", &["readonly"], read);
pub(crate) static CHANGE: Spec = row("shared|change", &["write"], change);

fn call(spec: &'static Spec, arguments: impl IntoIterator<Item = Bytes>) -> Call {
    let name = Bytes::from_static(spec.name.as_bytes());
    Call::new(spec, std::iter::once(name).chain(arguments).collect())
}

/// The call that reads all of it; [`texts`] understands the reply.
pub fn read_call() -> Call {
    call(&READ, [])
}

/// The call that makes a text another one, provided that it still is what it was. A text that nobody has written is empty.
pub fn change_call(name: &'static str, from: Bytes, to: Bytes) -> Call {
    call(&CHANGE, [Bytes::from_static(name.as_bytes()), from, to])
}

/// The users and the notifications of a reply to [`read_call`]; none where it is another one.
pub fn texts(reply: Reply) -> Option<(Bytes, Bytes)> {
    let Reply::Array(texts) = reply else { return None };
    let [Reply::Bulk(notifications), Reply::Bulk(users)] = &texts[..] else { return None };
    Some((users.clone(), notifications.clone()))
}

/// The key and the value of the meta family that hold these users.
pub fn users_row(text: &[u8]) -> (Bytes, Bytes) {
    (crate::format::record::shared_key(USERS), [&[VERSION], text].concat().into())
}

fn text(name: &str, view: &View<'_>) -> Result<Bytes, Failure> {
    const UNKNOWN: ErrorReply = ErrorReply::fixed("ERR this build does not know how the cluster keeps what its nodes share");
    match view.shared(name)? {
        None => Ok(Bytes::new()),
        Some(value) if value.first() == Some(&VERSION) => Ok(value.slice(1..)),
        Some(_) => Err(UNKNOWN.into()),
    }
}

fn read(_: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    NAMES.iter().map(|name| text(name, view).map(Reply::Bulk)).collect::<Result<_, _>>().map(Reply::Array)
}

fn change(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    const MALFORMED: ErrorReply = ErrorReply::fixed("ERR a call from another node is malformed");
    let [_, name, from, to] = arguments else { return Err(MALFORMED.into()) };
    let name = NAMES.into_iter().find(|known| name == known).ok_or(MALFORMED)?;
    if text(name, view)? != from {
        return Err(CHANGED.into());
    }
    view.put_shared(name, [&[VERSION], &to[..]].concat().into())?;
    Ok(Reply::OK)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Overlay, testing::MapStore};
    use strata_base::Hlc;

    #[test]
    fn a_text_is_changed_by_whoever_knows_it() {
        let (tablet, mut overlay) = (MapStore::default(), Overlay::default());
        let mut ask = |call: Call| {
            let mut view = View::new(&tablet, &mut overlay, Hlc::from_millis(1));
            let reply = call.evaluate(&mut view);
            drop(view.finish());
            reply
        };
        assert_eq!(ask(change_call(USERS, "".into(), "user default on".into())), Reply::OK);
        assert_eq!(ask(change_call(USERS, "".into(), "user other on".into())), Reply::Error(CHANGED));
        assert_eq!(texts(ask(read_call())), Some(("user default on".into(), "".into())));
    }
}
