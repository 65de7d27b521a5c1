//! How many bytes a key takes.

use super::View;
use crate::{
    Failure,
    format::record::{Body, Payload, Record},
    limits,
};
use std::ops::ControlFlow;

impl View<'_> {
    /// The bytes of a key's record and payload before compression. Those of a collection that lies apart follow from its first elements, up to `samples` of them: most
    /// lie in the order of hashes, so these are as good as any.
    pub(crate) fn stored_bytes(&self, key: &[u8], record: &Record, samples: u64) -> Result<u64, Failure> {
        // A read must not make a key look larger.
        let own = (self.locate(key).len() + Record { read_minute: None, ..record.clone() }.encode().len()) as u64;
        let apart = match (record.body.payload(), &record.body) {
            (None, _) | (_, Body::String(_)) => 0,
            (Some(Payload::Frozen(stub)), _) => stub.bytes.into(),
            (_, Body::Chunks(chunks)) => chunks.length,
            (_, Body::Collection(collection)) => {
                let samples = samples.min(limits::SCAN_RECORDS_MAX as u64);
                let (mut seen, mut bytes) = (0, 0);
                if let Some(members) = self.members(key, record) {
                    self.scan_elements(&members, &[], &[u8::MAX], &mut |element, value| {
                        (seen, bytes) = (seen + 1, bytes + (PREFIX_BYTES + element.len() + value.len()) as u64);
                        if seen < samples { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
                    })?;
                }
                (u128::from(bytes) * u128::from(collection.records()) / u128::from(seen.max(1))) as u64
            }
        };
        Ok(own + apart)
    }
}

/// What the key of an element begins with: database, slot and id.
const PREFIX_BYTES: usize = 11;
