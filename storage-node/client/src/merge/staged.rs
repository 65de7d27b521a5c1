//! A value that is too large for one command. It is filled under a temporary key of the same slot, which then takes the place of its key.
//!
//! Each attempt has a name of its own, so a late write of an earlier attempt does no harm. The temporary key expires if the program is killed.

use super::refusal;
use crate::{
    Result,
    clock::{Timer, pause},
    key::{Content, Key},
    limits::{RETRY, TEMPORARY_MILLIS},
    plain::Piece,
    restore,
    server::Server,
    target::window,
    wire::{Reply, Request},
};
use std::ops::ControlFlow;
use strata_kv::{format::rdb::Value, protocol::slot::slot_of};
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// How an attempt ends.
pub enum Outcome {
    Written,
    /// The key exists, and only new ones are written.
    Spared,
    /// The value has expired on its way.
    Expired,
    /// The source no longer has the key.
    Vanished,
    /// The source cannot read the value, or the target refuses it.
    Refused(String),
    /// Another attempt may succeed.
    Failed(Reply),
}

pub struct Staged<'a> {
    server: &'a mut Server,
    key: &'a Key,
    temporary: Key,
    /// The command that tells the length of the value, and what it must answer.
    length: (&'static str, i64),
    /// The number of fields that may have expired by then.
    expiring: i64,
    expire_ms: Option<u64>,
    bytes: u64,
    outcome: Option<Outcome>,
}

