//! Requests to the object store.

pub(super) mod cold_values;
pub(super) mod history;
pub mod inspect;
pub mod object_stores;
