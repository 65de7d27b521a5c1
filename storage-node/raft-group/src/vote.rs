//! A number that a host sends along with its vote. A new leader has seen those of a quorum. raft-rs leaves the context of a vote unused.

use crate::wire;
use bytes::Bytes;
use protobuf::Message as _;
use raft::eraftpb::{Message, MessageType};

/// The message with this number if it answers a request for a vote, or else as it is.
pub fn with_number(bytes: Bytes, number: u64) -> Bytes {
    let Some(mut vote) = parse(&bytes) else { return bytes };
    vote.set_context(Bytes::copy_from_slice(&number.to_be_bytes()));
    vote.write_to_bytes().expect("a message of raft-rs always encodes").into()
}

/// The number that came with a message, if any.
pub fn number_of(bytes: &Bytes) -> Option<u64> {
    parse(bytes)?.get_context().try_into().ok().map(u64::from_be_bytes)
}

fn parse(bytes: &Bytes) -> Option<Message> {
    // A message begins with its type, as field 1. That spares all others the decoding.
    const BEGINNING: [u8; 2] = [1 << 3, MessageType::MsgRequestVoteResponse as u8];
    bytes.starts_with(&BEGINNING).then(|| wire::parse(bytes).ok())?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_vote_carries_a_number() {
        for (kind, expected) in [(MessageType::MsgRequestVoteResponse, Some(7)), (MessageType::MsgRequestVote, None)] {
            let bytes = Bytes::from(Message { msg_type: kind, term: 9, ..Message::default() }.write_to_bytes().expect("it encodes"));
            assert_eq!((number_of(&bytes), number_of(&with_number(bytes, 7))), (None, expected));
        }
    }
}
