//! Every YAML example of the book, the README and `crds/examples` is valid: for `helm lint`, for kubeconform, and for the API server.
//!
//! | an example | is taken as |
//! | --- | --- |
//! | has `kind` | an object |
//! | has `spec`, or is indented | a part of a KVCluster |
//! | has `services` or `scrape_configs` | a file of Docker Compose or Prometheus, which only has to parse |
//! | anything else | values of the chart, whose objects are checked in turn |

use crate::world::World;
use serde::Deserialize;
use serde_json::{Value, json};
use std::{collections::BTreeSet, fs, path::PathBuf, time::Duration};
use strata_e2e::{
    failure::Failure,
    harness::{
        kubernetes::{
            command::Call,
            manifest::{archived, manifest},
        },
        programs::target_directory,
    },
    place::repository,
    say::say,
};

const KUBECONFORM: &str = "v0.7.0";

/// API groups whose definitions the lab does not have.
const FOREIGN: [&str; 2] = ["cert-manager.io/", "monitoring.coreos.com/"];

/// How long one program may take, a build included.
const DEADLINE: Duration = Duration::from_secs(300);

/// Builds kubeconform once. The first call must be made outside of the lab, where modules can be fetched.
pub async fn kubeconform() -> Result<PathBuf, Failure> {
    let folder = target_directory()?.join(format!("kubeconform-{KUBECONFORM}"));
    if !folder.join("kubeconform").exists() {
        let module = format!("github.com/yannh/kubeconform/cmd/kubeconform@{KUBECONFORM}");
        Call::new("go", &["install", &module], DEADLINE).variable("GOBIN", &folder.display().to_string()).run().await?;
    }
    Ok(folder.join("kubeconform"))
}

pub async fn documented_examples_are_valid(world: &mut World) -> Result<(), Failure> {
    let root = repository().display().to_string();
    let files = Call::new("git", &["-C", &root, "ls-files", "README.md", "docs/*.md", "crds/examples/*.yaml"], DEADLINE).run().await?;
    let (mut objects, mut count) = (render("strata", &json!({})).await?, 0);
    for file in files.lines() {
        let text = fs::read_to_string(repository().join(file)).map_err(Failure::of(format!("read {file}")))?;
        for example in if file.ends_with(".md") { blocks(&text) } else { vec![text] } {
            objects.extend(objects_of(&example).await.map_err(Failure::of(format!("use an example of {file}")))?);
            count += 1;
        }
    }
    Failure::unless(count >= 30, || format!("only {count} examples were found"))?;
    let foreign = objects.extract_if(.., |object| FOREIGN.iter().any(|group| field(object, "apiVersion").starts_with(group))).count();
    objects.iter_mut().for_each(|object| object["metadata"]["namespace"] = json!("examples"));
    let distinct: BTreeSet<String> = objects.iter().map(|object| format!("---\n{object}\n")).collect();
    let all: String = distinct.into_iter().collect();

    let conform = Call::new(kubeconform().await?, &["-summary", "-schema-location", &schemas(world, &objects).await?], DEADLINE);
    let said = conform.clone().input(&all).say().await?;
    Failure::unless(said.status.success(), || format!("kubeconform: {}{}", said.output, said.errors))?;
    let misspelt = conform.input(manifest("misspelt", "  podTemplate: {sidecars: [{name: a, imgae: b}]}\n")).say().await?;
    Failure::unless(misspelt.output.contains("imgae"), || format!("kubeconform misses a typo: {}", misspelt.output))?;

    world.kube.kubectl(&["create", "namespace", "examples"]).await?;
    world.kube.kubectl_with(&["create", "--dry-run=server", "--filename", "-"], &all).await?;
    render("strata-crds", &json!({})).await?;
    world.kube.kubectl(&["apply", "--dry-run=server", "--filename", &format!("{root}/crds/generated")]).await?;
    say(format!("documented_examples: {count} clean, {foreign} objects of other projects not checked; {}", said.output.trim()));

    for (values, words) in [
        (json!({"replica": 2}), "replica"),
        (json!({"watchNamespaces": ["default", "shop"]}), "a namespace of its own"),
        (json!({"s3": {"serviceAccounts": ["strata"]}}), "own ServiceAccount"),
    ] {
        let refusal = render("strata", &values).await.err().map(|failure| failure.to_string()).unwrap_or_default();
        Failure::unless(refusal.contains(words), || format!("the chart does not refuse {values} with {words:?}: {refusal}"))?;
    }
    Ok(())
}

