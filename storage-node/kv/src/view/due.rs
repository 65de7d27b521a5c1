//! The due family: keys that expire, and payloads that wait to be reclaimed.

use super::{
    Budget, View,
    notifications::{Class, Notice, Written},
};
use crate::{
    Effect, Failure, Family, Read, ReadError,
    format::record::{self, Due, Prefix},
    limits,
};
use bytes::Bytes;
use std::ops::ControlFlow;

impl View<'_> {
    /// Visits what is due from a key of the index on and before a time, in the order of time, until the visitor breaks: the time, what, and the number of records that a payload has.
    pub(crate) fn scan_due(
        &self,
        from: &[u8],
        until_ms: u64,
        visit: &mut dyn FnMut(u64, Due<'_>, u64) -> ControlFlow<()>,
    ) -> Result<(), Failure> {
        let (mut failed, until) = (None, until_ms.to_be_bytes());
        self.layered().scan(Family::Due, from, &until, &mut |encoded, value| match record::split_due_key(encoded) {
            Some((due_ms, due)) => visit(due_ms, due, value.first_chunk().map_or(0, |records| u64::from_be_bytes(*records))),
            None => {
                failed = Some(ReadError::Corrupt { key: encoded.to_vec(), reason: "this build does not know what is due" });
                ControlFlow::Break(())
            }
        })?;
        failed.map_or(Ok(()), |error| Err(error.into()))
    }

    /// Removes the key that expires at a time, and its entry among what is due; whether there was such a key. An entry whose record expires at another time, or
    /// is gone, is stale: only the entry goes.
    pub(crate) fn expire(&mut self, expire_ms: u64, meta_key: &Bytes) -> Result<bool, Failure> {
        self.select(record::database(meta_key).unwrap_or_default());
        match self.load_local(meta_key)? {
            Some(record) if record.expire_ms == Some(expire_ms) => {
                self.release(meta_key, &record.body)?;
                self.remove_record(meta_key.clone(), &record)?;
                self.name_notes(|_, _| "expired".into());
                let expired = |Written { database, key, .. }| Notice { database, key, event: "expired", class: Class::Expired };
                let notices = std::mem::take(&mut self.written).into_iter().map(expired);
                self.told.extend(notices.flat_map(|notice| notice.publications(self.facts.notifications)));
                Ok(true)
            }
            _ => {
                self.write(Effect::Delete { family: Family::Due, key: record::due_key(expire_ms, Due::Key(meta_key)) })?;
                Ok(false)
            }
        }
    }

    /// Removes the entry of a key or of its fields if the key is gone, or due at another time. Returns whether it was.
    pub(crate) fn drop_if_stale(&mut self, due_ms: u64, due: Due<'_>) -> Result<bool, Failure> {
        let (Due::Key(meta_key) | Due::Fields(meta_key)) = due else { return Ok(false) };
        self.select(record::database(meta_key).unwrap_or_default());
        let record = self.load_local(&Bytes::copy_from_slice(meta_key))?;
        if record.and_then(|record| if let Due::Key(_) = due { record.expire_ms } else { record.body.fields_due_ms() }) == Some(due_ms) {
            return Ok(false);
        }
        self.drop_due(due_ms, due).map(|()| true)
    }

    /// Removes records of a payload that nothing names any more, as many as the budget has, and with the last of them the entry among what is due; whether it
    /// came so far. A payload of very many goes at once.
    pub(crate) fn reclaim(&mut self, due_ms: u64, prefix: Prefix, records: u64, left: &mut Budget) -> Result<bool, Failure> {
        let (from, to) = (prefix.key(&[]), prefix.end());
        let (mut keys, mut is_whole) = (Vec::new(), true);
        self.remove_summaries(Family::Data, (&from, &to), limits::SUMMARIES_REMOVED_BY_KEY_MAX)?;
        if records > limits::RECLAIMED_BY_KEY_MAX {
            left.take(limits::RANGE_COST, 0);
            self.write(Effect::DeleteRange { family: Family::Data, from, to })?;
        } else {
            let scanned = self.layered().scan(Family::Data, &from, &to, &mut |key, _| {
                is_whole = !left.is_spent();
                if !is_whole {
                    return ControlFlow::Break(());
                }
                left.take(1, key.len());
                keys.push(Bytes::copy_from_slice(key));
                ControlFlow::Continue(())
            });
            match scanned {
                // The records may be too large for one prefetch: the next step goes on.
                Err(ReadError::Cold) if !keys.is_empty() => is_whole = false,
                scanned => scanned?,
            }
        }
        keys.into_iter().try_for_each(|key| self.write(Effect::Delete { family: Family::Data, key }))?;
        if is_whole {
            self.write(Effect::Delete { family: Family::Due, key: record::due_key(due_ms, Due::Payload(prefix)) })?;
        }
        Ok(is_whole)
    }
}
