//! Who may do what: users with their passwords and rules, as Redis's access control lists have them.
//!
//! ```text
//! ACL SETUSER ada on >secret ~cart:* +@read  ──►  Users::with  ──►  another set  ──►  the node, which agrees on it in the cluster
//!                                                                                          │
//! GET cart:7  ──►  Session::admit  ──►  User::check  ◄─────────────────────────────────────┘
//! ```
//!
//! A set of users never changes; a change makes another one. [`Users`] is written as the lines of ACL LIST, and [`Users::parse`] reads them back: the same users. A
//! password is known by its SHA-256 only.
//!
//! Rules may name commands and categories of Redis and Valkey that Strata does not have, so that the rules of such a server can be taken over.

mod access;
pub(crate) mod categories;
mod change_stream;
mod file;
mod newer;
mod parsed;
mod rights;
mod selector;

use crate::{ErrorReply, command::Call, limits, protocol::error::shown};
use bytes::Bytes;
pub use categories::CATEGORIES;
pub use file::UserFile;
pub use parsed::ParsedUsers;
pub use rights::Rights;
use selector::Selector;
use sha2::{Digest, Sha256};
use std::{collections::BTreeMap, fmt, sync::Arc};
use strata_base::FeatureLevel;

/// The user of a connection that named none.
pub const DEFAULT_USER: &[u8] = b"default";

/// Why a call, or a connection, was refused.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Denial {
    /// The command is not allowed.
    Command(&'static str),
    /// A key is not allowed: the position of its argument, and the key.
    Key(usize, Bytes),
    /// A channel is not allowed: the position of its argument, and the channel.
    Channel(usize, Bytes),
}

impl Denial {
    /// As the client reads it.
    pub fn error(&self, user: &[u8]) -> ErrorReply {
        ErrorReply::new(format!("NOPERM {}", self.reason(user)))
    }

    fn reason(&self, user: &[u8]) -> String {
        match self {
            Denial::Command(_) => self.explain(user),
            Denial::Key(..) => "No permissions to access a key".to_owned(),
            Denial::Channel(..) => "No permissions to access a channel".to_owned(),
        }
    }

    /// As ACL DRYRUN says it.
    pub fn explain(&self, user: &[u8]) -> String {
        let user = shown(user, limits::SHOWN_BYTES_MAX);
        let named = |what: &Bytes| shown(what, limits::SHOWN_BYTES_MAX).into_owned();
        match self {
            Denial::Command(name) => format!("User {user} has no permissions to run the '{name}' command"),
            Denial::Key(_, key) => format!("User {user} has no permissions to access the '{}' key", named(key)),
            Denial::Channel(_, channel) => format!("User {user} has no permissions to access the '{}' channel", named(channel)),
        }
    }

    /// Of a call that was allowed when it was queued, as EXEC says it.
    pub(crate) fn since_queued(&self) -> ErrorReply {
        let reason = match self {
            Denial::Command(_) => "no permission to execute the command or subcommand",
            Denial::Key(..) => "no permission to touch the specified keys",
            Denial::Channel(..) => "no permission to access one of the channels used as arguments to the command",
        };
        ErrorReply::new(format!(
            "NOPERM ACLs rules changed between the moment the transaction was accumulated and the EXEC call. This command is no longer \
             allowed for the following reason: {reason}"
        ))
    }
}

/// What a rule may name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Names {
    /// Commands and categories that exist: a client may have made a mistake.
    Known,
    /// Any: another version of Strata has written the rule, and what it allows beyond this one can not be called here.
    Any,
}

/// What makes a user as it is, if no command does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Declaration {
    /// A table of the cluster.
    Table,
    /// The file of users.
    File,
    /// The file does not list `default`, which disables it.
    Omission,
}

