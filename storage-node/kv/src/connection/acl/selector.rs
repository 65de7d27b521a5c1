//! One set of rules about commands, keys and channels; a call must be allowed by all three.

use super::{Denial, Names, SYNTAX, access, categories, newer};
use crate::{
    command::{
        self, Call, Spec,
        table::{
            redis_commands,
            rows::{number_of, rows},
        },
    },
    format::record::DATABASES,
    protocol::glob,
};
use std::collections::{BTreeMap, BTreeSet};
use strata_base::FeatureLevel;

const UNKNOWN: &str = "Unknown command or category name in ACL";
const OF_A_SUBCOMMAND: &str = "Allowing first-arg of a subcommand is not supported";
const AFTER_ALL_KEYS: &str = "Adding a pattern after the * pattern (or the 'allkeys' flag) is not valid and does not have any effect. Try \
                              'resetkeys' to start with an empty list of patterns";
const AFTER_ALL_CHANNELS: &str = "Adding a pattern after the * pattern (or the 'allchannels' flag) is not valid and does not have any effect. \
                                  Try 'resetchannels' to start with an empty list of channels";
const SOME_DATABASES: &str = "A user cannot be restricted to some databases. Write 'alldbs', and restrict it by key patterns or to a table";

/// Keys that may be read, written, or both.
#[derive(Clone, Debug, PartialEq, Eq)]
struct KeyPattern {
    pattern: Vec<u8>,
    allows: access::Access,
}

/// Patterns, or everything.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Scope<T> {
    All,
    Some(Vec<T>),
}

/// The feature levels at which the categories change.
const LEVELS: [FeatureLevel; 2] = [FeatureLevel::FIRST, FeatureLevel::REDIS_CATEGORIES];

/// The commands that rules allow.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Commands {
    /// By the number of their row.
    allowed: Vec<bool>,
    /// What the first argument may be, of commands that are not allowed with any.
    first_arguments: BTreeMap<&'static str, BTreeSet<String>>,
}

impl Commands {
    /// Every command, or none.
    fn all(allows: bool) -> Commands {
        Commands { allowed: vec![allows; rows().len()], first_arguments: BTreeMap::new() }
    }

    /// Allows or forbids a command with all of its subcommands.
    fn set(&mut self, spec: &'static Spec, allows: bool) {
        for spec in std::iter::once(spec).chain(spec.subcommands.iter().copied()) {
            if let Some(number) = number_of(spec) {
                self.allowed[number] = allows;
            }
            self.first_arguments.remove(spec.name);
        }
    }

    fn allow(&self, call: &Call) -> bool {
        number_of(call.spec).is_none_or(|number| self.allowed[number])
            || call.spec.flags.contains(&"no_auth")
            || self.allows_first_argument(call)
    }

    fn allows_first_argument(&self, call: &Call) -> bool {
        let (Some(allowed), Some(first)) = (self.first_arguments.get(call.spec.name), call.arguments.get(1)) else { return false };
        allowed.iter().any(|allowed| first.eq_ignore_ascii_case(allowed.as_bytes()))
    }
}

/// A set of rules.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Selector {
    /// What holds for commands that no rule is about, future ones too.
    allows_others: bool,
    /// The rules about commands since then, in their order.
    rules: Vec<String>,
    /// What these rules allow at each of [`LEVELS`]. Both are kept, so that a higher level takes effect without reading the rules again.
    commands: [Commands; 2],
    keys: Scope<KeyPattern>,
    channels: Scope<Vec<u8>>,
}

impl Default for Selector {
    fn default() -> Selector {
        Selector {
            allows_others: false,
            rules: Vec::new(),
            commands: LEVELS.map(|_| Commands::all(false)),
            keys: Scope::Some(Vec::new()),
            channels: Scope::Some(Vec::new()),
        }
    }
}

impl Selector {
    /// What allows everything.
    pub fn all() -> Selector {
        let mut selector = Selector { keys: Scope::All, channels: Scope::All, ..Selector::default() };
        selector.allow_others(true);
        selector
    }

