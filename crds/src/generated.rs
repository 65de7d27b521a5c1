//! The definitions as YAML: what `generated/` holds, and what the chart `strata-crds` is made of.

use crate::{KVBackup, KVCluster, KVLoad, KVObjectStore, KVRestore, KVScheduledBackup};
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::core::CustomResourceExt;
use serde_json::Value;

/// Fields of a spec whose own fields have types of Kubernetes. With the descriptions of those, a definition is too large for `kubectl apply`.
const EMBEDDING: [&str; 2] = ["podTemplate", "networkPolicy"];

/// The definition of every kind, and the name of its file without the ending.
pub fn definitions() -> Vec<(&'static str, CustomResourceDefinition)> {
    let all = [
        ("kvbackups", KVBackup::crd()),
        ("kvclusters", KVCluster::crd()),
        ("kvloads", KVLoad::crd()),
        ("kvobjectstores", KVObjectStore::crd()),
        ("kvrestores", KVRestore::crd()),
        ("kvscheduledbackups", KVScheduledBackup::crd()),
    ];
    let unwrapped = |definition: CustomResourceDefinition| {
        let mut value = serde_json::to_value(definition).expect("a definition is JSON");
        unwrap_descriptions(&mut value);
        bound_ports(&mut value);
        allow_integer_resources(&mut value);
        for field in EMBEDDING {
            let fields =
                value.pointer_mut(&format!("/spec/versions/0/schema/openAPIV3Schema/properties/spec/properties/{field}/properties"));
            fields.and_then(Value::as_object_mut).into_iter().flat_map(|fields| fields.values_mut()).for_each(drop_inner_descriptions);
        }
        serde_json::from_value(value).expect("it is a definition still")
    };
    all.into_iter().map(|(name, definition)| (name, unwrapped(definition))).collect()
}

/// Puts each paragraph of the descriptions on one line: `kubectl explain` wraps them by itself, and keeps every newline that is in them.
fn unwrap_descriptions(value: &mut Value) {
    match value {
        Value::Object(fields) => fields.iter_mut().for_each(|(name, field)| match field {
            Value::String(text) if name == "description" => {
                *text = text.split("\n\n").map(|paragraph| paragraph.replace('\n', " ")).collect::<Vec<_>>().join("\n\n");
            }
            field => unwrap_descriptions(field),
        }),
        Value::Array(items) => items.iter_mut().for_each(unwrap_descriptions),
        _ => {}
    }
}

/// Bounds ports that may be a name, too. Their schema takes any integer, and one that the operator cannot decode would fail its list of all clusters.
fn bound_ports(value: &mut Value) {
    match value {
        Value::Object(fields) => fields.iter_mut().for_each(|(name, field)| {
            if name == "port" && field["x-kubernetes-int-or-string"] == true {
                (field["minimum"], field["maximum"]) = (1.into(), u16::MAX.into());
            }
            bound_ports(field);
        }),
        Value::Array(items) => items.iter_mut().for_each(bound_ports),
        _ => {}
    }
}

/// Lets CPU and memory be integers, as in a pod. Other sizes are written with a unit.
fn allow_integer_resources(definition: &mut Value) {
    let resources = "/spec/versions/0/schema/openAPIV3Schema/properties/spec/properties/resources";
    for (bound, name) in [("requests", "cpu"), ("requests", "memory"), ("limits", "cpu"), ("limits", "memory")] {
        if let Some(Value::Object(field)) = definition.pointer_mut(&format!("{resources}/properties/{bound}/properties/{name}")) {
            field.remove("type");
            field.insert("x-kubernetes-int-or-string".to_owned(), true.into());
        }
    }
}

/// Keeps the description of a schema, and drops those of its parts.
fn drop_inner_descriptions(schema: &mut Value) {
    for inner in schema.as_object_mut().into_iter().flat_map(|fields| fields.values_mut()) {
        if let Some(fields) = inner.as_object_mut() {
            fields.retain(|name, field| name != "description" || !field.is_string());
        }
        drop_inner_descriptions(inner);
    }
}

/// A definition as its file holds it.
pub fn yaml(definition: &CustomResourceDefinition) -> String {
    let text = serde_yaml_ng::to_string(definition).expect("a definition is YAML");
    format!("# Generated from crds/src; `UPDATE=1 cargo test -p strata-crds` writes it anew.\n{text}")
}
