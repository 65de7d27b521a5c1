//! Reads that are over soon, on threads that others wait for.

use crate::limits;
use bytes::Bytes;
use std::{cell::Cell, ops::ControlFlow};
use strata_kv::{Family, Read, ReadError, Visitor};

/// Reads so many records, and then says [`ReadError::Cold`]: evaluate again where nobody waits.
pub(crate) struct ReadBudget<'a> {
    reader: &'a dyn Read,
    /// Records that were asked for, and how many are allowed.
    records: Cell<usize>,
    records_max: usize,
    /// The most that the command may gather, unless a meter decides that.
    kept_bytes_max: usize,
}

impl<'a> ReadBudget<'a> {
    /// A reader of at most so many records; a scan counts as one more.
    pub(crate) fn new(reader: &'a dyn Read, records_max: usize) -> ReadBudget<'a> {
        ReadBudget { reader, records: Cell::new(0), records_max, kept_bytes_max: usize::MAX }
    }

    /// Also stops a command that gathers more than so many bytes.
    pub(crate) fn keeping(self, kept_bytes_max: usize) -> ReadBudget<'a> {
        ReadBudget { kept_bytes_max, ..self }
    }

    /// Whether more records were asked for than are allowed: reading them all takes long, wherever they are.
    pub(crate) fn lacked_records(&self) -> bool {
        self.records.get() > self.records_max
    }

    /// A scan, whose records count.
    fn count(&self, visit: &mut Visitor<'_>, scan: impl FnOnce(&mut Visitor<'_>) -> Result<(), ReadError>) -> Result<(), ReadError> {
        self.take_record()?;
        let mut seen = Ok(());
        scan(&mut |key, value| {
            seen = self.take_record();
            self.count_bytes(key.len() + value.len());
            if seen.is_ok() { visit(key, value) } else { ControlFlow::Break(()) }
        })?;
        seen
    }

    /// A large record counts as many, from the next one on.
    fn count_bytes(&self, bytes: usize) {
        self.records.set((self.records.get() + bytes / limits::BYTES_PER_RECORD).min(self.records_max).max(self.records.get()));
    }

    fn take_record(&self) -> Result<(), ReadError> {
        self.records.set(self.records.get() + 1);
        if self.lacked_records() { Err(ReadError::Cold) } else { Ok(()) }
    }
}

impl Read for ReadBudget<'_> {
    fn get(&self, family: Family, key: &[u8]) -> Result<Option<Bytes>, ReadError> {
        self.take_record()?;
        let value = self.reader.get(family, key)?;
        self.count_bytes(value.as_ref().map_or(0, Bytes::len));
        Ok(value)
    }

    fn scan(&self, family: Family, from: &[u8], to: &[u8], visit: &mut Visitor<'_>) -> Result<(), ReadError> {
        self.count(visit, |visit| self.reader.scan(family, from, to, visit))
    }

    fn scan_back(&self, family: Family, from: &[u8], to: &[u8], visit: &mut Visitor<'_>) -> Result<(), ReadError> {
        self.count(visit, |visit| self.reader.scan_back(family, from, to, visit))
    }

    fn may_keep(&self, bytes: usize) -> bool {
        bytes <= self.kept_bytes_max
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// As many records as anybody asks for.
    struct Endless;

    impl Read for Endless {
        fn get(&self, _: Family, key: &[u8]) -> Result<Option<Bytes>, ReadError> {
            Ok(Some(Bytes::copy_from_slice(key)))
        }

        fn scan(&self, _: Family, from: &[u8], _: &[u8], visit: &mut Visitor<'_>) -> Result<(), ReadError> {
            while visit(from, b"value").is_continue() {}
            Ok(())
        }

        fn scan_back(&self, family: Family, from: &[u8], to: &[u8], visit: &mut Visitor<'_>) -> Result<(), ReadError> {
            self.scan(family, from, to, visit)
        }
    }

    #[test]
    fn what_needs_more_records_is_cut() {
        let budget = ReadBudget::new(&Endless, 1);
        assert!(matches!(budget.get(Family::Meta, b"key"), Ok(Some(_))));
        assert!(!budget.lacked_records());
        assert!(matches!(budget.get(Family::Meta, b"key"), Err(ReadError::Cold)));
        assert!(budget.lacked_records());
    }

    #[test]
    fn a_scan_counts_its_records_and_itself() {
        let visited = |records: usize, wanted: usize| {
            let (mut count, budget) = (0, ReadBudget::new(&Endless, records));
            let scanned = budget.scan(Family::Data, b"a", b"b", &mut |_, _| {
                count += 1;
                if count == wanted { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
            });
            (count, scanned.is_ok())
        };
        assert_eq!(visited(10, 9), (9, true));
        assert_eq!(visited(10, 10), (9, false));
        assert_eq!(visited(0, 1), (0, false));
    }
}