    /// The set of these rules, which spaces separate.
    pub fn parse(rules: &[u8], names: Names) -> Result<Selector, &'static str> {
        let mut selector = Selector::default();
        let mut words = rules.split(u8::is_ascii_whitespace).filter(|word| !word.is_empty());
        words.try_for_each(|rule| selector.apply(rule, names))?;
        Ok(selector)
    }

    fn allow_others(&mut self, allows: bool) {
        self.allows_others = allows;
        self.rules.clear();
        self.commands.fill(Commands::all(allows));
    }

    /// Takes one more rule.
    pub fn apply(&mut self, rule: &[u8], names: Names) -> Result<(), &'static str> {
        let lower = rule.to_ascii_lowercase();
        match (lower.as_slice(), rule) {
            (b"allkeys" | b"~*" | b"%rw~*" | b"%wr~*", _) => self.keys = Scope::All,
            (b"resetkeys", _) => self.keys = Scope::Some(Vec::new()),
            (b"allchannels" | b"&*", _) => self.channels = Scope::All,
            (b"resetchannels", _) => self.channels = Scope::Some(Vec::new()),
            (b"allcommands" | b"+@all", _) => self.allow_others(true),
            (b"nocommands" | b"-@all", _) => self.allow_others(false),
            // Valkey 9.1 writes one of these three for every user.
            (b"alldbs", _) => {}
            (b"resetdbs", _) => return Err(SOME_DATABASES),
            ([b'd', b'b', b'=', list @ ..], _) => check_databases(list)?,
            (_, [b'~', pattern @ ..]) => self.allow_keys(access::Access { reads: true, writes: true }, pattern)?,
            (_, [b'%', ..]) if self.keys == Scope::All => return Err(AFTER_ALL_KEYS),
            (_, [b'%', rest @ ..]) => {
                let (allows, pattern) = parse_access(rest).ok_or(SYNTAX)?;
                self.allow_keys(allows, pattern)?;
            }
            (_, [b'&', channel @ ..]) => {
                let Scope::Some(channels) = &mut self.channels else { return Err(AFTER_ALL_CHANNELS) };
                check_pattern(channel)?;
                if !channels.iter().any(|known| known == channel) {
                    channels.push(channel.to_vec());
                }
            }
            ([sign @ (b'+' | b'-'), name @ ..], _) => {
                let name = std::str::from_utf8(name).map_err(|_| UNKNOWN)?;
                self.allow(*sign == b'+', name, names)?;
            }
            _ => return Err(SYNTAX),
        }
        Ok(())
    }

    fn allow_keys(&mut self, allows: access::Access, pattern: &[u8]) -> Result<(), &'static str> {
        let Scope::Some(keys) = &mut self.keys else { return Err(AFTER_ALL_KEYS) };
        check_pattern(pattern)?;
        match keys.iter_mut().find(|known| known.pattern == pattern) {
            Some(known) => {
                known.allows.reads |= allows.reads;
                known.allows.writes |= allows.writes;
            }
            None => keys.push(KeyPattern { pattern: pattern.to_vec(), allows }),
        }
        Ok(())
    }

    /// Allows or forbids a command, a subcommand, a category, or a command with one first argument.
    fn allow(&mut self, allows: bool, name: &str, names: Names) -> Result<(), &'static str> {
        if let Some(category) = name.strip_prefix('@') {
            for (commands, level) in self.commands.iter_mut().zip(LEVELS) {
                match categories::members(category.as_bytes(), level) {
                    Some(members) => members.into_iter().for_each(|spec| commands.set(spec, allows)),
                    None if names == Names::Known && !newer::is_category(category) => return Err(UNKNOWN),
                    None => {}
                }
            }
        } else if let Some(spec) = command::find(name.as_bytes()) {
            self.commands.iter_mut().for_each(|commands| commands.set(spec, allows));
        } else if !(allows && self.allow_first_argument(name)?) && names == Names::Known && !is_of_another_server(name) {
            return Err(UNKNOWN);
        }
        // An earlier rule about the same, or about a part of it, says nothing any more.
        self.rules.retain(|rule| rule[1..].strip_prefix(name).is_none_or(|rest| !rest.is_empty() && !rest.starts_with('|')));
        self.rules.push(format!("{}{name}", if allows { '+' } else { '-' }));
        Ok(())
    }

    /// Allows a command with one first argument, as `select|0` names it; whether the name is of this form.
    fn allow_first_argument(&mut self, name: &str) -> Result<bool, &'static str> {
        let Some((command, argument)) = name.rsplit_once('|') else { return Ok(false) };
        match command::find(command.as_bytes()) {
            Some(_) if command.contains('|') => Err(OF_A_SUBCOMMAND),
            Some(spec) if spec.subcommands.is_empty() => {
                if argument.is_empty() {
                    return Err(SYNTAX);
                }
                for commands in &mut self.commands {
                    commands.first_arguments.entry(spec.name).or_default().insert(argument.to_owned());
                }
                Ok(true)
            }
            _ => Ok(false),
        }
    }

    /// Whether the rules allow a call.
    pub fn check(&self, call: &Call, level: FeatureLevel) -> Result<(), Denial> {
        if !self.commands_at(level).allow(call) {
            return Err(Denial::Command(call.spec.name));
        }
        if let Scope::Some(patterns) = &self.keys {
            let (first, others) = access::of(call);
            if call.spec.name == "mirror|apply" && !patterns.iter().any(|known| known.allows.writes && known.pattern == b"*") {
                return Err(Denial::Key(0, "*".into()));
            }
            for (place, position) in call.key_positions().enumerate() {
                let (key, wanted) = (&call.arguments[position], if place == 0 { first } else { others });
                let allows = |known: &KeyPattern| {
                    known.allows.reads >= wanted.reads && known.allows.writes >= wanted.writes && glob::matches(&known.pattern, key)
                };
                if !patterns.iter().any(allows) {
                    return Err(Denial::Key(position, key.clone()));
                }
            }
        }
        if let Scope::Some(patterns) = &self.channels {
            let (positions, are_patterns) = access::channels(call);
            for position in positions {
                let channel = &call.arguments[position];
                let allows = |known: &Vec<u8>| if are_patterns { known == channel } else { glob::matches(known, channel) };
                if !patterns.iter().any(allows) {
                    return Err(Denial::Channel(position, channel.clone()));
                }
            }
        }
        Ok(())
    }

    /// Whether the rules allow other commands below [`FeatureLevel::REDIS_CATEGORIES`] than from it on.
    pub fn depends_on_level(&self) -> bool {
        self.commands[0].allowed != self.commands[1].allowed
    }

    fn commands_at(&self, level: FeatureLevel) -> &Commands {
        &self.commands[usize::from(level >= FeatureLevel::REDIS_CATEGORIES)]
    }

    /// Whether a command is allowed with any first argument.
    pub fn allows_command(&self, spec: &'static Spec, level: FeatureLevel) -> bool {
        number_of(spec).is_some_and(|number| self.commands_at(level).allowed[number])
    }

    /// Whether one of the rules about commands is this one, in lowercase.
    pub fn has_rule(&self, rule: &str) -> bool {
        self.rules.iter().any(|known| known == rule)
    }

    /// Whether every key may be read.
    pub fn reads_all_keys(&self) -> bool {
        let Scope::Some(patterns) = &self.keys else { return true };
        patterns.iter().any(|known| known.allows.reads && known.pattern == b"*")
    }

    /// Whether everything is allowed, at every feature level.
    pub fn is_all(&self) -> bool {
        let has_everything = matches!((&self.keys, &self.channels), (Scope::All, Scope::All));
        // Every script and transaction asks this. Without an early exit, the loop takes many rows at once.
        has_everything && self.commands.iter().all(|commands| commands.allowed.iter().fold(true, |all, allowed| all & allowed))
    }

    /// The rules about commands.
    pub fn command_rules(&self) -> String {
        let others = if self.allows_others { "+@all" } else { "-@all" };
        std::iter::once(others).chain(self.rules.iter().map(String::as_str)).collect::<Vec<_>>().join(" ")
    }

    /// The rules about keys.
    pub fn key_rules(&self) -> Vec<u8> {
        let Scope::Some(patterns) = &self.keys else { return b"~*".to_vec() };
        let show = |key: &KeyPattern| {
            let sign: &[u8] = match key.allows {
                access::Access { reads: true, writes: true } => b"~",
                access::Access { reads: true, .. } => b"%R~",
                access::Access { .. } => b"%W~",
            };
            [sign, &key.pattern].concat()
        };
        patterns.iter().map(show).collect::<Vec<_>>().join(&b' ')
    }

    /// The rules about channels.
    pub fn channel_rules(&self) -> Vec<u8> {
        let Scope::Some(patterns) = &self.channels else { return b"&*".to_vec() };
        patterns.iter().map(|channel| [b"&", &channel[..]].concat()).collect::<Vec<_>>().join(&b' ')
    }

    /// All rules, by which a new set becomes this one.
    pub fn describe(&self) -> Vec<u8> {
        let reset = if self.channels == Scope::All { Vec::new() } else { b"resetchannels".to_vec() };
        let parts = [self.key_rules(), reset, self.channel_rules(), self.command_rules().into_bytes()];
        parts.into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join(&b' ')
    }
}

