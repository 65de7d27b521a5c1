//! What `strata-follow` reads from the servers on both sides.

use super::Target;
use crate::{
    Verdict,
    meter::{FACTOR, bounded_by},
};

pub(super) const SERVER_REPLIES: Target = Target {
    name: "server_replies",
    from: "a Redis that is followed",
    sources: &["storage-node/follow/src/wire.rs"],
    play: |bytes| bounded_by(FACTOR, bytes, || strata_follow::wire::decode(&mut &bytes[..])).map_or(Verdict::Refused, |_| Verdict::Taken),
    samples: || vec![("nested", b"*4\r\n+OK\r\n-ERR no\r\n$-1\r\n*2\r\n:-2\r\n$3\r\nAda\r\n".to_vec())],
};