/// A user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct User {
    /// Whether one may become this user. Who is stays so, as in Redis.
    is_on: bool,
    /// Whether any password is right.
    takes_any_password: bool,
    /// Whether RESTORE is to check payloads; none where no rule says. Kept for those who read it.
    checks_payloads: Option<bool>,
    /// SHA-256, in hexadecimal digits.
    passwords: Vec<String>,
    /// What all rules outside of parentheses say, and then each pair of them. A call is allowed where one of them allows all of it.
    selectors: Vec<Selector>,
    /// The name of the table that the user's commands go to; empty for the default table.
    table: Bytes,
    /// Tells it from another user of its name that it hides. Not part of its rules.
    declaration: Option<Declaration>,
}

const SYNTAX: &str = "Syntax error";
const NO_SUCH_PASSWORD: &str = "The password you are trying to remove from the user does not exist";
const NO_HASH: &str = "The password hash must be exactly 64 characters and contain only lowercase hexadecimal characters";

/// How the rule begins that binds a user to a table. Redis has no such rule.
const TABLE: &[u8] = b"table=";

fn table_name(name: &[u8]) -> Result<Bytes, &'static str> {
    if !(1..=63).contains(&name.len()) || !name.iter().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-')) {
        return Err("The name of a table has 1 to 63 lowercase letters, digits and dashes");
    }
    Ok(if name == b"default" { Bytes::new() } else { Bytes::copy_from_slice(name) })
}

fn hash(password: &[u8]) -> String {
    Sha256::digest(password).iter().map(|byte| format!("{byte:02x}")).collect()
}

/// The digits of a hash that a rule gives.
fn given_hash(digits: &[u8]) -> Result<String, &'static str> {
    let is_hash = digits.len() == 64 && digits.iter().all(|digit| matches!(digit, b'0'..=b'9' | b'a'..=b'f'));
    if is_hash { Ok(String::from_utf8_lossy(digits).into_owned()) } else { Err(NO_HASH) }
}

impl User {
    /// A new user, who may do nothing.
    fn new() -> User {
        User {
            is_on: false,
            takes_any_password: false,
            checks_payloads: None,
            passwords: Vec::new(),
            selectors: vec![Selector::default()],
            table: Bytes::new(),
            declaration: None,
        }
    }

