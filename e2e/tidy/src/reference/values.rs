//! The values of the operator's chart, from its schema and its defaults.

use super::{cell, head};
use serde_yaml_ng::Value;

/// The page of all values. The error names one that lacks a description or a default.
pub fn values(schema: &str, defaults: &str) -> Result<String, String> {
    let read = |text| serde_yaml_ng::from_str::<Value>(text).map_err(|error| error.to_string());
    let mut out = head("Values of the chart", "`charts/strata/`");
    out.push_str(
        "These configure the operator. Storage nodes are configured by their [KVCluster](resources.md). Unknown values are rejected.\n\n",
    );
    out.push_str("| value | default | what |\n| --- | --- | --- |\n");
    rows("", &read(schema)?, &read(defaults)?, &mut out)?;
    Ok(out)
}

fn rows(prefix: &str, schema: &Value, defaults: &Value, out: &mut String) -> Result<(), String> {
    for (name, field) in schema["properties"].as_mapping().into_iter().flatten().filter(|(name, _)| *name != "global") {
        let path = format!("{prefix}{}", name.as_str().unwrap_or_default());
        let default = defaults.get(name).ok_or_else(|| format!("{path} is missing from values.yaml"))?;
        if field["properties"].as_mapping().is_some_and(|parts| parts.values().any(|part| part["description"].is_string())) {
            rows(&format!("{path}."), field, default, out)?;
        } else {
            let says = field["description"].as_str().ok_or_else(|| format!("{path} has no description in values.schema.json"))?;
            out.push_str(&format!("| `{path}` | `{}` | {} |\n", cell(&serde_json::to_string(default).unwrap_or_default()), cell(says)));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bad_a_value_has_no_description_or_no_default() {
        let schema = "properties: {image: {properties: {tag: {description: Tag.}, digest: {}}}}";
        assert_eq!(values(schema, "image: {}"), Err("image.tag is missing from values.yaml".to_owned()));
        assert_eq!(values(schema, "image: {tag: a, digest: b}"), Err("image.digest has no description in values.schema.json".to_owned()));
    }
}
