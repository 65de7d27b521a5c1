//! Reads through the record cache.

use super::{CachedTablet, versions::Scope};
use crate::{
    EngineError,
    tablet::{Reach, TabletFamily, TabletRead, TabletVisitor},
};
use bytes::Bytes;
use std::{cell::Cell, ops::ControlFlow};

/// Reads the tablet as one batch left it. A read that a later batch may have changed is a *conflict*, and fails with [`EngineError::NotInMemory`].
pub(super) struct Validated<'a> {
    cached: &'a CachedTablet,
    reach: Reach,
    pub(super) batch: u64,
    has_conflict: Cell<bool>,
}

impl<'a> Validated<'a> {
    pub(super) fn new(cached: &'a CachedTablet, reach: Reach) -> Validated<'a> {
        Validated { cached, reach, batch: cached.versions.finished(), has_conflict: Cell::new(false) }
    }

    pub(super) fn has_conflict(&self) -> bool {
        self.has_conflict.get()
    }

    fn validate(&self, scope: Scope) -> Result<(), EngineError> {
        self.cached.preempt();
        if self.cached.versions.is_unchanged(scope, self.batch) {
            return Ok(());
        }
        self.has_conflict.set(true);
        Err(EngineError::NotInMemory)
    }

    /// A value that is not validated yet.
    fn look_up(&self, family: TabletFamily, key: &[u8], scope: Scope) -> Result<Option<Bytes>, EngineError> {
        let CachedTablet { tablet, cache, versions, .. } = self.cached;
        self.cached.preempt();
        let row_key = self.cached.row_key(family, key);
        if let Some(value) = row_key.and_then(|key| cache.get(key)) {
            return Ok(value);
        }
        self.cached.preempt();
        let value = match self.reach {
            Reach::Memory => tablet.in_memory().get(family, key)?,
            Reach::Disk => tablet.get(family, key)?,
        };
        self.cached.preempt();
        if let Some(key) = row_key {
            cache.admit(key, value.as_deref(), || versions.is_unchanged(scope, self.batch));
        }
        Ok(value)
    }

    /// A scan sees one moment by itself. That is fixed when its first record comes, so it is validated there, or else at its end.
    fn validate_scan(
        &self,
        scope: Scope,
        visit: &mut TabletVisitor<'_>,
        scan: impl FnOnce(&mut TabletVisitor<'_>) -> Result<(), EngineError>,
    ) -> Result<(), EngineError> {
        let mut verdict = None;
        self.cached.preempt();
        scan(&mut |key, value| match verdict.get_or_insert_with(|| self.validate(scope)) {
            Ok(()) => visit(key, value),
            Err(_) => ControlFlow::Break(()),
        })?;
        verdict.unwrap_or_else(|| self.validate(scope))
    }
}

impl TabletRead for Validated<'_> {
    fn get(&self, family: TabletFamily, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        let scope = self.cached.versions.scope_of_key(family, key);
        let value = self.look_up(family, key, scope)?;
        self.validate(scope).map(|()| value)
    }

    fn scan(&self, family: TabletFamily, from: &[u8], to: &[u8], visit: &mut TabletVisitor<'_>) -> Result<(), EngineError> {
        let CachedTablet { tablet, versions, .. } = self.cached;
        self.validate_scan(versions.scope_of_range(family, from, to), visit, |visit| match self.reach {
            Reach::Memory => tablet.in_memory().scan(family, from, to, visit),
            Reach::Disk => tablet.scan(family, from, to, visit),
        })
    }

    fn scan_back(&self, family: TabletFamily, from: &[u8], to: &[u8], visit: &mut TabletVisitor<'_>) -> Result<(), EngineError> {
        let CachedTablet { tablet, versions, .. } = self.cached;
        self.validate_scan(versions.scope_of_range(family, from, to), visit, |visit| match self.reach {
            Reach::Memory => tablet.in_memory().scan_back(family, from, to, visit),
            Reach::Disk => tablet.scan_back(family, from, to, visit),
        })
    }
}

/// Reads memory, and each read sees all writes before it. This is for the thread that writes.
pub(super) struct Latest<'a>(pub(super) &'a CachedTablet);

impl TabletRead for Latest<'_> {
    fn get(&self, family: TabletFamily, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        Validated::new(self.0, Reach::Memory).get(family, key)
    }

    fn scan(&self, family: TabletFamily, from: &[u8], to: &[u8], visit: &mut TabletVisitor<'_>) -> Result<(), EngineError> {
        let listed = if family == TabletFamily::Data { self.0.scan_listed(self, (from, to), visit) } else { None };
        listed.unwrap_or_else(|| self.0.tablet.in_memory().scan(family, from, to, visit))
    }

    fn scan_back(&self, family: TabletFamily, from: &[u8], to: &[u8], visit: &mut TabletVisitor<'_>) -> Result<(), EngineError> {
        self.0.tablet.in_memory().scan_back(family, from, to, visit)
    }
}
