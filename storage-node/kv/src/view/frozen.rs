//! Payloads that lie in the bucket, as one command sees them.

use super::View;
use crate::{
    Effect, Failure, Family, Read, ReadError, Visitor,
    format::{
        cold::{self, Frame, Segment, Subject, Wanted},
        record::{self, Payload, Prefix, Record, Stub},
    },
};
use bytes::Bytes;
use std::sync::Arc;
use strata_base::{
    Hlc,
    planted::{Mistake, planted},
};

impl View<'_> {
    /// A frozen payload, where it was fetched for this command. Otherwise the command ends here, and says what it needs.
    pub(super) fn frame(&self, meta_key: &Bytes, stub: Stub) -> Result<Arc<Frame>, ReadError> {
        if let Some(frame) = self.layered().frame(stub) {
            return Ok(frame);
        }
        let corrupt = |reason| ReadError::Corrupt { key: meta_key.to_vec(), reason };
        let segment = self.segment(stub.segment)?.ok_or_else(|| corrupt("its value lies in a segment that the shard does not know"))?;
        Err(ReadError::Frozen(vec![Wanted { subject: Subject::Payload(meta_key.clone()), stub, segment }]))
    }

    /// Remembers that the record read last is used, where it may count as old soon.
    pub(super) fn note_use(&mut self, record: &Record) {
        const USED_MAX: usize = 64;
        let unused_before_ms = match record.body.payload() {
            Some(Payload::Under(_)) => self.facts.unused_before_ms,
            None if record.expire_ms.is_none() => self.facts.inline_unused_before_ms,
            None | Some(Payload::Frozen(_)) => 0,
        };
        if cold::used_ms(record.hlc, record.read_minute) < unused_before_ms
            && self.used.len() < USED_MAX
            && let Some((meta_key, _)) = &self.last
        {
            self.used.push(meta_key.clone());
        }
    }

    /// Writes the records of a payload under an id of their own.
    pub(crate) fn write_payload(&mut self, meta_key: &[u8], frame: &Frame) -> Result<Hlc, Failure> {
        let id = self.new_id();
        let prefix = Prefix::new(meta_key, id);
        frame
            .iter()
            .try_for_each(|(key, value)| self.write(Effect::Put { family: Family::Data, key: prefix.key(key), value: value.clone() }))?;
        Ok(id)
    }

    /// Writes the record of a key whose value stays what it is: where its payload lies has changed, or a read was noted. It is no write of the key.
    pub(crate) fn amend(&mut self, meta_key: &Bytes, record: Record) -> Result<(), Failure> {
        let key = record::user_key(meta_key).map(Bytes::copy_from_slice).unwrap_or_default();
        if planted(Mistake::FreezeEmitted) {
            return self.put_record(&key, record).map(|()| self.name_notes(|_, _| "set".into()));
        }
        self.store_record(&key, record).map(drop)
    }

    /// What is known of a segment, if the shard has one of this number.
    pub(crate) fn segment(&self, number: u32) -> Result<Option<Segment>, ReadError> {
        segment_of(&self.layered(), number)
    }

    /// Forgets a segment.
    pub(crate) fn remove_segment(&mut self, number: u32) -> Result<(), Failure> {
        self.write(Effect::Delete { family: Family::Meta, key: record::segment_key(number) })
    }

    /// Writes what is known of a segment.
    pub(crate) fn put_segment(&mut self, number: u32, segment: &Segment) -> Result<(), Failure> {
        self.write(Effect::Put { family: Family::Meta, key: record::segment_key(number), value: segment.encode() })
    }
}

pub(super) fn segment_of(local: &dyn Read, number: u32) -> Result<Option<Segment>, ReadError> {
    let key = record::segment_key(number);
    let corrupt = || ReadError::Corrupt { key: key.to_vec(), reason: "the segment does not decode" };
    local.get(Family::Meta, &key)?.map(|row| Segment::decode(&row).ok_or_else(corrupt)).transpose()
}

/// A tablet, and payloads and slabs that were fetched.
pub struct WithFrames<'a> {
    /// The tablet.
    pub tablet: &'a dyn Read,
    /// Each with its place.
    pub frames: &'a [(Stub, Arc<Frame>)],
}

impl Read for WithFrames<'_> {
    fn get(&self, family: Family, key: &[u8]) -> Result<Option<Bytes>, ReadError> {
        self.tablet.get(family, key)
    }

    fn scan(&self, family: Family, from: &[u8], to: &[u8], visit: &mut Visitor<'_>) -> Result<(), ReadError> {
        self.tablet.scan(family, from, to, visit)
    }

    fn scan_back(&self, family: Family, from: &[u8], to: &[u8], visit: &mut Visitor<'_>) -> Result<(), ReadError> {
        self.tablet.scan_back(family, from, to, visit)
    }

    fn frame(&self, stub: Stub) -> Option<Arc<Frame>> {
        self.frames.iter().find(|(of, _)| *of == stub).map(|(_, frame)| frame.clone())
    }
}
