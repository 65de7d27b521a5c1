//! The state of a shard's stream. From feature level 6 on.
//!
//! ```text
//! key       ff 00 03 00000000
//! value     version(1)=1 role(1) began_empty(1) takeover(1) stream(8) catalog_version(8) since(8) demoted(8) promoted(8) position inherited
//! position  stream(8) id(16)
//! ```
//!
//! It is an ordinary row, so snapshots, splits and restores carry it along with exactly the data that it describes.

use super::hlc_of;
use crate::{StreamId, format::record::take_id, limits};
use bytes::{Buf, BufMut, Bytes, BytesMut};
use strata_base::{Hlc, IncarnationId, TableId};
use xxhash_rust::xxh3::xxh3_64;

const VERSION: u8 = 1;
/// The key of the row in the meta family.
pub const STATE_KEY: &[u8] = &[0xff, 0, 3, 0, 0, 0, 0];

/// The id of a table's stream; never 0.
pub fn stream_of(incarnation: IncarnationId, table: TableId) -> u64 {
    xxh3_64([incarnation.0, table.0.into()].map(u64::to_be_bytes).as_flattened()).max(1)
}

/// The id that a seed's stream has until its table serves.
pub(crate) fn provisional(stream: u64) -> u64 {
    !stream
}

/// What a shard does.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Role {
    /// It takes writes, and writes no notes.
    #[default]
    Off = 0,
    /// It takes writes.
    Primary = 1,
    /// It takes only mirrored changes, and removes no expired key.
    Standby = 2,
}

/// How far the planned promotion of a standby is. A demotion of its source counts only while it is awaited: an earlier one may be over.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Takeover {
    /// None is declared.
    #[default]
    Unplanned = 0,
    /// The source is demoted, and has no later change.
    Ready = 1,
    /// It waits for that.
    Awaited = 2,
}

/// A place in some table's stream. The default is that of an empty shard, before every stream.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Position {
    /// Which stream.
    pub stream: u64,
    /// The last id that is included.
    pub id: StreamId,
}

/// The state of one shard.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct State {
    /// What it does.
    pub role: Role,
    /// The id of its stream. A restored row has another one than its shard, until the leader replaces it.
    pub stream: u64,
    /// The version of the catalog that gave the role. A leader with an older one changes nothing.
    pub catalog_version: u64,
    /// Every write after this HLC has its notes.
    pub since: Hlc,
    /// Whether the stream holds all data of the shard.
    pub began_empty: bool,
    /// When it last became a standby.
    pub demoted: Hlc,
    /// The data of a standby is that of a stream up to here: of its own, right after a demotion.
    pub position: Position,
    /// Whether it is to take over from that stream's table.
    pub takeover: Takeover,
    /// When it last took over from another table. A clone that never has keeps its cut here.
    pub promoted: Hlc,
    /// Its position at that time. The old primary may follow it if it has written nothing later.
    pub inherited: Position,
}

impl Position {
    /// Its form in MIRROR REPORT.
    pub fn to_bytes(self) -> Bytes {
        let mut out = BytesMut::new();
        self.encode(&mut out);
        out.freeze()
    }

    /// Reads that form.
    pub fn from_bytes(mut bytes: &[u8]) -> Option<Position> {
        Position::decode(&mut bytes).filter(|_| bytes.is_empty())
    }

    pub(crate) fn encode(self, out: &mut BytesMut) {
        out.put_u64(self.stream);
        out.put_slice(&self.id.to_be_bytes());
    }

    pub(crate) fn decode(from: &mut impl Buf) -> Option<Position> {
        Some(Position { stream: from.try_get_u64().ok()?, id: take_id(from)? })
    }
}

impl State {
    /// The time at which a standby was cloned. Zero if it is no clone, or has gone back to a staged write from before that time.
    pub(crate) fn cut(&self) -> Hlc {
        if self.inherited == Position::default() { self.promoted } else { Hlc::ZERO }
    }

    /// The HLC behind which a promoted shard goes on, so that its fencing tokens exceed those of its source.
    pub fn inherited_hlc(&self) -> Hlc {
        // No stream has data at the last id. A source that is further ahead than the longest lease has a broken clock.
        let end = Some(self.inherited.id).filter(|id| *id < StreamId::MAX).map_or(Hlc::ZERO, hlc_of);
        end.min(Hlc::from_millis(self.promoted.millis() + limits::LOCK_MILLIS_MAX))
    }

    /// The state that a put into the meta family writes, if it is that row.
    pub fn written_by(key: &[u8], value: &[u8]) -> Option<State> {
        (key == STATE_KEY).then(|| State::decode(value))?
    }

    /// Its stored form.
    pub fn encode(&self) -> Bytes {
        let mut out = BytesMut::from(&[VERSION, self.role as u8, self.began_empty.into(), self.takeover as u8][..]);
        [self.stream, self.catalog_version].into_iter().for_each(|number| out.put_u64(number));
        [self.since, self.demoted, self.promoted].into_iter().for_each(|hlc| out.put_u64(hlc.as_u64()));
        [self.position, self.inherited].into_iter().for_each(|position| position.encode(&mut out));
        out.freeze()
    }

    /// Reads the stored form.
    pub fn decode(value: &[u8]) -> Option<State> {
        let (&[VERSION, role, began_empty @ 0..=1, takeover], mut rest) = value.split_first_chunk()? else { return None };
        let role = *[Role::Off, Role::Primary, Role::Standby].get(usize::from(role))?;
        let (stream, catalog_version) = (rest.try_get_u64().ok()?, rest.try_get_u64().ok()?);
        let mut hlc = || rest.try_get_u64().ok().map(Hlc::from_u64);
        let (since, demoted, promoted) = (hlc()?, hlc()?, hlc()?);
        let (position, inherited) = (Position::decode(&mut rest)?, Position::decode(&mut rest)?);
        let takeover = *[Takeover::Unplanned, Takeover::Ready, Takeover::Awaited].get(usize::from(takeover))?;
        let began_empty = began_empty == 1;
        let state = State { role, stream, catalog_version, since, began_empty, demoted, position, takeover, promoted, inherited };
        rest.is_empty().then_some(state)
    }
}
