//! Metrics, alert rules, runbooks and dashboard agree with each other.

use serde_json::Value;
use std::{collections::BTreeSet, process::Command};
use strata_e2e::{
    harness::kubernetes::prometheus::{items, text},
    place::repository,
};
use strata_node::shell::admin::metrics::METRICS as NODE;
use strata_operator::metrics::METRICS as OPERATOR;
use strata_telemetry::metrics::Metric;

const RULES: &str = "charts/strata/monitoring/rules.yaml";
const RULE_TESTS: &str = "e2e/tests/monitoring/rules.yaml";
const DASHBOARD: &str = "charts/strata/monitoring/dashboard.json";

/// What the PodMonitors add to the labels of a metric.
const TARGET_LABELS: [&str; 5] = ["job", "namespace", "cluster", "pod", "uid"];

fn read(path: &str) -> String {
    std::fs::read_to_string(repository().join(path)).unwrap_or_else(|error| panic!("{path}: {error}"))
}

fn table<F>(metrics: &[Metric<F>]) -> String {
    let row = |Metric { name, kind, labels, help, .. }: &Metric<F>| format!("| `{name}` | {kind} | {} | {help} |\n", labels.join(", "));
    format!("| name | type | labels | meaning |\n| --- | --- | --- | --- |\n{}", metrics.iter().map(row).collect::<String>())
}

/// The labels of the series of this name, if one of the metrics has it.
fn labels_of<F>(metrics: &[Metric<F>], series: &str) -> Option<Vec<&'static str>> {
    metrics.iter().find_map(|metric| match (metric.kind, series.strip_prefix(metric.name)?) {
        ("histogram", "_bucket") => Some([metric.labels, &["le"]].concat()),
        ("histogram", "_sum" | "_count") | ("gauge" | "counter", "") => Some(metric.labels.to_vec()),
        _ => None,
    })
}

#[test]
fn the_reference_lists_every_metric() -> Result<(), String> {
    let page = format!(
        "# Metrics\n\n<!-- Written from the `metrics.rs` of node and operator: `UPDATE=1 cargo test --workspace --test monitoring` writes it anew. -->\n\n\
         [Monitoring](../guides/monitoring.md) says how to scrape them.\n\n## Storage node\n\n\
         `/metrics` on port 9121. The PodMonitor adds the labels `namespace`, `cluster`, `pod` and `uid`.\n\n{}\n## Operator\n\n\
         `/metrics` on port 8080. Where `namespace` is listed, it is that of the object.\n\n{}",
        table(NODE),
        table(OPERATOR)
    );
    strata_golden::compare(repository().join("docs/src/reference/metrics.md"), &page)
}

#[test]
fn rules_and_dashboard_name_only_metrics_and_labels_that_exist() {
    for path in [RULES, RULE_TESTS, DASHBOARD] {
        let file = read(path);
        assert!(file.contains("strata_"), "{path} names no metric");
        for rest in file.match_indices("strata_").map(|(at, _)| &file[at..]) {
            let (name, rest) = rest.split_at(rest.find(|letter: char| letter != '_' && !letter.is_alphanumeric()).unwrap_or(rest.len()));
            let labels = labels_of(NODE, name).or(labels_of(OPERATOR, name)).unwrap_or_else(|| panic!("{path}: nothing exports {name}"));
            let matchers = rest.strip_prefix('{').and_then(|rest| rest.split('}').next()).unwrap_or_default();
            for (label, _) in matchers.split(',').filter_map(|matcher| matcher.trim().split_once(['=', '!'])) {
                assert!(labels.contains(&label) || TARGET_LABELS.contains(&label), "{path}: {name} has no label {label}");
            }
        }
    }
}

#[test]
fn every_alert_has_a_runbook_and_a_test() {
    let rules: Value = serde_yaml_ng::from_str(&read(RULES)).expect("rules are YAML");
    assert_eq!(items(&rules["groups"]).count(), 1, "the chart renders one group");
    let mut pages = BTreeSet::from([repository().join("docs/src/runbooks/README.md")]);
    for rule in items(&rules["groups"][0]["rules"]) {
        let (name, runbook) = (text(&rule["alert"]), text(&rule["annotations"]["runbook_url"]));
        assert_eq!(runbook, format!("docs/src/runbooks/{name}.md"));
        assert!(read(RULE_TESTS).contains(&format!("alertname=\"{name}\"")), "no test in {RULE_TESTS} fires {name}");
        let row = format!("({name}.md) | {} |", text(&rule["labels"]["severity"]));
        assert!(read("docs/src/runbooks/README.md").contains(&row), "the list of runbooks lacks {row}");
        pages.insert(repository().join(runbook));
    }
    assert_eq!(pages, strata_golden::files(repository().join("docs/src/runbooks"), ".md").into_iter().collect());
}

#[test]
fn rules_fire_when_they_should_and_only_then() {
    let ran = Command::new("promtool").args(["test", "rules", RULE_TESTS]).current_dir(repository()).output();
    let ran = ran.expect("promtool runs: `make deps` installs it");
    assert!(ran.status.success(), "{}{}", String::from_utf8_lossy(&ran.stdout), String::from_utf8_lossy(&ran.stderr));
}
