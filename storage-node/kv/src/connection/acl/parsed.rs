//! Converts between users and their stored text, which has one line for each.
//!
//! Compiling a user's rules visits the whole command table, so only the lines that have changed are parsed or described again.

use super::{DEFAULT_USER, Names, User, Users, joined};
use crate::ErrorReply;
use bytes::Bytes;
use std::{collections::BTreeMap, sync::Arc};

const MALFORMED: ErrorReply = ErrorReply::fixed("ERR the users of the cluster are malformed");

/// The text that was parsed last, with its users.
#[derive(Debug, Default)]
pub struct ParsedUsers {
    text: Bytes,
    /// Each user's line in that text, and the user, by name.
    lines: BTreeMap<Bytes, (Bytes, Arc<User>)>,
}

impl ParsedUsers {
    /// Does what [`Users::parse`] does. Users whose lines are unchanged are shared with the last result.
    pub fn parse(&mut self, text: &Bytes) -> Result<Users, ErrorReply> {
        if self.text != *text {
            let mut lines = Vec::with_capacity(self.lines.len() + 1);
            for line in text.split(|byte| *byte == b'\n').filter(|line| !line.is_empty()) {
                let (name, user) = self.parse_line(line)?;
                lines.push((name, (text.slice_ref(line), user)));
            }
            *self = ParsedUsers { text: text.clone(), lines: BTreeMap::from_iter(lines) };
        }
        if !self.lines.contains_key(DEFAULT_USER) {
            return Err(MALFORMED);
        }
        Ok(Users(self.lines.iter().map(|(name, (_, user))| (name.clone(), user.clone())).collect()))
    }

    /// The text of some users. Those that are shared with the last result keep their lines.
    pub fn text_of(&self, users: &Users) -> Bytes {
        let lines = users.0.iter().map(|(name, user)| match self.lines.get(name) {
            Some((line, known)) if Arc::ptr_eq(known, user) => line.clone(),
            _ => line_of(name, user),
        });
        lines.collect::<Vec<_>>().join(&b'\n').into()
    }

    fn parse_line(&self, line: &[u8]) -> Result<(Bytes, Arc<User>), ErrorReply> {
        let mut words = line.split(|byte| *byte == b' ');
        let (Some(b"user"), Some(name)) = (words.next(), words.next()) else { return Err(MALFORMED) };
        if let Some((name, (known, user))) = self.lines.get_key_value(name)
            && known[..] == *line
        {
            return Ok((name.clone(), user.clone()));
        }
        let mut user = User::new();
        for rule in joined(&words.map(Bytes::copy_from_slice).collect::<Vec<_>>())? {
            user.apply(&rule, Names::Any).map_err(|_| MALFORMED)?;
        }
        Ok((Bytes::copy_from_slice(name), Arc::new(user)))
    }
}

/// A user's line in ACL LIST and in the stored text.
pub(super) fn line_of(name: &[u8], user: &User) -> Bytes {
    Bytes::from([b"user ", name, b" ", &user.describe()].concat())
}
