//! Runs two threads in every order that their preemption points allow. Only one runs at a time, so weaker memory orders are not explored.

use std::{
    sync::{Arc, Condvar, Mutex, MutexGuard},
    thread::{Builder, scope},
    time::Duration,
};

/// Plays one schedule.
pub(super) struct Scheduler {
    state: Mutex<State>,
    switched: Condvar,
}

#[derive(Default)]
struct State {
    /// At each point, whether the second thread goes on. Beyond its end the first does.
    schedule: Vec<bool>,
    points: usize,
    /// Whether it is the second thread's turn; none unless both are under way.
    turn: Option<bool>,
}

impl State {
    fn choose(&mut self) {
        self.points += 1;
        self.schedule.resize(self.schedule.len().max(self.points), false);
        self.turn = Some(self.schedule[self.points - 1]);
    }
}

/// Calls `play` for each schedule, depth first, and returns their number.
pub(super) fn explore(play: impl Fn(&Arc<Scheduler>)) -> usize {
    let (mut schedule, mut count) = (Vec::new(), 0);
    loop {
        let scheduler = Arc::new(Scheduler { state: Mutex::new(State { schedule, ..State::default() }), switched: Condvar::new() });
        play(&scheduler);
        (schedule, count) = (scheduler.schedule(), count + 1);
        let Some(last) = schedule.iter().rposition(|is_second| !is_second) else { return count };
        schedule.splice(last.., [true]);
    }
}

impl Scheduler {
    /// Runs both to their ends.
    pub(super) fn run(&self, first: impl FnOnce(), second: impl FnOnce() + Send) {
        self.lock().choose();
        scope(|scope| {
            Builder::new().name("second".to_owned()).spawn_scoped(scope, || self.run_as(true, second)).expect("a thread starts");
            self.run_as(false, first);
        });
    }

    /// Lets the schedule say which thread goes on.
    pub(super) fn preempt(&self) {
        let mut state = self.lock();
        let Some(is_second) = state.turn else { return };
        state.choose();
        if state.turn != Some(is_second) {
            self.switched.notify_one();
            self.await_turn(state, is_second);
        }
    }

    pub(super) fn schedule(&self) -> Vec<bool> {
        self.lock().schedule.clone()
    }

    fn run_as(&self, is_second: bool, run: impl FnOnce()) {
        self.await_turn(self.lock(), is_second);
        run();
        self.lock().turn = None;
        self.switched.notify_one();
    }

    fn await_turn(&self, state: MutexGuard<'_, State>, is_second: bool) {
        let waited = self.switched.wait_timeout_while(state, Duration::from_secs(60), |state| state.turn == Some(!is_second));
        assert!(!waited.expect("nobody panics").1.timed_out(), "the other thread reaches its next point");
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("nobody panics")
    }
}
