//! Leaders move by the load that nodes report, and each move has an event with its figures.

use crate::decide::seen_after;
use strata_node_api::{Averages, NodeLoad, OrderKind, ShardLoad, ShardRole};
use strata_operator::{
    decide::{decide, is_news},
    decision::{Act, Decision},
    observation::Observation,
};

fn steady(figure: u64) -> Averages {
    Averages { one_minute: figure, ten_minutes: figure }
}

/// Nine shards, three on each node. Those of `orders-a-0` have so much work each, and keep it busy. The others have none.
fn loaded(work: u64) -> Observation {
    let mut script = "cluster with 9 shards\npod orders-a-0 holds a1\npod orders-b-0 holds b1\npod orders-c-0 holds c1\n".to_owned();
    script += &"> pass\n".repeat(6);
    script.extend((0..9).map(|shard| format!("shard {shard} led by {}\n", ["a1", "b1", "c1"][shard % 3])));
    let mut seen = seen_after(&(script + "> pass\n"));
    seen.cluster.spec.balance.load = true;
    for (pod, report) in &mut seen.reports {
        let (work, permille) = if pod == "orders-a-0" { (steady(work), steady(930)) } else { (steady(0), steady(80)) };
        report.uptime_millis = 3_600_000;
        report.load = Some(NodeLoad { cpu_permille: permille, loops_permille: vec![steady(50), permille] });
        for held in &mut report.shards {
            let load = ShardLoad { led_millis: 600_000, work, loop_work: steady(work.one_minute / 2), ..ShardLoad::default() };
            (held.shard_loop, held.load) = (Some(1), (held.role == ShardRole::Leader).then_some(load));
        }
    }
    seen
}

/// The event of each order to transfer a leader, without the shard's id.
fn moves(decision: &Decision) -> Vec<String> {
    let event = |act: &Act| match act {
        Act::Order { order, .. } => match order.order {
            OrderKind::TransferLeader { shard, .. } => Some(decision.load_moves[&shard].replace(&shard.to_string(), "S")),
            _ => None,
        },
        _ => None,
    };
    let events: Vec<String> = decision.acts.iter().filter_map(event).collect();
    assert_eq!(events.len(), decision.load_moves.len(), "every event has its order");
    events
}

#[test]
fn each_move_has_an_event_with_its_figures() {
    let event = |to: &str, work: u64| {
        format!(
            "transfer shard S from orders-a-0 to {to}: orders-a-0 is 93% busy and leads {work} units of work a second; \
             the shard has 9000, and the receiver 0"
        )
    };
    assert_eq!(moves(&decide(&loaded(9_000))), [event("orders-b-0", 27_000), event("orders-c-0", 18_000)]);
}

#[test]
fn an_event_names_the_busy_shard_loop() {
    let mut seen = loaded(9_000);
    seen.reports.values_mut().filter_map(|report| report.load.as_mut()).for_each(|load| load.cpu_permille = steady(100));
    let events = moves(&decide(&seen));
    assert!(events[0].contains(": shard loop 1 of orders-a-0 is 93% busy and leads 13500 units"), "{events:?}");
}

#[test]
fn nothing_moves_without_the_setting_or_the_figures_or_during_a_rollout() {
    let changes: [fn(&mut Observation); 4] = [
        |seen| seen.cluster.spec.balance.load = false,
        |seen| seen.reports.values_mut().for_each(|report| report.load = None),
        |seen| seen.reports.values_mut().flat_map(|report| &mut report.shards).for_each(|held| held.load = None),
        |seen| seen.pods.get_mut("orders-c-0").expect("it exists").is_outdated = true,
    ];
    for (nth, change) in changes.into_iter().enumerate() {
        let mut seen = loaded(9_000);
        change(&mut seen);
        assert_eq!(moves(&decide(&seen)), Vec::<String>::new(), "change {nth}");
    }
}

#[test]
fn the_status_does_not_follow_the_figures() {
    let status = decide(&loaded(9_000)).status;
    for work in [0, 9_500, u64::MAX] {
        let mut seen = loaded(work);
        seen.cluster.status = Some(status.clone());
        assert!(!is_news(&seen, &decide(&seen).status), "at {work}");
    }
}