    fn apply(&mut self, rule: &[u8], names: Names) -> Result<(), &'static str> {
        match (rule.to_ascii_lowercase().as_slice(), rule) {
            (b"on", _) => self.is_on = true,
            (b"off", _) => self.is_on = false,
            (b"nopass", _) => (self.takes_any_password, self.passwords) = (true, Vec::new()),
            (b"resetpass", _) => (self.takes_any_password, self.passwords) = (false, Vec::new()),
            (b"sanitize-payload", _) => self.checks_payloads = Some(true),
            (b"skip-sanitize-payload", _) => self.checks_payloads = Some(false),
            (b"clearselectors", _) => self.selectors.truncate(1),
            (b"reset", _) => *self = User { checks_payloads: Some(true), ..User::new() },
            (lower, _) if lower.starts_with(TABLE) => self.table = table_name(&rule[TABLE.len()..])?,
            (_, [b'>', password @ ..]) => self.add_password(hash(password)),
            (_, [b'#', digits @ ..]) => self.add_password(given_hash(digits)?),
            (_, [b'<', password @ ..]) => self.remove_password(&hash(password))?,
            (_, [b'!', digits @ ..]) => self.remove_password(&given_hash(digits)?)?,
            (_, [b'(', rules @ .., b')']) => self.selectors.push(Selector::parse(rules, names)?),
            (_, []) => {}
            _ => self.selectors[0].apply(rule, names)?,
        }
        Ok(())
    }

    fn add_password(&mut self, hash: String) {
        self.takes_any_password = false;
        if !self.passwords.contains(&hash) {
            self.passwords.push(hash);
        }
    }

    fn remove_password(&mut self, hash: &str) -> Result<(), &'static str> {
        let at = self.passwords.iter().position(|known| known == hash).ok_or(NO_SUCH_PASSWORD)?;
        self.passwords.remove(at);
        Ok(())
    }

    /// Whether the user may make a call, with the categories of a feature level.
    pub fn check(&self, call: &Call, level: FeatureLevel) -> Result<(), Denial> {
        call.wrapper_calls().try_for_each(|wrapper| self.check(&wrapper, level))?;
        let mut denial = None;
        for selector in &self.selectors {
            match selector.check(call, level) {
                Ok(()) => return Ok(()),
                // The one that came furthest is told.
                Err(other) => denial = denial.max(Some(other)),
            }
        }
        denial.map_or(Ok(()), Err)
    }

    fn permits_the_same(&self, other: &User) -> bool {
        std::ptr::eq(self, other) || ((self.is_on, &self.table) == (other.is_on, &other.table) && self.rules().eq(other.rules()))
    }

    /// Whether this is not `before` with changes, but another user of that name with other permissions: nobody gets these without its password.
    pub fn displaces(&self, before: &User) -> bool {
        self.declaration != before.declaration && !self.permits_the_same(before)
    }

    /// The name of the user's table; empty for the default table.
    pub fn table(&self) -> &Bytes {
        &self.table
    }

    /// Whether any password is right for the user.
    pub fn takes_any_password(&self) -> bool {
        self.takes_any_password
    }

    /// The flags, as ACL GETUSER lists them.
    pub fn flags(&self) -> Vec<&'static str> {
        let payloads = self.checks_payloads.map(|checks| if checks { "sanitize-payload" } else { "skip-sanitize-payload" });
        let is_on = if self.is_on { "on" } else { "off" };
        std::iter::once(is_on).chain(self.takes_any_password.then_some("nopass")).chain(payloads).collect()
    }

    /// The SHA-256 of each password, in hexadecimal digits.
    pub fn passwords(&self) -> &[String] {
        &self.passwords
    }

    /// The rules by what they are about (commands, keys, channels): those outside of parentheses, then each pair of them.
    pub fn rules(&self) -> impl Iterator<Item = [Bytes; 3]> {
        self.selectors
            .iter()
            .map(|selector| [selector.command_rules().into_bytes(), selector.key_rules(), selector.channel_rules()].map(Bytes::from))
    }

    /// The user as rules that make it.
    fn describe(&self) -> Vec<u8> {
        let mut words: Vec<Vec<u8>> = self.flags().into_iter().map(|flag| flag.as_bytes().to_vec()).collect();
        words.extend(self.passwords.iter().map(|hash| format!("#{hash}").into_bytes()));
        words.extend((!self.table.is_empty()).then(|| [TABLE, &self.table].concat()));
        for (place, selector) in self.selectors.iter().enumerate() {
            let rules = selector.describe();
            words.push(if place == 0 { rules } else { [b"(", &rules[..], b")"].concat() });
        }
        words.join(&b' ')
    }
}

/// The users of a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Users(BTreeMap<Bytes, Arc<User>>);

impl Default for Users {
    /// Only `default`, who may do everything without a password.
    fn default() -> Users {
        let selectors = vec![Selector::all()];
        let user = User { is_on: true, takes_any_password: true, selectors, ..User::new() };
        Users(BTreeMap::from([(Bytes::from_static(DEFAULT_USER), Arc::new(user))]))
    }
}

impl Users {
    /// A user by name.
    pub fn get(&self, name: &[u8]) -> Option<&User> {
        self.shared(name).map(|user| &**user)
    }

    /// Likewise, to be kept.
    pub(crate) fn shared(&self, name: &[u8]) -> Option<&Arc<User>> {
        self.0.get(name)
    }

    /// These users, of whom some are marked as declared.
    pub fn with_declarations(mut self, declared: BTreeMap<Bytes, Declaration>) -> Users {
        for (name, declaration) in declared {
            if let Some(user) = self.0.get_mut(&name) {
                Arc::make_mut(user).declaration = Some(declaration);
            }
        }
        self
    }

    /// What a shard must know of a user; none for one who may do everything. One who was deleted may do nothing.
    pub(crate) fn rights_of(&self, name: &Bytes) -> Option<Arc<Rights>> {
        let user = match self.0.get(name) {
            Some(user) if user.selectors.iter().any(Selector::is_all) => return None,
            user => user.cloned().unwrap_or_else(|| Arc::new(User::new())),
        };
        Some(Arc::new(Rights { name: name.clone(), user }))
    }

