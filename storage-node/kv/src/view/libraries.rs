//! Libraries of functions: records that no client's key names. Only the shard of slot 0 has them.

use super::View;
use crate::{
    Effect, Failure, Family, Read, ReadError,
    format::{
        library::Library,
        record::{LIBRARIES_BEGIN, LIBRARIES_END, library_key, shared_key},
    },
};
use bytes::Bytes;
use std::ops::ControlFlow;

impl View<'_> {
    /// All libraries, in the order of their names.
    pub(crate) fn libraries(&self) -> Result<Vec<Library>, Failure> {
        let (mut libraries, mut failed) = (Vec::new(), None);
        self.layered().scan(Family::Meta, LIBRARIES_BEGIN, LIBRARIES_END, &mut |key, value| {
            let name = Bytes::copy_from_slice(&key[LIBRARIES_BEGIN.len()..]);
            match Library::decode(name, Bytes::copy_from_slice(value)) {
                Some(library) => libraries.push(library),
                None => {
                    failed = Some(ReadError::Corrupt { key: key.to_vec(), reason: "this build does not know such a library" });
                    return ControlFlow::Break(());
                }
            }
            ControlFlow::Continue(())
        })?;
        failed.map_or(Ok(libraries), |error| Err(error.into()))
    }

    /// The record of one library, as [`Library::encode`] wrote it.
    pub(crate) fn library_record(&self, name: &[u8]) -> Result<Option<Bytes>, Failure> {
        Ok(self.layered().get(Family::Meta, &library_key(name))?)
    }

    /// Keeps a library, in place of the one that had its name.
    pub(crate) fn put_library(&mut self, library: &Library) -> Result<(), Failure> {
        self.write(Effect::Put { family: Family::Meta, key: library_key(&library.name), value: library.encode() })
    }

    /// What the nodes of the cluster share by a name.
    pub(crate) fn shared(&self, name: &str) -> Result<Option<Bytes>, Failure> {
        Ok(self.layered().get(Family::Meta, &shared_key(name))?)
    }

    /// Changes what the nodes of the cluster share by a name.
    pub(crate) fn put_shared(&mut self, name: &str, value: Bytes) -> Result<(), Failure> {
        self.write(Effect::Put { family: Family::Meta, key: shared_key(name), value })
    }

    /// Removes a library.
    pub(crate) fn remove_library(&mut self, name: &[u8]) -> Result<(), Failure> {
        self.write(Effect::Delete { family: Family::Meta, key: library_key(name) })
    }
}
