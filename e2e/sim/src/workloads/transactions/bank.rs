//! What the clients ask, and what they may be told.
//!
//! Each branch has accounts whose balances add up to zero, and one token that moves among keys. An account's value is its balance, plus
//! [`VERSION`] for each write.

use crate::time::MILLI;
use bytes::Bytes;
use fastrand::Rng;
use std::collections::BTreeSet;
use strata_e2e::serializability::{self, Done, Place, VERSION, split_value};
use strata_kv::{
    ErrorReply, Reply,
    command::{self, Call},
    connection::{
        cross_shard::Verdict,
        session::{Port, Session},
    },
    testing::FixedNode,
};

const BRANCHES: usize = 3;

/// The accounts of a branch, and the keys for its token.
const KEYS: usize = 4;

/// How long clients keep to one branch, in microseconds. Meanwhile the rows of the others go cold.
const VISIT: u64 = 300 * MILLI;

/// Its second key is not declared.
const TRANSFER: &str = "return {redis.call('incrby', KEYS[1], ARGV[1]), redis.call('incrby', ARGV[2], ARGV[3])}";

/// Takes the token from wherever it is, puts it into the first key, and tells how many it has found.
const GATHER: &str = "local found = redis.call('del', unpack(KEYS)) redis.call('set', KEYS[1], 'token') return found";

/// A client's call.
pub(super) struct Operation {
    pub(super) call: Call,
    /// The key of a call that goes to one shard, outside any transaction.
    pub(super) plain_key: Option<String>,
    since: u64,
    kind: Kind,
}

enum Kind {
    /// Its first replies are the values of these accounts. Those with `true` are written.
    Accounts(Vec<(usize, bool)>),
    /// It counts the tokens of a branch, and leaves one.
    Gather(usize),
    /// It renames the key of a token, if that is there.
    Rename,
    /// It makes new keys, and this is the last.
    Make(String),
    /// It looks for a key that was made, by a scan, which ignores holds.
    Scan(String),
}

impl Operation {
    pub(super) fn spans_slots(&self) -> bool {
        self.plain_key.is_none()
    }
}

/// What the clients of one life were told.
#[derive(Default)]
pub(super) struct Bank {
    /// Part of every key.
    name: u32,
    history: Vec<Done>,
    /// How many writes of each account may have happened.
    writes: [[i64; KEYS]; BRANCHES],
    /// Since when each branch is known to have its token.
    has_token_since: [Option<u64>; BRANCHES],
    /// Keys that were made, and not yet looked for.
    made: Vec<String>,
    unaudited: BTreeSet<usize>,
}

fn call<const N: usize>(words: [&str; N]) -> Call {
    call_of(words.map(str::to_owned))
}

fn call_of(words: impl IntoIterator<Item = String>) -> Call {
    command::parse(words.into_iter().map(Bytes::from).collect()).expect("the simulation's commands are well-formed")
}

fn multi(calls: impl IntoIterator<Item = Call>) -> Call {
    let node = FixedNode::default();
    let mut session = Session::new(0, Port::Plain, &node);
    call(["multi"]).answer(&mut session, &node);
    calls.into_iter().for_each(|call| drop(session.take(call)));
    session.execute(&node).ok().and_then(|execution| execution.for_shard()).expect("the simulation's transactions are well-formed")
}

/// Whether the replies of a transaction are those of a table whose shards are all standbys: its reads, and a refusal for each write.
fn is_refused_by_standby(replies: &[Reply]) -> bool {
    replies.contains(&Reply::Error(ErrorReply::STANDBY))
        && replies.iter().all(|reply| matches!(reply, Reply::Error(_) | Reply::Bulk(_) | Reply::Null))
}

/// The version and the balance in a reply.
fn account_in(reply: &Reply) -> Option<(i64, i64)> {
    let value = match reply {
        Reply::Null => 0,
        Reply::Integer(value) => *value,
        Reply::Bulk(text) => str::from_utf8(text).ok()?.parse().ok()?,
        _ => return None,
    };
    Some(split_value(value))
}

impl Bank {
    pub(super) fn new(rng: &mut Rng) -> Bank {
        Bank { name: rng.u32(..), ..Bank::default() }
    }

    fn key(&self, kind: &str, number: usize) -> String {
        format!("{kind}:{:x}:{number}", self.name)
    }

