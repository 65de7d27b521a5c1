//! Parts of a cluster's status that the recorded decisions do not show.

use crate::decide::seen_after;
use strata_operator::{decide::decide, observation::Observation};

#[test]
fn an_archive_can_be_added_only_where_every_node_says_so() {
    let founded = "pod orders-a-0 holds a1\npod orders-b-0 holds b1\npod orders-c-0 holds c1\n> pass\n> pass\n> pass\n> pass\n";
    let mut seen = seen_after(&format!("{founded}pod orders-c-0 silent"));
    assert_eq!(decide(&seen).status.adding_archive, Some(strata_crds::AddingArchive::Possible), "the silent node said so before");
    seen.reports.get_mut("orders-b-0").expect("it reports").may_add_archive = false;
    seen.cluster.status = Some(decide(&seen).status);
    assert_eq!(seen.cluster.status.as_ref().and_then(|status| status.adding_archive), None);
    seen.reports.remove("orders-b-0");
    assert_eq!(decide(&seen).status.adding_archive, None, "silence is no consent");
}

#[test]
fn a_changed_setting_is_progressing_before_any_pod_is_outdated() {
    let founded = "pod orders-a-0 holds a1\npod orders-b-0 holds b1\npod orders-c-0 holds c1\n".to_owned() + &"> pass\n".repeat(12);
    let progressing = |seen: &Observation| {
        let status = decide(seen).status;
        assert_eq!(status.update, None);
        status.conditions.into_iter().find(|condition| condition.type_ == "Progressing").expect("it has the condition").status
    };
    let mut seen = seen_after(&founded);
    assert_eq!(progressing(&seen), "False", "{:?}", decide(&seen).status.waiting);
    assert_eq!(progressing(&seen_after(&format!("{founded}leases false"))), "True");
    seen.sets.values_mut().for_each(|set| set.is_unobserved = true);
    assert_eq!(progressing(&seen), "True");
}