    /// The names, in their order.
    pub fn names(&self) -> impl Iterator<Item = &Bytes> {
        self.0.keys()
    }

    /// A warning that names the enabled users whose right to run scripts depends on the feature level, with the remedy.
    pub fn script_warning(&self) -> Option<String> {
        const NAMES_MAX: usize = 10;
        let mut affected = self.0.iter().filter(|(_, user)| user.is_on && user.selectors.iter().any(Selector::depends_on_level));
        // In a line that lacks its name, a password may stand in that place.
        let show =
            |name: &Bytes| shown(if name.starts_with(b">") { &b"(redacted)"[..] } else { &name[..] }, limits::SHOWN_BYTES_MAX).into_owned();
        let names: Vec<String> = affected.by_ref().take(NAMES_MAX).map(|(name, _)| show(name)).collect();
        if names.is_empty() {
            return None;
        }
        let (names, more) = (names.join(", "), if affected.next().is_some() { " and others" } else { "" });
        Some(format!(
            "from feature level {} on, @write neither allows nor denies EVAL, EVALSHA and FCALL, which affects these users: {names}{more}; \
             after their rule about @write, add `+eval +evalsha +fcall` to allow scripts, or `-eval -evalsha -fcall` to deny them",
            FeatureLevel::REDIS_CATEGORIES
        ))
    }

    /// Whether a connection must name a user, or give the password of `default`, before it may do anything.
    pub fn require_password(&self) -> bool {
        self.get(DEFAULT_USER).is_none_or(|user| !user.takes_any_password || !user.is_on)
    }

    /// Whether a connection that gives this password becomes this user. Takes as long for each wrong password of a user.
    pub fn authenticate(&self, name: &[u8], password: &[u8]) -> bool {
        let Some(user) = self.get(name).filter(|user| user.is_on) else { return false };
        let hash = hash(password);
        let differs = |known: &String| known.bytes().zip(hash.bytes()).fold(0, |sum, (one, other)| sum | (one ^ other)) != 0;
        let wrong = user.passwords.iter().filter(|known| differs(known)).count();
        user.takes_any_password || wrong < user.passwords.len()
    }

    /// These users, of whom one, who may be new, has these rules more.
    pub fn with(&self, name: &Bytes, rules: &[Bytes]) -> Result<Users, ErrorReply> {
        let (rules, names) = (joined(rules)?, Names::Known);
        if name.iter().any(|byte| byte.is_ascii_whitespace() || *byte == 0) {
            return Err(ErrorReply::fixed("ERR Usernames can't contain spaces or null characters"));
        }
        let mut user = self.get(name).cloned().unwrap_or_else(User::new);
        for rule in rules {
            user.apply(&rule, names).map_err(|reason| {
                let rule = if rule.starts_with(b"<") { "<(redacted)".into() } else { shown(&rule, limits::SHOWN_BYTES_MAX) };
                ErrorReply::new(format!("ERR Error in ACL SETUSER modifier '{rule}': {reason}"))
            })?;
        }
        let mut users = self.clone();
        users.0.insert(Bytes::copy_from_slice(name), Arc::new(user));
        Ok(users)
    }

    /// These users, of whom `default` must give this password; any is right where there is none.
    pub fn with_password(&self, password: Option<&[u8]>) -> Users {
        let mut user = self.get(DEFAULT_USER).cloned().unwrap_or_else(User::new);
        user.passwords = password.into_iter().map(hash).collect();
        user.takes_any_password = password.is_none();
        let mut users = self.clone();
        users.0.insert(Bytes::from_static(DEFAULT_USER), Arc::new(user));
        users
    }

    /// These users, with one as it is among others; without it, if they have none of that name.
    pub fn with_user_of(mut self, others: &Users, name: Bytes) -> Users {
        self.0.remove(&name);
        self.0.extend(others.0.get(&name).map(|user| (name, user.clone())));
        self
    }