    /// Adds an amount to an account, or reads it.
    fn touch(&self, account: usize, amount: Option<i64>) -> Call {
        let key = self.key("account", account);
        amount.map_or_else(|| call(["get", &key]), |amount| call(["incrby", &key, &(VERSION + amount).to_string()]))
    }

    fn begin(&mut self, since: u64, call: Call, kind: Kind) -> Operation {
        self.count_writes(&kind, 1);
        Operation { call, plain_key: None, since, kind }
    }

    fn count_writes(&mut self, kind: &Kind, more: i64) {
        let Kind::Accounts(accounts) = kind else { return };
        accounts.iter().filter(|(_, is_written)| *is_written).for_each(|(account, _)| self.writes.as_flattened_mut()[*account] += more);
    }

    fn on_accounts(&mut self, now: u64, amounts: &[(usize, Option<i64>)], more: Option<Call>) -> Operation {
        let whole = multi(amounts.iter().map(|(account, amount)| self.touch(*account, *amount)).chain(more));
        self.begin(now, whole, Kind::Accounts(amounts.iter().map(|(account, amount)| (*account, amount.is_some())).collect()))
    }

    fn on_one_account(&mut self, now: u64, account: usize, amount: Option<i64>) -> Operation {
        let operation = self.begin(now, self.touch(account, amount), Kind::Accounts(vec![(account, amount.is_some())]));
        Operation { plain_key: Some(self.key("account", account)), ..operation }
    }

    fn audit(&mut self, now: u64, branch: usize, must_write: bool) -> Operation {
        self.on_accounts(now, &Vec::from_iter((0..KEYS).map(|nth| (branch * KEYS + nth, (must_write && nth == 0).then_some(0)))), None)
    }

    fn branch_at(now: u64) -> usize {
        (now / VISIT) as usize % BRANCHES
    }

    pub(super) fn choose(&mut self, rng: &mut Rng, now: u64, must_write: bool) -> Operation {
        let branch = if rng.u8(..20) > 0 { Bank::branch_at(now) } else { rng.usize(..BRANCHES) };
        let mut numbers: [usize; KEYS] = std::array::from_fn(|nth| branch * KEYS + nth);
        rng.shuffle(&mut numbers);
        let ([one, two, three, _], amount, tokens) = (numbers, rng.i64(1..5), numbers.map(|number| self.key("token", number)));
        let transfer = [(one, Some(-amount)), (two, Some(amount))];
        match rng.u8(..20) {
            0..3 => self.on_accounts(now, &transfer, None),
            3..5 => self.on_accounts(now, &[(one, Some(-2 * amount)), (two, Some(amount)), (three, Some(amount))], None),
            5 => self.on_accounts(now, &transfer, Some(call(["set", &self.key("brief", one), "x", "px", &rng.u32(1..200).to_string()]))),
            6..8 => self.on_accounts(now, &[(one, None), (two, Some(0))], None),
            8..11 => self.audit(now, branch, must_write),
            11 => self.on_one_account(now, one, Some(0)),
            12..14 => {
                let ([from, to], [less, more]) = ([one, two].map(|of| self.key("account", of)), [-amount, amount].map(|by| VERSION + by));
                let script = call(["eval", TRANSFER, "1", &from, &less.to_string(), &to, &more.to_string()]);
                self.begin(now, script, Kind::Accounts(vec![(one, true), (two, true)]))
            }
            14..17 => {
                let script = ["eval".to_owned(), GATHER.to_owned(), KEYS.to_string()];
                self.begin(now, call_of(script.into_iter().chain(tokens)), Kind::Gather(branch))
            }
            17..19 => self.begin(now, call(["rename", &tokens[0], &tokens[1]]), Kind::Rename),
            _ => {
                let [first, last] = [(); 2].map(|()| self.key("made", rng.usize(..u32::MAX as usize)));
                self.begin(now, multi([call(["set", &first, "x"]), call(["set", &last, "x"])]), Kind::Make(last))
            }
        }
    }

    pub(super) fn choose_read(&mut self, rng: &mut Rng, now: u64) -> Operation {
        match self.made.pop() {
            Some(key) => Operation { call: call(["keys", &key]), plain_key: Some(key.clone()), since: now, kind: Kind::Scan(key) },
            None => self.on_one_account(now, Bank::branch_at(now) * KEYS + rng.usize(..KEYS), None),
        }
    }