/// The fenced YAML of a page, and what its commands give to kubectl as here-documents.
fn blocks(page: &str) -> Vec<String> {
    // As the shell of the tutorial would.
    let page = page.replace("$before", "2026-03-01T12:00:00Z");
    let (mut lines, mut found) = (page.lines(), Vec::new());
    while let Some(first) = lines.next() {
        if first.trim() == "```yaml" || (first.contains("kubectl") && first.contains("<<") && first.contains("EOF")) {
            let indent = first.len() - first.trim_start().len();
            let block = lines.by_ref().take_while(|line| !matches!(line.trim(), "```" | "EOF"));
            found.push(block.map(|line| format!("{}\n", line.get(indent..).unwrap_or_default())).collect());
        }
    }
    found
}

async fn objects_of(example: &str) -> Result<Vec<Value>, Failure> {
    let mut objects = Vec::new();
    for document in documents(example)? {
        if document["kind"].is_string() {
            objects.push(document);
        } else if let Some(part) = document.get("spec").or(example.starts_with(' ').then_some(&document)) {
            let mut cluster = documents(&manifest("orders", &archived("  auth: {passwordSecretRef: {name: password}}\n")))?.remove(0);
            merge(&mut cluster["spec"], part);
            objects.push(cluster);
        } else if document["services"].is_null() && document["scrape_configs"].is_null() {
            objects.extend(render("strata", &document).await?);
        }
    }
    Ok(objects)
}

fn merge(whole: &mut Value, part: &Value) {
    match part {
        Value::Object(fields) if whole.is_object() => fields.iter().for_each(|(name, field)| merge(&mut whole[name], field)),
        _ => whole.clone_from(part),
    }
}

/// The objects of a chart that `helm lint` has no complaint about.
pub async fn render(chart: &str, values: &Value) -> Result<Vec<Value>, Failure> {
    let path = repository().join("charts").join(chart).display().to_string();
    let helm = |verb, argument| {
        Call::new("helm", &[verb, argument, &path, "--values=-", "--kube-version=1.30.0"], DEADLINE).input(values.to_string())
    };
    let rendered = helm("template", chart).run().await?;
    helm("lint", "--strict").run().await?;
    documents(&rendered)
}

/// Writes the API server's schema of each kind as kubeconform wants it; gives the pattern of their paths.
async fn schemas(world: &World, objects: &[Value]) -> Result<String, Failure> {
    for (version, kind) in objects.iter().map(|object| (field(object, "apiVersion"), field(object, "kind"))).collect::<BTreeSet<_>>() {
        let url = format!("/openapi/v3/{}/{version}", if version.contains('/') { "apis" } else { "api" });
        let mut api: Value = serde_json::from_str(&world.kube.kubectl(&["get", "--raw", &url]).await?).map_err(Failure::of(url))?;
        forbid_unknown_fields(&mut api["components"]);
        let mut names = api["components"]["schemas"].as_object().into_iter().flat_map(|schemas| schemas.keys());
        let name =
            names.find(|name| name.ends_with(&format!(".{kind}"))).ok_or_else(|| Failure::broken(format!("{version} has no {kind}")))?;
        let schema = json!({"$ref": format!("#/components/schemas/{name}"), "components": api["components"]});
        fs::write(world.folder.join(format!("{}.json", kind.to_lowercase())), schema.to_string()).map_err(Failure::of("write a schema"))?;
    }
    Ok(format!("{}/{{{{.ResourceKind}}}}.json", world.folder.display()))
}

fn forbid_unknown_fields(schema: &mut Value) {
    let Some(fields) = schema.as_object_mut() else { return };
    fields.values_mut().for_each(forbid_unknown_fields);
    if fields.contains_key("properties") {
        fields.entry("additionalProperties").or_insert(json!(false));
    }
}

pub fn documents(text: &str) -> Result<Vec<Value>, Failure> {
    let all = serde_yaml_ng::Deserializer::from_str(text).map(Value::deserialize).filter(|document| !matches!(document, Ok(Value::Null)));
    all.collect::<Result<_, _>>().map_err(Failure::of("parse YAML"))
}

fn field<'a>(object: &'a Value, name: &str) -> &'a str {
    object[name].as_str().unwrap_or_default()
}
