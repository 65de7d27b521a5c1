//! Finds out whether the namespace would refuse pods with the default requests.

use crate::{error::Error, names::DEFAULT_REQUESTS, observation::Observation, reader::Reader};
use k8s_openapi::{api::core::v1::LimitRangeItem, apimachinery::pkg::api::resource::Quantity};
use std::collections::BTreeMap;
use strata_crds::Size;

/// Asks only for a new cluster: afterwards its StatefulSets and pods show what was chosen.
pub(super) async fn forbid_default_requests(reader: Reader<'_>, seen: &Observation) -> Result<bool, Error> {
    if !seen.sets.is_empty() || !seen.pods.is_empty() || seen.cluster.spec.resources != Default::default() {
        return Ok(false);
    }
    match reader.limit_ranges().await {
        Ok(ranges) => Ok(ranges.into_iter().filter_map(|range| range.spec).any(|spec| spec.limits.iter().any(forbids))),
        // A Role that was written for an older operator lacks this right.
        Err(error) if error.is_forbidden() => Ok(false),
        Err(error) => Err(error),
    }
}

fn forbids(item: &LimitRangeItem) -> bool {
    DEFAULT_REQUESTS.iter().any(|&(name, request)| {
        let request = amount(request).expect("a default request is a quantity");
        let of = |amounts: &Option<BTreeMap<String, Quantity>>| amount(&amounts.as_ref()?.get(name)?.0);
        let limit = of(&item.default).or(of(&item.max));
        limit.is_some_and(|limit| limit < request)
            || of(&item.min).is_some_and(|min| min > request)
            || limit.zip(of(&item.max_limit_request_ratio)).is_some_and(|(limit, ratio)| limit > request * ratio)
    })
}

/// A quantity as the API server returns it, which writes fractions in thousandths.
fn amount(text: &str) -> Option<f64> {
    match text.strip_suffix('m') {
        Some(thousandths) => Some(thousandths.parse::<f64>().ok()? / 1_000.0),
        None => Size(text.to_owned()).quantity_bytes().map(|whole| whole as f64),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn each_bound_of_a_limit_range_can_forbid_the_default_requests() {
        for (mut item, expected) in [
            (json!({"default": {"memory": "256Mi"}, "max": {"memory": "1Gi"}}), true),
            (json!({"max": {"cpu": "50m"}}), true),
            (json!({"min": {"memory": "1G"}}), true),
            (json!({"default": {"cpu": "1"}, "maxLimitRequestRatio": {"cpu": "4"}}), true),
            (json!({"default": {"memory": "2Gi"}, "maxLimitRequestRatio": {"memory": "4"}}), false),
            (json!({"default": {"memory": "512Mi", "cpu": "2"}, "min": {"cpu": "100m"}}), false),
            (json!({"max": {"ephemeral-storage": "1Mi"}}), false),
        ] {
            item["type"] = json!("Container");
            let parsed: LimitRangeItem = serde_json::from_value(item.clone()).expect("it is an item of a LimitRange");
            assert_eq!(forbids(&parsed), expected, "{item}");
        }
    }
}