/// What `%R~`, `%W~` or `%RW~` allows, and the pattern behind it.
fn parse_access(text: &[u8]) -> Option<(access::Access, &[u8])> {
    let letters = text.iter().position(|byte| *byte == b'~')?;
    let allows = match text[..letters].to_ascii_lowercase().as_slice() {
        b"r" => (true, false),
        b"w" => (false, true),
        b"rw" | b"wr" => (true, true),
        _ => return None,
    };
    Some((access::Access { reads: allows.0, writes: allows.1 }, &text[letters + 1..]))
}

fn is_of_another_server(command: &str) -> bool {
    redis_commands::is_missing(command) || newer::is_command(command)
}

/// Accepts the list of Valkey's rule `db=` only if it restricts nothing.
fn check_databases(list: &[u8]) -> Result<(), &'static str> {
    let is_listed = |database: u8| list.split(|byte| *byte == b',').any(|listed| listed == database.to_string().as_bytes());
    if (0..DATABASES).all(is_listed) { Ok(()) } else { Err(SOME_DATABASES) }
}

/// Rules are cut at spaces, so no pattern has one.
fn check_pattern(pattern: &[u8]) -> Result<(), &'static str> {
    let has_space = pattern.iter().any(|byte| byte.is_ascii_whitespace() || matches!(byte, 0 | 0x0b));
    if has_space { Err(SYNTAX) } else { Ok(()) }
}
