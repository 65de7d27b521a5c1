//! Measures how busy the process and its shard loops are.

use super::HostHandle;
use crate::{
    host::{MachineId, MovingAverages},
    shell::{client::node_view::cpu_micros, runtime::resources::cpus_allowed},
};
use std::{
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};
use strata_node_api::NodeLoad;
use tokio::time::{MissedTickBehavior, interval};

const PERIOD: Duration = Duration::from_secs(5);

/// The share of time in which something is busy.
#[derive(Clone, Copy)]
struct Busy {
    /// All its busy time at the last look.
    micros: u64,
    permille: MovingAverages,
}

impl Busy {
    fn new(micros: u64) -> Busy {
        Busy { micros, permille: MovingAverages::default() }
    }

    /// In the last so many seconds, its busy time on so many CPUs has grown to `micros`.
    fn look(&mut self, micros: u64, cpus: f64, seconds: f64) {
        let busy_seconds = micros.saturating_sub(std::mem::replace(&mut self.micros, micros)) as f64 / 1e6;
        // A long turn is counted when it ends, and a CPU limit allows bursts.
        self.permille.add(1e3 * (busy_seconds / cpus).min(seconds), seconds);
    }
}

impl HostHandle {
    /// Keeps the load of the node's reports current, for as long as the process lives.
    pub async fn measure_load(self) {
        let process_micros = || {
            let (user, system) = cpu_micros();
            user + system
        };
        let ports = || self.inboxes.ports.iter().filter(|(id, _)| matches!(id, MachineId::Loop(_))).map(|(_, port)| port);
        let mut loops: Vec<Busy> = ports().map(|port| Busy::new(port.busy_micros.load(Relaxed))).collect();
        let (mut process, mut looked_ms, mut periods) = (Busy::new(process_micros()), self.clock.monotonic_ms(), interval(PERIOD));
        periods.set_missed_tick_behavior(MissedTickBehavior::Delay);
        periods.tick().await;
        loop {
            periods.tick().await;
            let now_ms = self.clock.monotonic_ms();
            let seconds = (now_ms - std::mem::replace(&mut looked_ms, now_ms)) as f64 / 1e3;
            // Kubernetes can change the limit of a running container.
            process.look(process_micros(), cpus_allowed(), seconds);
            loops.iter_mut().zip(ports()).for_each(|(busy, port)| busy.look(port.busy_micros.load(Relaxed), 1.0, seconds));
            let loops_permille = loops.iter().map(|busy| busy.permille.per_second()).collect();
            self.load.store(Some(Arc::new(NodeLoad { cpu_permille: process.permille.per_second(), loops_permille })));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn busy_time_is_a_share_of_the_cpus_that_are_allowed() {
        let permille = |micros: u64, cpus: f64| {
            let mut busy = Busy::new(7_000_000);
            busy.look(7_000_000 + micros, cpus, 5.0);
            busy.permille.per_second().one_minute
        };
        assert_eq!([permille(1_000_000, 0.25), permille(1_000_000, 4.0), permille(9_000_000, 1.0)], [800, 50, 1_000]);
    }
}
