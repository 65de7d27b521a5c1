//! How long the machine is busy without a pause: no command that needs it is answered meanwhile.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

const MINUTE_MICROS: u64 = 60_000_000;

/// The slowest turn of this minute and of the one before. The machine writes it, and others read it.
#[derive(Debug, Default)]
pub struct SlowestTurn {
    minute: AtomicU64,
    micros: AtomicU64,
    micros_before: AtomicU64,
}

impl SlowestTurn {
    /// A turn took from one moment to another, both in microseconds of one clock.
    pub fn note(&self, begun: u64, ended: u64) {
        let minute = ended / MINUTE_MICROS;
        let last = self.minute.swap(minute, Relaxed);
        if minute != last {
            let before = self.micros.swap(0, Relaxed);
            self.micros_before.store(if minute == last + 1 { before } else { 0 }, Relaxed);
        }
        self.micros.fetch_max(ended.saturating_sub(begun), Relaxed);
    }

    /// How long it took, in microseconds.
    pub fn micros(&self) -> u64 {
        self.micros.load(Relaxed).max(self.micros_before.load(Relaxed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_turn_is_forgotten_after_a_minute_or_two() {
        let slowest = SlowestTurn::default();
        let note = |minute: u64, micros| {
            slowest.note(minute * MINUTE_MICROS, minute * MINUTE_MICROS + micros);
            slowest.micros()
        };
        assert_eq!([note(0, 7), note(0, 900), note(0, 8)], [7, 900, 900]);
        assert_eq!([note(1, 5), note(2, 6), note(9, 1)], [900, 6, 1]);
    }
}
