//! What FUNCTION DUMP gives: the libraries as the RDB files of Redis have them, so that they go from there to here and back.
//!
//! ```text
//! library …   opcode(1)=f5 code
//! end         as that of every payload: see [`crate::format::rdb`]
//! ```

use crate::{
    ErrorReply,
    format::rdb::{Dumped, Source, put_string, seal},
};
use bytes::Bytes;

const LIBRARY: u8 = 0xf5;
/// The version of Redis 7.0, which later ones read.
const VERSION: u16 = 10;

/// The payload of some code.
pub(crate) fn encode<'a>(codes: impl Iterator<Item = &'a Bytes>) -> Bytes {
    let mut out = Vec::new();
    for code in codes {
        out.push(LIBRARY);
        put_string(&mut out, code);
    }
    seal(&mut out, VERSION);
    Bytes::from(out)
}

/// The codes of a payload, which may take so much memory beside it.
pub fn decode(payload: &Bytes, memory_max: usize) -> Result<Vec<Bytes>, ErrorReply> {
    const INVALID: ErrorReply = ErrorReply::fixed("ERR DUMP payload version or checksum are wrong");
    let mut payload = Dumped::open(payload, memory_max).ok_or(INVALID)?;
    let mut codes = Vec::new();
    while !payload.is_empty() {
        match payload.byte().and_then(|opcode| if opcode == LIBRARY { payload.string() } else { Err(String::new()) }) {
            Ok(code) => codes.push(code),
            Err(_) if payload.is_too_large() => return Err(ErrorReply::TOO_MUCH_AT_ONCE),
            Err(_) => return Err(INVALID),
        }
    }
    Ok(codes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn codes_of_any_length_survive() {
        let codes: Vec<Bytes> = [0, 1, 63, 64, 16_383, 16_384, 70_000].map(|length| Bytes::from(vec![b'x'; length])).to_vec();
        let payload = encode(codes.iter());
        assert_eq!(decode(&payload, 0), Ok(codes));
        assert!(decode(&payload.slice(1..), 0).is_err());
    }

    #[test]
    fn what_redis_compressed_is_read_within_its_memory() {
        let sealed = |library: &[u8]| {
            let mut out = library.to_vec();
            seal(&mut out, VERSION);
            Bytes::from(out)
        };
        let compressed = sealed(b"\xf5\xc3\x07\x0e\x02abc\xe0\x02\x02");
        assert_eq!(decode(&compressed, 14), Ok(vec![Bytes::from("abcabcabcabcab")]));
        assert_eq!(decode(&compressed, 13), Err(ErrorReply::TOO_MUCH_AT_ONCE));
        assert!(decode(&sealed(b"\xf5\xc3\x07\x0e\x02abc\xe0\x02\x03"), 14).is_err());
    }
}
