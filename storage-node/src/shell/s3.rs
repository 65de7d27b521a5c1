//! Requests to the object store.

pub(super) mod cold_values;
pub mod inspect;
pub mod object_stores;
