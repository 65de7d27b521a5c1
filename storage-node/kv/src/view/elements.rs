//! Collections: ordered maps within one command, of which nobody above can tell whether they lie in their records or under an id.

use super::{View, runs::Unsettled};
use crate::{
    Effect, ErrorReply, Failure, Family, Read, ReadError,
    format::record::{Body, Collection, Elements, Kind, Packed, Payload, Prefix, Record},
};
use bytes::Bytes;
use std::ops::ControlFlow;
use strata_base::Hlc;

/// A collection within one command. Whoever changes its elements ends with [`View::put_members`].
#[derive(Clone, Debug)]
pub struct Members {
    /// What its record says, or will say; of size 0 where the key does not exist.
    pub(super) state: Collection,
    /// When the key expires, in milliseconds since the Unix epoch.
    pub expire_ms: Option<u64>,
    /// Whether this command gave out its id: the tablet has nothing under it.
    pub(super) is_new: bool,
    pub(super) meta_key: Bytes,
    /// What was done to a sorted set, and its record does not say yet.
    pub(super) unsettled: Unsettled,
    /// How many rows the command has removed where later scans pass them.
    pub(super) removed_rows: u64,
}

impl Members {
    fn of(state: Collection, expire_ms: Option<u64>, meta_key: Bytes) -> Members {
        Members { state, expire_ms, is_new: false, meta_key, unsettled: Unsettled::default(), removed_rows: 0 }
    }

    /// Its type.
    pub fn kind(&self) -> Kind {
        self.state.kind
    }

    /// The number of members.
    pub fn len(&self) -> u64 {
        self.state.size
    }

    /// Whether there is no member, so no such key, but for a stream.
    pub fn is_empty(&self) -> bool {
        self.state.size == 0
    }
}

/// Sees section and suffix of an element, and its value, and says whether to go on.
pub(super) type ElementVisitor<'a> = dyn FnMut(&[u8], &[u8]) -> ControlFlow<()> + 'a;

