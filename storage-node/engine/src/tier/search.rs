//! Finds the end of densely numbered objects by doubling and halving: about 2 log₂ n requests, and no list.

/// One such search.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct EndSearch {
    /// The object before this number is there.
    after_present: u64,
    /// This number is absent.
    absent: Option<u64>,
}

impl EndSearch {
    /// Of objects that do not end before this number.
    pub(super) fn from(first: u64) -> EndSearch {
        EndSearch { after_present: first, absent: None }
    }

    pub(super) fn note(&mut self, number: u64, is_present: bool) {
        if is_present {
            self.after_present = self.after_present.max(number + 1);
        } else {
            self.absent = Some(self.absent.map_or(number, |absent| absent.min(number)));
        }
    }

    /// Where to look next; none where the end is found.
    pub(super) fn next(&self) -> Option<u64> {
        match self.absent {
            None => Some(self.after_present * 2),
            Some(absent) if self.after_present < absent => Some(self.after_present + (absent - self.after_present) / 2),
            Some(_) => None,
        }
    }

    /// The number behind the last object that was found.
    pub(super) fn end(&self) -> u64 {
        self.after_present
    }
}
