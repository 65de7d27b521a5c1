//! `AUTH [user] password`: makes the connection that of a user, `default` where none is named.

use super::{Keys, Run, Spec};
use crate::{
    ErrorReply, Failure, Reply,
    connection::{
        acl::{DEFAULT_USER, User},
        session::{Node, Session},
    },
};
use bytes::Bytes;

/// The row of AUTH.
pub static SPEC: Spec = Spec {
    name: "auth",
    arity: -2,
    flags: &["noscript", "loading", "stale", "fast", "no_auth", "allow_busy"],
    keys: Keys::NONE,
    run: Run::Connection(evaluate),
    group: "connection",
    since: "1.0.0",
    summary: "Authenticates the connection.",
    subcommands: &[],
};

const NO_PASSWORD: ErrorReply = ErrorReply::fixed(
    "ERR AUTH <password> called without any password configured for the default user. Are you sure your configuration is correct?",
);

fn evaluate(arguments: &[Bytes], session: &mut Session, node: &dyn Node) -> Result<Reply, Failure> {
    match &arguments[1..] {
        [_] if node.users().get(DEFAULT_USER).is_some_and(User::takes_any_password) => Err(NO_PASSWORD.into()),
        [password] => authenticate((&Bytes::from_static(DEFAULT_USER), password), &arguments[0], session, node),
        [user, password] => authenticate((user, password), &arguments[0], session, node),
        _ => Err(ErrorReply::SYNTAX.into()),
    }
}

/// Checks user and password, which the request `command` gave; a connection that was authenticated stays what it was when they are wrong.
pub(super) fn authenticate(
    (user, password): (&Bytes, &Bytes),
    command: &Bytes,
    session: &mut Session,
    node: &dyn Node,
) -> Result<Reply, Failure> {
    let users = node.users();
    if !users.authenticate(user, password) {
        session.remember_refusal("auth", command, user, node);
        return Err(ErrorReply::WRONG_PASSWORD.into());
    }
    session.is_authenticated = true;
    session.user = Bytes::copy_from_slice(user);
    session.admitted_as = users.shared(user).cloned();
    Ok(Reply::OK)
}
