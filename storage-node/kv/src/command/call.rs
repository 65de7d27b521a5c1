//! What every [`Call`](super::Call) can do, whichever command it names.

pub(crate) mod events;
pub(crate) mod places;
pub mod split;
pub mod waiting;
pub(crate) mod wrappers;