impl View<'_> {
    /// The collection of a key, whatever its type, given what [`View::load`] gave; none where it is no collection.
    pub fn members(&self, key: &[u8], record: &Record) -> Option<Members> {
        let Body::Collection(state) = &record.body else { return None };
        Some(Members::of(state.clone(), record.expire_ms, self.locate(key)))
    }

    /// The collection of a key; refused where the key holds another type. Where there is none it is an empty one, which [`View::put_members`] creates.
    pub(super) fn load_members(&mut self, key: &[u8], kind: Kind) -> Result<Members, Failure> {
        match self.load(key)? {
            None => Ok(self.new_members(key, kind)),
            Some(Record { body: Body::Collection(state), expire_ms, .. }) if state.kind == kind => {
                Ok(Members::of(state, expire_ms, self.locate(key)))
            }
            Some(_) => Err(ErrorReply::WRONG_TYPE.into()),
        }
    }

    /// A collection without members for a key, whatever that holds.
    pub(super) fn new_members(&self, key: &[u8], kind: Kind) -> Members {
        let low = if kind == Kind::SortedSet { u64::MAX } else { 0 };
        let state = Collection { low, ..Collection::new(kind, 0, Elements::Here(Packed::default())) };
        Members::of(state, None, self.locate(key))
    }

    /// Writes the record of a collection whose elements were changed. One without members stops to exist, unless it is a stream; the expire time stays.
    pub fn put_members(&mut self, key: &[u8], members: &Members) -> Result<(), Failure> {
        let settled = self.settle(members)?;
        let members = settled.as_ref().unwrap_or(members);
        if members.is_empty() && members.state.kind != Kind::Stream {
            // Its elements went one by one.
            if members.has_stale_rows() {
                self.release(&members.meta_key, &Body::Collection(members.state.clone()))?;
            }
            return match self.load_stored(key)? {
                Some(old) => self.remove_record(members.meta_key.clone(), &old),
                None => Ok(()),
            };
        }
        if let Some(elements) = self.elements_to_renew(members)? {
            return self.put_elements(key, members, elements);
        }
        let mut members = members.clone();
        members.consider_sweep(self.now_ms());
        let body = Body::Collection(members.state);
        self.put_record(key, Record { hlc: self.hlc, read_minute: None, expire_ms: members.expire_ms, body })
    }

    /// The value of an element.
    pub(super) fn element(&self, members: &Members, key: &[u8]) -> Result<Option<Bytes>, Failure> {
        let id = match &members.state.elements {
            Elements::Here(packed) => return Ok(packed.get(key)),
            Elements::Apart(Payload::Frozen(stub)) => return Ok(self.frame(&members.meta_key, *stub)?.get(key).cloned()),
            Elements::Apart(Payload::Under(id)) => *id,
        };
        let encoded = Prefix::new(&members.meta_key, id).key(key);
        if members.is_new {
            return Ok(self.overlay.proposed(Family::Data, &encoded).flatten().cloned());
        }
        Ok(self.rows().get(Family::Data, &encoded)?)
    }

    /// Writes an element, which others follow under an id once they are too many for a record.
    pub(super) fn put_element(&mut self, members: &mut Members, key: &[u8], value: Bytes) -> Result<(), Failure> {
        let bytes_max = self.facts.layout.elements_bytes_max;
        if let Elements::Here(packed) = &members.state.elements {
            if key.len() + value.len() <= bytes_max {
                let more = packed.with(key, Some(&value));
                if more.as_bytes().len() <= bytes_max {
                    members.state.elements = Elements::Here(more);
                    return Ok(());
                }
            }
            self.move_out(members, packed.clone())?;
        }
        let id = self.thaw_members(members)?.expect("its elements were moved out");
        let effect = Effect::Put { family: Family::Data, key: Prefix::new(&members.meta_key, id).key(key), value };
        // A bulk load has no log entries, and takes longer ones.
        if effect.size() > self.facts.effect_bytes_max.max(crate::limits::ELEMENT_BYTES_MAX) {
            return Err(ErrorReply::ELEMENT_TOO_LONG.into());
        }
        self.write(effect)
    }

    fn move_out(&mut self, members: &mut Members, packed: Packed) -> Result<(), Failure> {
        let id = self.new_id();
        let prefix = Prefix::new(&members.meta_key, id);
        for (key, value) in packed.iter() {
            self.write(Effect::Put { family: Family::Data, key: prefix.key(key), value: Bytes::copy_from_slice(value) })?;
        }
        (members.state.elements, members.is_new) = (Elements::Apart(Payload::Under(id)), true);
        Ok(())
    }

    /// What the elements lie under, in the data family again if they lay in the bucket; none where they lie in the record.
    fn thaw_members(&mut self, members: &mut Members) -> Result<Option<Hlc>, Failure> {
        let stub = match members.state.elements {
            Elements::Here(_) => return Ok(None),
            Elements::Apart(Payload::Under(id)) => return Ok(Some(id)),
            Elements::Apart(Payload::Frozen(stub)) => stub,
        };
        let frame = self.frame(&members.meta_key, stub)?;
        let id = self.write_payload(&members.meta_key, &frame)?;
        (members.state.elements, members.is_new) = (Elements::Apart(Payload::Under(id)), true);
        Ok(Some(id))
    }

    /// Removes an element, which is there.
    pub(super) fn remove_element(&mut self, members: &mut Members, key: &[u8]) -> Result<(), Failure> {
        if let Elements::Here(packed) = &members.state.elements {
            members.state.elements = Elements::Here(packed.with(key, None));
        }
        let Some(id) = self.thaw_members(members)? else { return Ok(()) };
        let key = Prefix::new(&members.meta_key, id).key(key);
        self.write(Effect::Delete { family: Family::Data, key })
    }

    /// Removes the elements `from <= key < to` by one range.
    pub(super) fn remove_range(&mut self, members: &mut Members, from: &[u8], to: &[u8]) -> Result<(), Failure> {
        if let Elements::Here(packed) = &members.state.elements {
            let inside = packed.iter().filter(|(key, _)| from <= *key && *key < to);
            members.state.elements = Elements::Here(inside.fold(packed.clone(), |left, (key, _)| left.with(key, None)));
        }
        let Some(id) = self.thaw_members(members)? else { return Ok(()) };
        let prefix = Prefix::new(&members.meta_key, id);
        self.write(Effect::DeleteRange { family: Family::Data, from: prefix.key(from), to: prefix.key(to) })
    }

    /// Makes a key hold the same elements as a collection, whatever it held before.
    pub fn copy_members(&mut self, key: &[u8], members: &Members) -> Result<(), Failure> {
        let elements = self.gather_elements(members, self.result_bytes_max())?.ok_or(ErrorReply::TOO_MUCH_AT_ONCE)?;
        self.put_elements(key, members, elements)
    }

    /// All elements of a collection; none where their effects would have more bytes than this.
    pub(super) fn gather_elements(&self, members: &Members, bytes_max: usize) -> Result<Option<Vec<(Bytes, Bytes)>>, Failure> {
        /// What an effect takes beside an element: its head, and the prefix of its key.
        const OVERHEAD: usize = 21;
        let (mut elements, mut bytes, mut fits) = (Vec::new(), 0, true);
        self.scan_elements(members, &[], &[u8::MAX], &mut |key, value| {
            bytes += OVERHEAD + key.len() + value.len();
            elements.push((Bytes::copy_from_slice(key), Bytes::copy_from_slice(value)));
            fits = bytes <= bytes_max && self.may_write(elements.len(), bytes);
            if fits { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        })?;
        Ok(fits.then_some(elements))
    }

    /// Makes a key hold elements that were those of `members`, whatever it held before.
    fn put_elements(&mut self, key: &[u8], members: &Members, elements: Vec<(Bytes, Bytes)>) -> Result<(), Failure> {
        let state = Collection { elements: Elements::Here(Packed::default()), marks: None, ..members.state.clone() };
        let mut copy = Members::of(state, members.expire_ms, self.locate(key));
        for (key, value) in elements {
            self.put_element(&mut copy, &key, value)?;
        }
        self.put_members(key, &copy)
    }

    /// The prefix of a collection's payload, if rows of it live in slabs.
    pub(super) fn prefix_with_slabs(&self, members: &Members) -> Result<Option<Prefix>, ReadError> {
        let Elements::Apart(Payload::Under(id)) = members.state.elements else { return Ok(None) };
        let prefix = Prefix::new(&members.meta_key, id);
        Ok(self.has_slabs(prefix)?.then_some(prefix))
    }

    /// Visits the elements `from <= key < to` in order, until the visitor breaks.
    pub(super) fn scan_elements(&self, members: &Members, from: &[u8], to: &[u8], visit: &mut ElementVisitor<'_>) -> Result<(), Failure> {
        match &members.state.elements {
            Elements::Here(packed) => {
                let mut inside = packed.iter().filter(|(key, _)| from <= *key && *key < to);
                // How it ended is the visitor's to know.
                let _ = inside.try_for_each(|(key, value)| visit(key, value));
            }
            Elements::Apart(Payload::Frozen(stub)) => {
                let frame = self.frame(&members.meta_key, *stub)?;
                let mut inside = frame.iter().filter(|(key, _)| from <= *key && *key < to);
                let _ = inside.try_for_each(|(key, value)| visit(key, value));
            }
            Elements::Apart(Payload::Under(id)) => {
                let prefix = Prefix::new(&members.meta_key, *id);
                let head = prefix.key(&[]).len();
                self.rows().scan(Family::Data, &prefix.key(from), &prefix.key(to), &mut |key, value| visit(&key[head..], value))?;
            }
        }
        Ok(())
    }

    /// Visits the elements `from <= key < to` in descending order, until the visitor breaks.
    pub(super) fn scan_elements_back(
        &self,
        members: &Members,
        from: &[u8],
        to: &[u8],
        visit: &mut ElementVisitor<'_>,
    ) -> Result<(), Failure> {
        match &members.state.elements {
            Elements::Here(packed) => {
                let inside: Vec<_> = packed.iter().filter(|(key, _)| from <= *key && *key < to).collect();
                // How it ended is the visitor's to know.
                let _ = inside.into_iter().rev().try_for_each(|(key, value)| visit(key, value));
            }
            Elements::Apart(Payload::Frozen(stub)) => {
                let frame = self.frame(&members.meta_key, *stub)?;
                let mut inside = frame.iter().rev().filter(|(key, _)| from <= *key && *key < to);
                let _ = inside.try_for_each(|(key, value)| visit(key, value));
            }
            Elements::Apart(Payload::Under(id)) => {
                let prefix = Prefix::new(&members.meta_key, *id);
                let head = prefix.key(&[]).len();
                self.rows().scan_back(Family::Data, &prefix.key(from), &prefix.key(to), &mut |key, value| visit(&key[head..], value))?;
            }
        }
        Ok(())
    }
}
