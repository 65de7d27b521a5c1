//! Fields of hashes that expire: a second time in the order of their times, and due when the first of them is.

use super::{Members, View};
use crate::{
    Effect, Failure, Family,
    format::record::{self, Due, EXPIRING_BEGIN, EXPIRING_END, Expiring, Record},
    view::Budget,
};
use bytes::Bytes;
use std::ops::ControlFlow;

impl Members {
    /// Whether fields of the hash expire.
    pub fn has_expiring_fields(&self) -> bool {
        self.state.expiring.is_some()
    }
}

impl View<'_> {
    /// Gives a field another place in the order of times, or none. [`View::put_members`] must follow.
    pub(super) fn change_field_time(&mut self, hash: &mut Members, field: &[u8], times: (Option<u64>, Option<u64>)) -> Result<(), Failure> {
        let (old_ms, new_ms) = times;
        if old_ms == new_ms {
            return Ok(());
        }
        let Expiring { mut due_ms, mut fields } = hash.state.expiring.unwrap_or(Expiring { due_ms: u64::MAX, fields: 0 });
        if let Some(expire_ms) = old_ms {
            self.remove_element(hash, &record::expiring_key(expire_ms, field))?;
            fields -= 1;
        }
        if let Some(expire_ms) = new_ms {
            self.put_element(hash, &record::expiring_key(expire_ms, field), Bytes::new())?;
            (due_ms, fields) = (due_ms.min(expire_ms), fields + 1);
        }
        // It stays due when a field was that has no time any more: that is found out then, and costs nothing now.
        hash.state.expiring = (fields > 0).then_some(Expiring { due_ms, fields });
        Ok(())
    }

    /// Writes when fields of a hash are due, whose record changes from one to another.
    pub(super) fn settle_fields_due(&mut self, meta_key: &[u8], old: Option<&Record>, new: Option<&Record>) -> Result<(), Failure> {
        let due_ms = |record: Option<&Record>| record.and_then(|record| record.body.fields_due_ms());
        let (old_ms, new_ms) = (due_ms(old), due_ms(new));
        if old_ms == new_ms {
            return Ok(());
        }
        let key = |due_ms| record::due_key(due_ms, Due::Fields(meta_key));
        old_ms.map_or(Ok(()), |due_ms| self.write(Effect::Delete { family: Family::Due, key: key(due_ms) }))?;
        new_ms.map_or(Ok(()), |due_ms| self.write(Effect::Put { family: Family::Due, key: key(due_ms), value: Bytes::new() }))
    }

    /// Removes fields of a hash whose time has passed, as many as the budget has, and makes the others due in their time; a hash without fields is gone. Or takes a step
    /// of a sweep. Returns when the overdue rest is due. `None` where the hash is due at another time, or is gone: only the entry goes.
    pub(crate) fn expire_fields(&mut self, due_ms: u64, meta_key: &Bytes, left: &mut Budget) -> Result<Option<Option<u64>>, Failure> {
        self.select(record::database(meta_key).unwrap_or_default());
        let key = record::user_key(meta_key).map(Bytes::copy_from_slice).unwrap_or_default();
        let record = self.load_local(meta_key)?.filter(|record| record.body.fields_due_ms() == Some(due_ms));
        let Some((members, record)) = record.and_then(|record| self.members(&key, &record).zip(Some(record))) else {
            self.write(Effect::Delete { family: Family::Due, key: record::due_key(due_ms, Due::Fields(meta_key)) })?;
            return Ok(None);
        };
        let is_sweep = members.has_stale_rows();
        let next_ms = if is_sweep { self.sweep(&key, record, members, left) } else { self.remove_expired(&key, members, due_ms, left) };
        self.name_notes(|_, _| if is_sweep { Bytes::new() } else { "hexpired".into() });
        // The key itself has not expired, and nobody is told so.
        self.written.clear();
        next_ms.map(Some)
    }

    fn remove_expired(&mut self, key: &[u8], mut hash: Members, due_ms: u64, left: &mut Budget) -> Result<Option<u64>, Failure> {
        let (now_ms, mut expired, mut next_ms) = (self.now_ms(), Vec::new(), None);
        // Before that lies only what was removed.
        let from = [EXPIRING_BEGIN, &due_ms.to_be_bytes()].concat();
        self.scan_elements(&hash, &from, EXPIRING_END, &mut |element, _| {
            let Some((expire_ms, field)) = record::split_expiring_key(element) else { return ControlFlow::Continue(()) };
            if expire_ms >= now_ms || left.is_spent() {
                next_ms = Some(expire_ms);
                return ControlFlow::Break(());
            }
            left.take(1, field.len());
            expired.push((expire_ms, Bytes::copy_from_slice(field)));
            ControlFlow::Continue(())
        })?;
        for (expire_ms, field) in expired {
            hash.state.size -= 1;
            hash.removed_rows += 2;
            self.remove_element(&mut hash, &record::named_key(&field))?;
            self.change_field_time(&mut hash, &field, (Some(expire_ms), None))?;
        }
        if let (Some(expiring), Some(next_ms)) = (&mut hash.state.expiring, next_ms) {
            expiring.due_ms = next_ms;
        }
        self.put_members(key, &hash)?;
        Ok(next_ms.filter(|next_ms| *next_ms < now_ms))
    }
}