    pub(super) fn order_audits(&mut self) {
        self.unaudited = (0..BRANCHES).collect();
    }

    pub(super) fn next_audit(&mut self, now: u64, must_write: bool) -> Option<Operation> {
        self.unaudited.first().copied().map(|branch| self.audit(now, branch, must_write))
    }

    pub(super) fn is_audited(&self) -> bool {
        self.unaudited.is_empty()
    }

    /// Records a verdict, and says what is wrong with it. [`Verdict::Retry`] stands for a call that no leader has taken in time.
    pub(super) fn judge(&mut self, Operation { since, kind, .. }: Operation, verdict: Verdict, now: u64) -> Result<(), String> {
        if let (Kind::Accounts(accounts), Verdict::Committed(_) | Verdict::Aborted(_)) = (&kind, &verdict)
            && accounts.len() == KEYS
        {
            self.unaudited.remove(&(accounts[0].0 / KEYS));
        }
        match (kind, verdict) {
            (kind, Verdict::Aborted(_) | Verdict::Retry(_) | Verdict::Committed(Reply::Error(_))) => self.count_writes(&kind, -1),
            (kind, Verdict::Committed(Reply::Array(replies))) if is_refused_by_standby(&replies) => self.count_writes(&kind, -1),
            (_, Verdict::Unknown) | (Kind::Rename, _) => {}
            (Kind::Accounts(accounts), Verdict::Committed(reply)) => return self.judge_accounts(&accounts, reply, since, now),
            (Kind::Gather(branch), Verdict::Committed(found)) => {
                let may_lack = self.has_token_since[branch].is_none_or(|placed| placed >= since);
                if found != Reply::Integer(1) && !(may_lack && found == Reply::Integer(0)) {
                    return Err(format!("a script has found {found:?} tokens in branch {branch}"));
                }
                self.has_token_since[branch].get_or_insert(now);
            }
            (Kind::Make(key), Verdict::Committed(reply)) => self.made.extend((reply == Reply::Array(vec![Reply::OK; 2])).then_some(key)),
            (Kind::Scan(key), Verdict::Committed(found)) if found == Reply::Array(Vec::new()) => {
                return Err(format!("a transaction was acknowledged, and a scan misses its key {key}"));
            }
            (Kind::Scan(_), Verdict::Committed(_)) => {}
        }
        Ok(())
    }

    fn judge_accounts(&mut self, accounts: &[(usize, bool)], reply: Reply, since: u64, until: u64) -> Result<(), String> {
        let replies = if let Reply::Array(replies) = reply { replies } else { vec![reply] };
        let values: Option<Vec<(i64, i64)>> = replies.iter().take(accounts.len()).map(account_in).collect();
        let values = values.filter(|values| values.len() == accounts.len()).ok_or_else(|| format!("{accounts:?} gave {replies:?}"))?;
        if accounts.len() == KEYS && values.iter().map(|(_, balance)| balance).sum::<i64>() != 0 {
            return Err(format!("the balances of the accounts {accounts:?} do not add up: {values:?}"));
        }
        let mut places = Vec::new();
        for (&(account, is_written), (version, _)) in accounts.iter().zip(values) {
            let writes = self.writes.as_flattened()[account];
            if version > writes {
                return Err(format!("account {account} was written {version} times, and at most {writes} writes may have happened"));
            }
            places.push((account, Place { version, is_read: !is_written }));
        }
        self.history.push(Done { since, until, places });
        Ok(())
    }

    pub(super) fn check_history(&self) -> Result<(), String> {
        serializability::check(&self.history)
    }

    pub(super) fn audit_restored(&self, answer: &dyn Fn(&Call) -> Reply) -> Result<(), String> {
        for numbers in (0..BRANCHES).map(|branch| branch * KEYS..(branch + 1) * KEYS) {
            let values: Vec<Reply> = numbers.clone().map(|account| answer(&self.touch(account, None))).collect();
            if values.iter().map(|value| account_in(value).map(|(_, balance)| balance)).sum::<Option<i64>>() != Some(0) {
                return Err(format!("the balances of the accounts {numbers:?} do not add up: {values:?}"));
            }
            let tokens = numbers.clone().filter(|number| answer(&call(["exists", &self.key("token", *number)])) != Reply::Integer(0));
            if tokens.count() > 1 {
                return Err(format!("the keys {numbers:?} have several tokens"));
            }
        }
        Ok(())
    }
}
