//! The leader's step that gives a shard the role in the change stream that the catalog wants.

use crate::{
    Effect, Failure, Family, ReadError, StreamId, View,
    format::change_stream::{Position, Role, State, Takeover, end_of, provisional},
};
use strata_base::{
    Hlc, StreamRole,
    planted::{Mistake, planted},
};

/// What the catalog wants of a shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Wanted {
    /// The id of its stream.
    pub stream: u64,
    /// The version of the catalog.
    pub catalog_version: u64,
    /// None without a stream.
    pub role: Option<StreamRole>,
    /// If the shard was restored, the HLC of its cut.
    pub cut: Option<Hlc>,
    /// Whether its table is a seed that does not serve yet. It is then a standby with a provisional stream, whatever `role` says. Its own
    /// stream begins at the switch, behind every id of the table that it replaces.
    pub is_staged_seed: bool,
}

impl Wanted {
    /// The role that a shard is to have now.
    fn role_after(&self, state: &State) -> (Role, Takeover) {
        let is_own = state.stream == self.stream;
        // A restored standby waits like any other, even if it was ready: the demotion that it saw may be over.
        let is_following = state.role == Role::Standby && !(is_own && state.takeover == Takeover::Ready);
        match self.role {
            _ if self.is_staged_seed && !planted(Mistake::SeedTakesRole) => (Role::Standby, Takeover::Unplanned),
            None => (Role::Off, Takeover::Unplanned),
            Some(StreamRole::Successor) if is_following => (Role::Standby, Takeover::Awaited),
            Some(StreamRole::Primary | StreamRole::Successor) => (Role::Primary, Takeover::Unplanned),
            Some(StreamRole::Standby) => (Role::Standby, Takeover::Unplanned),
        }
    }

    /// Whether a shard needs no entry.
    pub fn is_met_by(&self, state: &State) -> bool {
        let is_own = [self.stream, provisional(self.stream)].contains(&state.stream);
        if is_own && state.catalog_version > self.catalog_version {
            return true;
        }
        if self.is_staged_seed {
            return is_own && state.role != Role::Off;
        }
        let has_role = self.role_after(state) == (state.role, state.takeover);
        // A node that has no catalog yet cannot tell.
        self.catalog_version == 0 || (has_role && (state.stream == self.stream || state.role == Role::Off))
    }

    fn next(&self, old: State, hlc: Hlc, is_empty: bool) -> State {
        let stream = if self.is_staged_seed { provisional(self.stream) } else { self.stream };
        let (role, takeover) = self.role_after(&old);
        let next = State { role, stream, catalog_version: self.catalog_version, takeover, ..old };
        if old.stream != stream || old.role == Role::Off {
            let position = match (old.role, self.cut) {
                (Role::Standby, _) => old.position,
                (Role::Primary, _) if self.is_staged_seed && planted(Mistake::SeedPassesCut) => {
                    Position { stream: old.stream, id: end_of(hlc) }
                }
                (Role::Primary, Some(cut)) => Position { stream: old.stream, id: end_of(cut) },
                _ if is_empty => Position::default(),
                // No stream has this data, and no table will have inherited it.
                _ => Position { stream, id: StreamId::MAX },
            };
            let began_empty = is_empty && old.stream != stream;
            let promoted = match (old.role, role) {
                (Role::Primary, Role::Standby) => self.cut.unwrap_or_default(),
                (Role::Standby, Role::Standby) => old.cut(),
                _ => Hlc::ZERO,
            };
            return State { since: hlc, began_empty, promoted, demoted: hlc, position, inherited: Position::default(), ..next };
        }
        match role {
            Role::Standby if old.role != role => State { demoted: hlc, position: Position { stream, id: end_of(hlc) }, ..next },
            Role::Primary if old.position.stream != stream => State { promoted: hlc, inherited: old.position, ..next },
            Role::Standby | Role::Primary | Role::Off => next,
        }
    }
}

/// The leader's step: brings the shard's state to what is wanted, and returns it.
///
/// The stored effects of a transaction across shards fit only the role in which they were evaluated. So the step fails with
/// [`ReadError::Held`] until the shard has no holds, unless the shard was restored.
pub fn settle(view: &mut View<'_>, wanted: &Wanted) -> Result<State, Failure> {
    let old = view.stored_stream()?;
    if wanted.is_met_by(&old) {
        return Ok(old);
    }
    let next = wanted.next(old, view.hlc(), view.is_empty());
    let is_restored = old.stream != next.stream && old.role != Role::Off;
    if is_restored && next.role == Role::Standby {
        // The stream brings their effects.
        let rows = view.holds().row_keys().filter(|_| !planted(Mistake::StandbyResolvesIntents));
        view.write_reserved(rows.map(|key| Effect::Delete { family: Family::Meta, key }), []);
    } else if !(view.holds().is_empty() || (is_restored && old.role == Role::Primary)) {
        return Err(ReadError::Held(None).into());
    }
    view.put_stream(&next).map(|()| next)
}
