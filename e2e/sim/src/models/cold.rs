//! Reads a tablet together with its cold values, past all faults of the bucket.

use super::bucket::{Bucket, layout, place};
use bytes::Bytes;
use std::sync::Arc;
use strata_archive::store::{Range, Request};
use strata_base::Hlc;
use strata_engine::tablet::Tablet;
use strata_kv::{Failure, Overlay, ReadError, Reply, View, command::Call, format::cold::Wanted, view::WithFrames};
use strata_node::{bridge::TabletReader, host::request_of};

/// What a tablet answers, with all that the bucket has of it.
pub(crate) fn ask_whole(tablet: &Arc<dyn Tablet>, bucket: Option<&Bucket>, hlc: Hlc, call: &Call) -> Reply {
    let (reader, mut frames) = (TabletReader(tablet.clone()), Vec::new());
    loop {
        let mut nothing = Overlay::default();
        let whole = WithFrames { tablet: &reader, frames: &frames };
        match call.try_evaluate(&mut View::new(&whole, &mut nothing, hlc)) {
            Ok(reply) => return reply,
            Err(Failure::Reply(error)) => return Reply::Error(error),
            Err(Failure::Read(ReadError::Frozen(mut wanted))) => {
                let wanted = wanted.swap_remove(0);
                assert_eq!(
                    wanted.segment.detached,
                    Hlc::ZERO,
                    "a key needs a value of segment {}, which counts as garbage",
                    wanted.stub.segment
                );
                let frame =
                    bucket.and_then(|bucket| wanted.open(held(bucket, &wanted)?)).expect("the bucket has every frozen value and slab");
                frames.push((wanted.stub, Arc::new(frame)));
            }
            Err(Failure::Read(error)) => panic!("the tablet can be read: {error}"),
        }
    }
}

/// The bytes that a stub names, whatever the store would answer.
fn held(bucket: &Bucket, wanted: &Wanted) -> Option<Bytes> {
    let Request::Get { key, range: Range::From { offset, length } } =
        request_of(wanted.stub, &wanted.segment, &place(), &layout())?.request
    else {
        return None;
    };
    let object = bucket.store.inner().peek(&key)?;
    object.get(offset as usize..(offset + length) as usize).map(Bytes::copy_from_slice)
}
