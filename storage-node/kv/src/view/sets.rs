//! Sets: members without an order of their own; they lie in the order of their hashes, as the fields of a hash do.

use super::{Members, View};
use crate::{
    Failure,
    format::record::{self, Kind},
};
use bytes::Bytes;
use std::ops::ControlFlow;

/// Sees a member, and says whether to go on. It may read other sets, which may fail.
pub type SetVisitor<'a> = dyn FnMut(&[u8]) -> Result<ControlFlow<()>, Failure> + 'a;

impl View<'_> {
    /// The set of a key; refused where the key holds another type. Where there is none it is an empty one, which [`View::put_members`] creates.
    pub fn load_set(&mut self, key: &[u8]) -> Result<Members, Failure> {
        self.load_members(key, Kind::Set)
    }

    /// Whether a set has a member.
    pub fn set_has(&self, set: &Members, member: &[u8]) -> Result<bool, Failure> {
        Ok(self.element(set, &record::named_key(member))?.is_some())
    }

    /// Adds a member; whether it is new. [`View::put_members`] must follow.
    pub fn add_to_set(&mut self, set: &mut Members, member: &[u8]) -> Result<bool, Failure> {
        let is_new = !self.set_has(set, member)?;
        if is_new {
            set.state.size += 1;
            self.put_element(set, &record::named_key(member), Bytes::new())?;
        }
        Ok(is_new)
    }

    /// Removes a member; whether it was there. [`View::put_members`] must follow.
    pub fn remove_from_set(&mut self, set: &mut Members, member: &[u8]) -> Result<bool, Failure> {
        let existed = self.set_has(set, member)?;
        if existed {
            set.state.size -= 1;
            set.removed_rows += 1;
            self.remove_element(set, &record::named_key(member))?;
        }
        Ok(existed)
    }

    /// Visits the members of a set until the visitor breaks or fails.
    pub fn scan_set(&self, set: &Members, visit: &mut SetVisitor<'_>) -> Result<(), Failure> {
        let mut failed = None;
        self.scan_fields(set, 0, &mut |_, member, _| {
            visit(member).unwrap_or_else(|failure| {
                failed = Some(failure);
                ControlFlow::Break(())
            })
        })?;
        failed.map_or(Ok(()), Err)
    }

    /// Makes a key hold a set of these members, each named once, whatever it held before. Without members it holds nothing.
    pub fn put_set(&mut self, key: &[u8], members: &[Bytes], expire_ms: Option<u64>) -> Result<(), Failure> {
        if members.is_empty() {
            self.delete(key)?;
            return Ok(());
        }
        let mut set = self.new_members(key, Kind::Set);
        (set.state.size, set.expire_ms) = (members.len() as u64, expire_ms);
        members.iter().try_for_each(|member| self.put_element(&mut set, &record::named_key(member), Bytes::new()))?;
        self.put_members(key, &set)
    }
}
