//! Segments: objects with values that nobody used for long.
//!
//! ```text
//! "STRATASG" version(1)=1 { length(4) crc32(4) frame }* frames(4) "STRATASG"
//! ```
//!
//! A frame is read by itself: whoever wrote the segment keeps offset, length and checksum of each. What stands between frames is for those who have nothing but
//! the object. Numbers are big-endian, checksums CRC-32 (IEEE).

use bytes::{Buf, BufMut, Bytes, BytesMut};

const MAGIC: &[u8; 8] = b"STRATASG";
const VERSION: u8 = 1;

/// A segment that is being written.
#[derive(Debug)]
pub struct SegmentWriter {
    out: BytesMut,
    frames: u32,
}

/// Where a frame lies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FramePlace {
    /// Its first byte.
    pub offset: u32,
    /// Its length, in bytes.
    pub bytes: u32,
    /// CRC-32 (IEEE) of its bytes.
    pub crc32: u32,
}

impl Default for SegmentWriter {
    fn default() -> SegmentWriter {
        let mut out = BytesMut::new();
        out.put_slice(MAGIC);
        out.put_u8(VERSION);
        SegmentWriter { out, frames: 0 }
    }
}

impl SegmentWriter {
    /// Adds a frame. All together have less than 4 GiB.
    pub fn add(&mut self, frame: &[u8]) -> FramePlace {
        let (bytes, crc32) = (frame.len() as u32, crc32fast::hash(frame));
        self.out.put_u32(bytes);
        self.out.put_u32(crc32);
        let offset = u32::try_from(self.out.len()).expect("a segment is far below 4 GiB");
        self.out.put_slice(frame);
        self.frames += 1;
        FramePlace { offset, bytes, crc32 }
    }

    /// The object.
    pub fn finish(mut self) -> Bytes {
        self.out.put_u32(self.frames);
        self.out.put_slice(MAGIC);
        self.out.freeze()
    }
}

/// The frames of a whole segment, each checked against its checksum; or what is wrong with it.
pub fn frames(segment: &[u8]) -> Result<Vec<&[u8]>, String> {
    let inside = || segment.strip_prefix(MAGIC)?.strip_prefix(&[VERSION])?.strip_suffix(MAGIC)?.split_last_chunk();
    let (mut rest, count) = inside().ok_or("it does not begin and end as a segment of version 1")?;
    let mut frames = Vec::new();
    while !rest.is_empty() {
        frames.push(take_frame(&mut rest).ok_or_else(|| format!("frame {} does not match its checksum", frames.len()))?);
    }
    let count = u32::from_be_bytes(*count);
    if frames.len() == count as usize { Ok(frames) } else { Err(format!("it has {} frames, and its end says {count}", frames.len())) }
}

fn take_frame<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let (length, crc32) = (rest.try_get_u32().ok()?, rest.try_get_u32().ok()?);
    rest.split_off(..length as usize).filter(|frame| crc32fast::hash(frame) == crc32)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_flipped_bit_and_every_truncation_is_found() {
        let mut writer = SegmentWriter::default();
        writer.add(b"one");
        writer.add(b"");
        let segment = writer.finish();
        assert_eq!(frames(&segment), Ok(vec![b"one".as_slice(), b""]));
        for bit in 0..segment.len() * 8 {
            let mut flipped = segment.to_vec();
            flipped[bit / 8] ^= 1 << (bit % 8);
            assert!(frames(&flipped).is_err() && frames(&segment[..bit / 8]).is_err(), "bit {bit}");
        }
    }

    #[test]
    fn a_frame_lies_where_its_place_says() {
        let mut writer = SegmentWriter::default();
        let places = [b"one".as_slice(), b"", b"three"].map(|frame| (writer.add(frame), frame));
        let segment = writer.finish();
        for (FramePlace { offset, bytes, crc32 }, frame) in places {
            assert_eq!(&segment[offset as usize..][..bytes as usize], frame);
            assert_eq!(crc32, crc32fast::hash(frame));
        }
        assert!(segment.starts_with(b"STRATASG\x01") && segment.ends_with(b"\0\0\0\x03STRATASG"));
    }
}
