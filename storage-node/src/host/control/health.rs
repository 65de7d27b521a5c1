//! Health: whether every machine still takes turns. Control goes on gossiping while a loop hangs, so other nodes cannot tell.

use super::Control;
use crate::{
    host::{MachineId, env::Env},
    limits,
};
use strata_base::planted::{Mistake, planted};

impl Control {
    /// Why the process should be restarted, if it should.
    pub(crate) fn unhealthy<T>(&self, env: &Env<T>) -> Option<String> {
        let machine = *self.mail_ticks.keys().max_by_key(|machine| self.silent_ticks(**machine))?;
        let millis = self.silent_ticks(machine) * env.settings.tick_millis;
        let hangs = millis >= limits::MACHINE_SILENCE_MILLIS_MAX && !planted(Mistake::SilentLoopHidden);
        hangs.then(|| format!("the thread {machine} has not responded for {} s: the disk may hang", millis / 1_000))
    }

    /// For how long a machine has sent no mail. A pause of the whole process is one tick.
    pub(super) fn silent_ticks(&self, machine: MachineId) -> u64 {
        self.mail_ticks.get(&machine).map_or(0, |tick| self.state.tick - tick)
    }
}
