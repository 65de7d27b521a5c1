//! Users that somebody wrote into a file, in the format of Redis's `aclfile`, with comments.

use super::{DEFAULT_USER, Names, User, Users, hash, joined};
use crate::limits::USER_RULES_MAX;
use bytes::Bytes;
use std::{collections::BTreeMap, sync::Arc};
use strata_base::file_bytes;

/// The users of a file. Each is complete: nothing is inherited from a user of the same name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UserFile(BTreeMap<Bytes, Arc<User>>);

impl UserFile {
    /// Reads lines of the form `user NAME RULE…`. The error names a position and quotes nothing, since any word may be a misplaced password.
    pub fn parse(text: &[u8]) -> Result<UserFile, String> {
        let mut users = BTreeMap::new();
        let text = file_bytes(text).map_err(|error| error.to_string())?;
        let line_end = if text.contains(&b'\n') { b'\n' } else { b'\r' };
        for (line, number) in text.split(|byte| *byte == line_end).zip(1..) {
            let words: Vec<_> = line.split(u8::is_ascii_whitespace).filter(|word| !word.is_empty()).map(Bytes::copy_from_slice).collect();
            let (name, rules) = match words.as_slice() {
                [] => continue,
                [comment, ..] if comment.starts_with(b"#") => continue,
                [keyword, name, rules @ ..] if keyword == "user" && !name.contains(&0) => (name, rules),
                _ => return Err(format!("line {number} does not begin with `user NAME`")),
            };
            if rules.len() > USER_RULES_MAX {
                return Err(format!("line {number} has more than {USER_RULES_MAX} rules"));
            }
            let mut user = User::new();
            for (rule, place) in joined(rules).map_err(|_| format!("line {number} has an unmatched parenthesis"))?.iter().zip(1..) {
                // A template with an unset variable produces this.
                let applied = if rule == b">" { Err("The password is empty") } else { user.apply(rule, Names::Known) };
                applied.map_err(|reason| format!("line {number}, rule {place}: {reason}"))?;
            }
            if users.insert(name.clone(), Arc::new(user)).is_some() {
                return Err(format!("line {number} repeats a user"));
            }
        }
        Ok(UserFile(users))
    }

    /// The names, in their order.
    pub fn names(&self) -> impl Iterator<Item = &Bytes> {
        self.0.keys()
    }
}

impl Users {
    /// These users, replaced by those of a file. `password` is valid for `default` beside those that the file gives it. Where neither says anything of
    /// `default`, it is disabled: Redis would let everybody in.
    pub fn with_file(&self, file: &UserFile, password: Option<&[u8]>) -> Users {
        let mut users = self.clone();
        users.0.extend(file.0.clone());
        let mut default = match file.0.get(DEFAULT_USER) {
            Some(listed) => User::clone(listed),
            None if password.is_some() => return users.with_password(password),
            None => User::new(),
        };
        password.into_iter().for_each(|password| default.add_password(hash(password)));
        users.0.insert(Bytes::from_static(DEFAULT_USER), Arc::new(default));
        users
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        Reply,
        connection::{
            acl::Declaration,
            session::{Port, Session},
        },
        testing::{FixedNode, answer},
    };

    #[test]
    fn default_has_the_passwords_that_were_declared_and_no_others() {
        let accepted = |text: &str, password: Option<&str>| {
            let users = Users::default().with_file(&UserFile::parse(text.as_bytes()).expect("it is valid"), password.map(str::as_bytes));
            ["old", "new", "any"].into_iter().filter(|given| users.authenticate(DEFAULT_USER, given.as_bytes())).collect::<Vec<_>>()
        };
        assert!(accepted("# the shop\r\n\r\n  user ada\ton >any ~* +@all\r\n", None).is_empty());
        assert_eq!(accepted("", Some("old")), ["old"]);
        assert_eq!(accepted("user default on >new", Some("old")), ["old", "new"]);
        assert_eq!(accepted("user default on nopass", Some("old")), ["old"]);
        assert_eq!(accepted("user default on nopass", None), ["old", "new", "any"]);
    }

    #[test]
    fn a_connection_follows_changes_of_its_user_and_never_gets_the_rights_of_a_hidden_one() {
        let node = FixedNode::default();
        let declare = |text: &str| {
            let file = UserFile::parse(text.as_bytes()).expect("it is valid");
            let listed = file.names().map(|name| (name.clone(), Declaration::File)).collect();
            node.changed().users = Arc::new(Users::default().with_file(&file, Some(b"strong")).with_declarations(listed));
        };
        let is_allowed = |session: &mut Session, request: &'static str| {
            let reply = answer(request.split(' ').map(Bytes::from).collect(), (session, &node), |_| Ok(Reply::OK));
            reply.is_ok_and(|reply| !matches!(reply, Reply::Error(_)))
        };
        declare("user default on >weak +ping");
        let mut session = Session::new(1, Port::Plain, &node);
        assert!(is_allowed(&mut session, "AUTH weak") && !is_allowed(&mut session, "ECHO word"));
        declare("user default on >weak +ping +echo");
        assert!(is_allowed(&mut session, "ECHO word"));
        declare("");
        assert!(!is_allowed(&mut session, "ACL WHOAMI") && session.is_closing);
    }

    #[test]
    fn users_are_the_same_however_an_editor_saved_them() {
        let text = "# the shop\nuser ada on >pä ~* +@all\nuser bob off\n";
        let marked = format!("\u{feff}{}", text.replace('\n', "\r\n"));
        let wide = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for file in [marked.into_bytes(), wide, text.replace('\n', "\r").into_bytes()] {
            assert_eq!(UserFile::parse(&file), Ok(UserFile::parse(text.as_bytes()).expect("it is valid")));
        }
    }

    #[test]
    fn rules_of_newer_servers_are_taken_unless_they_would_allow_more_here() {
        let parse = |rules: &str| UserFile::parse(format!("user ada on {rules}").as_bytes());
        assert_eq!(parse("alldbs +get (~a alldbs +set)"), Ok(parse("+get (~a +set)").expect("it is valid")));
        assert_eq!(parse("db=0,1,2,3,4,5,6,7,8,9,10,11,12,13,14,15 +get"), parse("+get"));
        assert!(parse("+@all -@search -json.set -xnack -commandlog|reset -cluster|slot-stats").is_ok());
        for rules in ["db=0,1", "resetdbs", "(db=3 +get)"] {
            assert!(parse(rules).is_err_and(|error| error.contains("some databases")), "{rules}");
        }
        assert!(["-flushal", "-@dangerus", "-client|kil"].iter().all(|rule| parse(rule).is_err()), "a typo forbids nothing");
    }

    #[test]
    fn an_error_names_the_position_and_no_password() {
        for (text, error) in [
            ("\nuser ada on secret", "line 2, rule 2: Syntax error"),
            ("user ada on > secret", "line 1, rule 2: The password is empty"),
            ("ada:secret", "line 1 does not begin with `user NAME`"),
            ("user ada (secret", "line 1 has an unmatched parenthesis"),
            ("user ada on\nuser ada off", "line 2 repeats a user"),
            (&format!("user ada{}", " on".repeat(1_001)), "line 1 has more than 1000 rules"),
        ] {
            assert_eq!(UserFile::parse(text.as_bytes()), Err(error.to_owned()));
        }
    }
}
