//! Reads the cold values of a restored shard. Its digest covers only their stubs.

use super::{Failure, pause, tell};
use crate::{host::request_of, shell::s3::inspect::BucketReader};
use futures_util::{StreamExt, stream};
use std::ops::ControlFlow;
use strata_archive::{
    Call,
    format::{documents::ParentReference, segment::frames},
    limits::DAMAGED_READS_MAX,
    store::{ErrorClass, ObjectError, Range, Request},
};
use strata_base::Hlc;
use strata_engine::tablet::{Tablet, TabletFamily};
use strata_kv::format::{
    cold::Segment,
    record::{self, Stub},
};

/// Maximum number of segments in memory.
const READS_MAX: usize = 8;

/// The number of segments between two lines of progress.
const SEGMENTS_PER_LINE: usize = 256;

/// Verifies every value in the tablet's attached segments, with one request for each segment. Returns their number.
pub(super) async fn check(reader: &BucketReader, at: &ParentReference, tablet: &dyn Tablet) -> Result<usize, Failure> {
    let mut attached: Vec<Option<(Call, u32)>> = Vec::new();
    let scanned = tablet.scan(TabletFamily::Meta, &record::segment_key(0), record::SEGMENTS_END, &mut |key, row| {
        match record::split_segment_key(key).zip(Segment::decode(row)) {
            Some((_, segment)) if segment.detached != Hlc::ZERO => {}
            row => attached.push(row.and_then(|(number, segment)| locate(at, number, segment))),
        }
        ControlFlow::Continue(())
    });
    scanned.map_err(Failure::of_scratch)?;
    let attached: Option<Vec<(Call, u32)>> = attached.into_iter().collect();
    let attached = attached.ok_or_else(|| Failure::Unsound("a segment row of a restored shard does not decode".to_owned()))?;
    let count = attached.len();
    let mut reads = stream::iter(attached).map(|(call, size)| read(reader, call, size)).buffer_unordered(READS_MAX).enumerate();
    while let Some((done, outcome)) = reads.next().await {
        outcome?;
        if (done + 1).is_multiple_of(SEGMENTS_PER_LINE) {
            tell(&format!("{} of {count} segments", done + 1));
        }
    }
    Ok(count)
}

/// The request for a whole segment, at the place where a client's read would look, and its size.
fn locate(at: &ParentReference, number: u32, segment: Segment) -> Option<(Call, u32)> {
    let stub = Stub { segment: number, offset: 0, bytes: segment.bytes, crc32: 0 };
    let mut call = request_of(stub, &segment, &at.place, &at.path)?;
    call.request = Request::Get { key: call.request.key().to_owned(), range: Range::All };
    Some((call, stub.bytes))
}

async fn read(reader: &BucketReader, call: Call, size: u32) -> Result<(), Failure> {
    let (key, mut damaged_reads) = (call.request.key(), 0_u32);
    let deadline_ms = reader.clock.monotonic_ms().saturating_add(reader.patience_millis);
    loop {
        let answered = reader.stores.ask(call.clone()).await;
        let Err(error) = answered.and_then(|response| verify(key, &response.into_bytes(), size)) else { return Ok(()) };
        match error.class {
            // Bytes may have flipped on the way.
            ErrorClass::Damaged if damaged_reads + 1 < DAMAGED_READS_MAX => damaged_reads += 1,
            ErrorClass::Damaged | ErrorClass::NotFound => return Err(Failure::of_object(key, error)),
            _ if reader.clock.monotonic_ms() < deadline_ms => pause().await,
            _ => return Err(error.into()),
        }
    }
}

fn verify(key: &str, bytes: &[u8], size: u32) -> Result<(), ObjectError> {
    if bytes.len() != size as usize {
        return Err(ObjectError::damaged(key, format_args!("it has {} bytes instead of {size}", bytes.len())));
    }
    frames(bytes).map(drop).map_err(|what| ObjectError::damaged(key, what))
}
