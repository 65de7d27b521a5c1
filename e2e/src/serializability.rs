//! Strict serializability, for keys whose values tell how often they were written.

use std::collections::BTreeSet;

/// Each write of an account adds this much, beside its amount.
pub const VERSION: i64 = 1 << 20;

/// The version and the balance in the value of an account.
pub fn split_value(value: i64) -> (i64, i64) {
    let version = (value + VERSION / 2).div_euclid(VERSION);
    (version, value - version * VERSION)
}

/// An operation that got its replies.
#[derive(Debug)]
pub struct Done {
    /// When it was sent, in any unit.
    pub since: u64,
    /// When it was answered.
    pub until: u64,
    /// Each of its keys, with its place among the operations on that key.
    pub places: Vec<(usize, Place)>,
}

/// The write that made a version comes before those who read it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Place {
    /// How often the key had been written then.
    pub version: i64,
    /// Otherwise it is the last of those writes.
    pub is_read: bool,
}

/// Looks for one order of all operations that agrees with the order of each key, and with real time.
pub fn check(history: &[Done]) -> Result<(), String> {
    let numbered = || history.iter().enumerate();
    let mut places: BTreeSet<_> = numbered().flat_map(|(nth, done)| done.places.iter().map(move |(key, at)| (*key, *at, nth))).collect();
    let mut starts: BTreeSet<_> = numbered().map(|(nth, done)| (done.since, nth)).collect();
    let mut ends: BTreeSet<_> = numbered().map(|(nth, done)| (done.until, nth)).collect();
    let mut neighbours = places.iter().zip(places.iter().skip(1));
    if let Some((one, next)) = neighbours.find(|(one, next)| (one.0, one.1) == (next.0, next.1) && !one.1.is_read) {
        return Err(format!("two writes have made one version: {:?} and {:?}", history[one.2], history[next.2]));
    }
    while let Some(&(first_end, _)) = ends.first() {
        let first_of = |key: usize| places.range((key, Place { version: i64::MIN, is_read: false }, 0)..).next().map(|(_, at, _)| *at);
        let candidates = || starts.range(..=(first_end, usize::MAX)).map(|(_, nth)| *nth);
        let Some(nth) = candidates().find(|nth| history[*nth].places.iter().all(|(key, at)| first_of(*key) == Some(*at))) else {
            return Err(format!(
                "none of these can be the next: {:.2000}",
                format!("{:?}", Vec::from_iter(candidates().map(|nth| &history[nth])))
            ));
        };
        let done = &history[nth];
        done.places.iter().for_each(|(key, at)| _ = places.remove(&(*key, *at, nth)));
        starts.remove(&(done.since, nth));
        ends.remove(&(done.until, nth));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn done(since: u64, until: u64, places: &[(usize, i64, char)]) -> Done {
        let place = |&(key, version, kind): &(usize, i64, char)| (key, Place { version, is_read: kind == 'r' });
        Done { since, until, places: places.iter().map(place).collect() }
    }

    #[test]
    fn write_skew_lost_updates_and_stale_reads_are_refused() {
        let transfer = || done(0, 9, &[(0, 1, 'w'), (1, 1, 'w')]);
        assert_eq!(check(&[transfer(), done(1, 2, &[(0, 0, 'r')]), done(3, 4, &[(1, 1, 'r')])]), Ok(()));
        assert!(check(&[transfer(), done(1, 2, &[(0, 1, 'r')]), done(3, 4, &[(1, 0, 'r')])]).is_err());
        assert!(check(&[transfer(), done(1, 2, &[(0, 1, 'w')])]).is_err());
        assert!(check(&[done(0, 9, &[(0, 0, 'r'), (1, 1, 'w')]), done(0, 9, &[(0, 1, 'w'), (1, 0, 'r')])]).is_err());
    }
}
