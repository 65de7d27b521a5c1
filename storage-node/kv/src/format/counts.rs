//! How many keys a shard holds, by database.

use crate::{Effect, format::record::DATABASES};
use std::{fmt, ops::AddAssign};

/// How many keys there are. Expired keys count until they are removed, as in Redis.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// All keys.
    pub keys: u64,
    /// Keys with a time to live.
    pub expires: u64,
}

impl Counts {
    /// After some came and went.
    pub fn changed_by(self, keys: i64, expires: i64) -> Counts {
        Counts { keys: self.keys.saturating_add_signed(keys), expires: self.expires.saturating_add_signed(expires) }
    }
}

impl AddAssign for Counts {
    fn add_assign(&mut self, other: Counts) {
        self.keys += other.keys;
        self.expires += other.expires;
    }
}

/// The counts of each database.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub struct AllCounts([Counts; DATABASES as usize]);

impl fmt::Debug for AllCounts {
    /// As the counts of database 0, where no other has keys.
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        if *self == AllCounts::from(self.of(0)) {
            return self.of(0).fmt(out);
        }
        out.debug_map().entries(self.iter().filter(|(_, counts)| *counts != Counts::default())).finish()
    }
}

impl From<Counts> for AllCounts {
    /// All keys are in database 0.
    fn from(counts: Counts) -> AllCounts {
        let mut all = AllCounts::NONE;
        all.set(0, counts);
        all
    }
}

impl AllCounts {
    /// There are no keys.
    pub const NONE: AllCounts = AllCounts([Counts { keys: 0, expires: 0 }; DATABASES as usize]);

    /// Those of one database.
    pub fn of(&self, database: u8) -> Counts {
        self.0.get(usize::from(database)).copied().unwrap_or_default()
    }

    /// Sets those of one database.
    pub fn set(&mut self, database: u8, counts: Counts) {
        self.0.get_mut(usize::from(database)).into_iter().for_each(|of| *of = counts);
    }

    /// Those of all databases together.
    pub fn total(&self) -> Counts {
        self.0.iter().fold(Counts::default(), |mut sum, one| {
            sum += *one;
            sum
        })
    }

    /// Each database with its counts.
    pub fn iter(&self) -> impl Iterator<Item = (u8, Counts)> {
        (0..).zip(self.0)
    }

    /// Does what an effect says of counts.
    pub fn apply(&mut self, effect: &Effect) {
        match *effect {
            Effect::Count { database, keys, expires } => self.set(database, self.of(database).changed_by(keys, expires)),
            Effect::ResetCounts { database } => self.set(database, Counts::default()),
            _ => {}
        }
    }
}

impl AddAssign for AllCounts {
    fn add_assign(&mut self, other: AllCounts) {
        for (sum, one) in self.0.iter_mut().zip(other.0) {
            *sum += one;
        }
    }
}
