//! The CPU time of all scripts in one transaction, on a thread that others wait for. Each script also has a deadline of its own.

use std::time::Duration;

/// Maximum CPU time from the start of the second script to that of the last.
const TIME_MAX: Duration = Duration::from_millis(10);

/// Counts from the second script on, so that a lone script pays for no further reading of the clock.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) enum ScriptTime {
    #[default]
    NoScript,
    OneScript,
    Since(Duration),
}

impl ScriptTime {
    /// Notes that another script is about to run, and says whether there is time for it.
    pub(crate) fn may_begin(&mut self, clock: impl FnOnce() -> Duration) -> bool {
        match *self {
            ScriptTime::NoScript => *self = ScriptTime::OneScript,
            ScriptTime::OneScript => *self = ScriptTime::Since(clock()),
            ScriptTime::Since(start) => return clock() <= start + TIME_MAX,
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scripts_that_are_each_in_time_add_up() {
        let mut time = ScriptTime::default();
        assert_eq!([0, 5, 10, 15, 20].map(|ms| time.may_begin(|| Duration::from_millis(ms))), [true, true, true, true, false]);
    }
}
