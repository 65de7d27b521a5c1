//! Moving averages of a rate.

use strata_node_api::Averages;

/// The time constants of [`Averages`], in seconds.
const ONE_MINUTE: f64 = 60.0;
const TEN_MINUTES: f64 = 600.0;

/// An amount and the time in which it came, which fade together. So their quotient is right from the first moment on.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Fading {
    pub(super) amount: f64,
    pub(super) seconds: f64,
}

impl Fading {
    fn add(&mut self, amount: f64, seconds: f64, kept: f64) {
        *self = Fading { amount: (self.amount + amount) * kept, seconds: (self.seconds + seconds) * kept };
    }

    fn per_second(self) -> u64 {
        if self.seconds > 0.0 { (self.amount / self.seconds).round() as u64 } else { 0 }
    }
}

/// A rate over one and over ten minutes.
#[derive(Clone, Copy, Debug, Default)]
pub struct MovingAverages {
    pub(super) one_minute: Fading,
    pub(super) ten_minutes: Fading,
}

impl MovingAverages {
    /// The shares of the past that the two averages keep after so many seconds.
    pub(super) fn kept_after(seconds: f64) -> [f64; 2] {
        [ONE_MINUTE, TEN_MINUTES].map(|constant| (-seconds / constant).exp())
    }

    /// So much has come in the last so many seconds.
    pub fn add(&mut self, amount: f64, seconds: f64) {
        let [one_minute, ten_minutes] = MovingAverages::kept_after(seconds);
        self.one_minute.add(amount, seconds, one_minute);
        self.ten_minutes.add(amount, seconds, ten_minutes);
    }

    /// The amounts per second.
    pub fn per_second(&self) -> Averages {
        Averages { one_minute: self.one_minute.per_second(), ten_minutes: self.ten_minutes.per_second() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_steady_rate_is_right_at_once_and_a_change_arrives_by_the_time_constants() {
        let mut averages = MovingAverages::default();
        assert_eq!(averages.per_second(), Averages::default());
        averages.add(1_000.0, 0.0);
        assert_eq!(averages.per_second(), Averages::default());
        averages.add(4_000.0, 5.0);
        assert_eq!(averages.per_second(), Averages { one_minute: 1_000, ten_minutes: 1_000 });
        (0..7_200).for_each(|_| averages.add(1_000.0, 1.0));
        (0..60).for_each(|_| averages.add(0.0, 1.0));
        assert_eq!(averages.per_second(), Averages { one_minute: 368, ten_minutes: 905 });
    }
}