    /// Whether a user exists in both and may do the same there, whatever its passwords.
    pub fn permit_the_same(&self, others: &Users, name: &[u8]) -> bool {
        self.get(name).zip(others.get(name)).is_some_and(|(one, other)| one.permits_the_same(other))
    }

    /// These users without some, and how many of those existed.
    pub fn without(&self, names: &[Bytes]) -> (Users, usize) {
        let mut users = self.clone();
        let deleted = names.iter().filter_map(|name| users.0.remove(name)).count();
        (users, deleted)
    }

    /// One line for each user, as ACL LIST shows them.
    pub fn lines(&self) -> impl Iterator<Item = Bytes> {
        self.0.iter().map(|(name, user)| parsed::line_of(name, user))
    }

    /// The users of such lines. What this version does not know in them allows nothing, and stays.
    pub fn parse(text: &[u8]) -> Result<Users, ErrorReply> {
        ParsedUsers::default().parse(&Bytes::copy_from_slice(text))
    }
}

impl fmt::Display for Users {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.lines().try_for_each(|line| writeln!(formatter, "{}", line.escape_ascii()))
    }
}

/// The rules, of which those in one pair of parentheses are one, however many arguments they were.
fn joined(words: &[Bytes]) -> Result<Vec<Vec<u8>>, ErrorReply> {
    let (mut rules, mut open): (_, Option<Vec<u8>>) = (Vec::new(), None);
    for word in words {
        let rule = match open.take() {
            Some(mut before) => {
                before.push(b' ');
                before.extend_from_slice(word);
                before
            }
            None => word.to_vec(),
        };
        if rule.first() == Some(&b'(') && !word.ends_with(b")") { open = Some(rule) } else { rules.push(rule) }
    }
    match open {
        None => Ok(rules),
        Some(rule) => {
            let word = rule.split(|byte| *byte == b' ').next().unwrap_or_default();
            let word = shown(word, limits::SHOWN_BYTES_MAX);
            Err(ErrorReply::new(format!("ERR Unmatched parenthesis in acl selector starting at '{word}'.")))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command;

    const DEFAULT: &str = "user default on nopass ~* &* +@all";

    #[test]
    fn what_another_version_allows_stays() {
        let eve = "user eve on ~* resetchannels -@all +get +future -@later +get|first";
        let users = Users::parse(format!("{DEFAULT}\n{eve}\n").as_bytes()).expect("both are users");
        assert_eq!(users.lines().collect::<Vec<_>>(), [DEFAULT, eve]);
        let call =
            |line: &str| command::parse(line.split(' ').map(|word| Bytes::copy_from_slice(word.as_bytes())).collect()).expect("a call");
        let eve = users.get(b"eve").expect("she is there");
        assert_eq!(eve.check(&call("GET key"), FeatureLevel::NEWEST), Ok(()));
        assert_eq!(eve.check(&call("SET key x"), FeatureLevel::NEWEST), Err(Denial::Command("set")));
    }

    #[test]
    fn a_user_is_bound_to_a_table_until_a_rule_says_otherwise() {
        let with = |users: &Users, rule: &'static str| users.with(&"eve".into(), &[rule.into()]);
        let table = |users: &Users| users.get(b"eve").expect("she is there").table().clone();
        let bound = with(&Users::default(), "table=features").expect("it is a rule");
        assert_eq!(table(&Users::parse(bound.to_string().as_bytes()).expect("they read back")), "features");
        for rule in ["table=default", "reset"] {
            assert_eq!(table(&with(&bound, rule).expect("it is a rule")), "");
        }
        assert!(["table=", "table=a b", "table=A"].iter().all(|rule| with(&bound, rule).is_err()));
    }

    #[test]
    fn users_that_are_none_are_malformed() {
        for text in ["", "user eve on", "usr default on", "user", "user default nonsense", "user default on (+get"] {
            assert!(Users::parse(text.as_bytes()).is_err(), "{text}");
        }
    }
}
