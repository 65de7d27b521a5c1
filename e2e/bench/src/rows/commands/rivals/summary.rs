//! The closing lines of the row `rivals`.

use super::servers::Kind;
use std::collections::BTreeMap;

/// The load that is GET without a pipeline.
const GET: &str = "string_read_p1";

/// Our operations per CPU second over those of another server, with the name of each load.
type Ratios = Vec<(f64, String)>;

/// The ratios of each pair of servers, for reads and for writes.
#[derive(Default)]
pub(super) struct Summary(BTreeMap<(Kind, Kind, &'static str), Ratios>);

impl Summary {
    pub(super) fn add(&mut self, (ours, other): (Kind, Kind), access: &'static str, load: &str, ratio: f64) {
        self.0.entry((ours, other, access)).or_default().push((ratio, load.to_owned()));
    }

    pub(super) fn lines(self) -> Vec<String> {
        let mut lines = Vec::new();
        for ((ours, other, access), mut ratios) in self.0 {
            ratios.sort_by(|one, other| one.0.total_cmp(&other.0));
            let (head, (lowest, load)) = (format!("{access}s {ours}/{other}"), &ratios[0]);
            let mean = (ratios.iter().map(|(ratio, _)| ratio.ln()).sum::<f64>() / ratios.len() as f64).exp();
            lines.push(format!("{head} mean={mean:.2} lowest={lowest:.2} ({load}; for each second of server CPU)"));
            if other.is_kvrocks() {
                lines.push(format!("{head} below 1.0: {}", list(&ratios[..ratios.partition_point(|(ratio, _)| *ratio < 1.0)])));
            } else if matches!(other, Kind::Baseline | Kind::ClusterPort) {
                lines.push(format!("{head} each: {}", list(&ratios)));
            } else if let Some((ratio, _)) = ratios.iter().find(|(_, load)| load == GET) {
                lines.push(format!("{head} GET without a pipeline: {ratio:.2}"));
            }
        }
        lines
    }
}

fn list(ratios: &[(f64, String)]) -> String {
    let words: Vec<String> = ratios.iter().map(|(ratio, load)| format!("{load}={ratio:.2}")).collect();
    if words.is_empty() { "none".to_owned() } else { words.join(" ") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn losses_to_kvrocks_and_get_beside_valkey_are_named() {
        let mut summary = Summary::default();
        for other in [Kind::Kvrocks, Kind::Valkey] {
            summary.add((Kind::Standalone, other), "read", GET, 8.0);
            summary.add((Kind::Standalone, other), "read", "set_read_p1", 0.5);
        }
        let expected = [
            "reads standalone/kvrocks mean=2.00 lowest=0.50 (set_read_p1; for each second of server CPU)",
            "reads standalone/kvrocks below 1.0: set_read_p1=0.50",
            "reads standalone/valkey mean=2.00 lowest=0.50 (set_read_p1; for each second of server CPU)",
            "reads standalone/valkey GET without a pipeline: 8.00",
        ];
        assert_eq!(summary.lines(), expected);
    }
}