impl<'a> Staged<'a> {
    pub fn new(server: &'a mut Server, key: &'a Key, attempt: u32) -> Result<Staged<'a>> {
        let temporary = Key { database: key.database, name: temporary_name(&key.name, server.now_ms()?, attempt).into() };
        Ok(Staged { server, key, temporary, length: ("EXISTS", 0), expiring: 0, expire_ms: None, bytes: 0, outcome: None })
    }

    /// Writes the next piece.
    pub fn add(&mut self, piece: Piece) -> Result<ControlFlow<()>> {
        self.outcome = match &piece.content {
            Content::Absent => Some(Outcome::Vanished),
            Content::Unsupported(reason) => Some(Outcome::Refused(reason.clone())),
            Content::Present(value, expire_ms) => {
                self.expire_ms = *expire_ms;
                self.fill(value, (piece.is_first, piece.is_last))?
            }
        };
        Ok(if self.outcome.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
    }

    fn fill(&mut self, value: &Value, (is_first, is_last): (bool, bool)) -> Result<Option<Outcome>> {
        self.length = match value {
            Value::String(string) => ("STRLEN", string.len() as i64),
            Value::List(_) => ("LLEN", self.length.1),
            Value::Set(_) => ("SCARD", self.length.1),
            Value::SortedSet(_) => ("ZCARD", self.length.1),
            Value::Hash(_) => ("HLEN", self.length.1),
            Value::Stream(_) => ("XLEN", self.length.1),
        };
        let requests = restore::fill(&self.temporary, value, None, (is_first, is_last));
        // The first piece begins with a DEL, which a new name does not need.
        let mut rest = &requests[usize::from(is_first)..];
        while !rest.is_empty() {
            let mut sent = rest.split_off(..window(rest).len()).expect("a window is a part of it").to_vec();
            sent.insert(1, self.expiry());
            let replies = self.server.send(&sent)?;
            if let Some(failed) = failure(&replies) {
                return Ok(Some(failed));
            }
            sent.iter().zip(&replies).for_each(|(request, reply)| self.count(request, reply));
        }
        Ok(None)
    }

    fn expiry(&self) -> Request {
        self.temporary.request("PEXPIRE").text(TEMPORARY_MILLIS)
    }

    /// A scan may repeat members, so sets count by the replies.
    fn count(&mut self, request: &Request, reply: &Reply) {
        let number = reply.number().unwrap_or(0).cast_signed();
        self.bytes += request.size();
        match &request.arguments[0][..] {
            b"RPUSH" => self.length.1 += request.arguments.len() as i64 - 2,
            b"SADD" | b"ZADD" | b"HSET" => self.length.1 += number,
            b"XADD" => self.length.1 += 1,
            b"XDEL" | b"XTRIM" => self.length.1 -= number,
            b"HPEXPIREAT" => self.expiring += 1,
            _ => {}
        }
    }

    /// After the last piece: checks the length, and gives the value its name and expire time in one transaction.
    pub fn publish(&mut self, only_new: bool) -> Result<Outcome> {
        if let Some(outcome) = self.outcome.take() {
            return Ok(outcome);
        }
        let (command, expected) = self.length;
        let found = self.server.ask(self.temporary.request(command))?.number().unwrap_or(0).cast_signed();
        if !(expected - self.expiring..=expected).contains(&found) {
            return Ok(Outcome::Failed(Reply::Error(format!("its temporary key has the length {found} instead of {expected}"))));
        }
        let timer = Timer::start();
        loop {
            let now_ms = self.server.now_ms()?;
            if self.expire_ms.is_some_and(|expire_ms| expire_ms <= now_ms) || (found == 0 && self.expiring > 0) {
                return Ok(Outcome::Expired);
            }
            let replies = self.server.send(&self.transaction(only_new))?;
            let results = replies.last().map_or(&[][..], Reply::items);
            match (failure(&replies), results.get(1)) {
                (Some(failed), _) => return Ok(failed),
                (_, Some(Reply::Integer(0))) => return Ok(Outcome::Spared),
                (_, Some(Reply::Integer(_) | Reply::Bytes(_))) => return Ok(Outcome::Written),
                (_, Some(locked)) if locked.code() == Some("LOCKED") && timer.elapsed() < self.server.endpoint.patience => pause(RETRY),
                (_, Some(failed)) if failed.is_temporary() || failed.error() == Some("ERR no such key") => {
                    return Ok(Outcome::Failed(failed.clone()));
                }
                (_, refused) => return self.server.understood("EXEC", refused).map(|refused| Outcome::Refused(refusal(refused))),
            }
        }
    }

    /// The last command makes the temporary key expire again if it was not renamed. So only the rename touches the key.
    fn transaction(&self, only_new: bool) -> [Request; 5] {
        let [multi, exec] = ["MULTI", "EXEC"].map(|name| Request::new(name).on(self.key.database));
        let expiry = match self.expire_ms {
            Some(expire_ms) => self.temporary.request("PEXPIREAT").text(expire_ms),
            None => self.temporary.request("PERSIST"),
        };
        let rename = self.temporary.request(if only_new { "RENAMENX" } else { "RENAME" }).bytes(&self.key.name);
        [multi, expiry, rename, self.expiry(), exec]
    }

    /// Removes the temporary key, if it is still there. Returns the number of bytes that were written.
    pub fn remove(self) -> u64 {
        // What cannot be removed now expires.
        let _ = self.server.try_ask(self.temporary.request("UNLINK"));
        self.bytes
    }
}

/// A temporary error counts first: the others may follow from it.
fn failure(replies: &[Reply]) -> Option<Outcome> {
    let failed = replies.iter().filter(|reply| reply.error().is_some()).min_by_key(|error| !error.is_temporary())?;
    Some(if failed.is_temporary() { Outcome::Failed(failed.clone()) } else { Outcome::Refused(refusal(failed)) })
}

/// Not every name can stand in braces, so the hash tag is the first number that has the same slot.
fn temporary_name(name: &[u8], now_ms: u64, attempt: u32) -> String {
    let slot = slot_of(name);
    let tag = (0_u32..).find(|tag| slot_of(tag.to_string().as_bytes()) == slot).expect("every slot has a number");
    format!("strata-merge:{{{tag}}}:{:016x}:{attempt}", xxh3_64_with_seed(name, now_ms))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_temporary_key_has_the_slot_of_any_key() {
        for name in ["", "user:7", "{user:7}:cart", "a}b", "{}x", "}{"].map(str::as_bytes) {
            assert_eq!(slot_of(temporary_name(name, 1, 0).as_bytes()), slot_of(name));
        }
        assert_ne!(temporary_name(b"a", 1, 0), temporary_name(b"a", 1, 1));
    }
}
