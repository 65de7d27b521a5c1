//! Whose identity is used for a bucket, and what nodes get of it.

use strata_archive::{Place, store::Request};
use strata_crds::{ErrorClass, KVCluster, KVObjectStoreSpec};
use strata_golden::{compare, expect_all};
use strata_operator::{
    bucket::{self, Access},
    bucket_access::{Found, decide},
    observation::Defaults,
    origin::Trouble,
    resources::{Kept, Stores, configuration, objects},
};

fn store(fields: &str) -> KVObjectStoreSpec {
    serde_yaml_ng::from_str(&format!("{{{fields}}}")).expect("the spec of a KVObjectStore")
}

fn access(namespace: &str, fields: &str) -> Result<Access, Trouble> {
    let entries = [("accessKeyID", "id"), ("secretAccessKey", "hush")].map(|(key, text)| (key.to_owned(), text.to_owned())).into();
    let found = Found { secrets: [("keys".to_owned(), (entries, "1".to_owned()))].into(), role: None };
    decide(&store(fields), &found, namespace, &["shop=https://s3.us-east-1.amazonaws.com/ours".parse().expect("a grant")])
}

#[test]
fn ambient_credentials_are_lent_only_as_granted() {
    access("shop", "ambientCredentials: true, bucket: ours").expect("it is granted");
    for (namespace, place) in [
        ("other", "bucket: ours"),
        ("shop", "bucket: theirs"),
        ("shop", "bucket: ours, endpoint: 'https://example.com'"),
        ("shop", "bucket: ours, region: example.com/"),
    ] {
        let (class, message) = access(namespace, &format!("ambientCredentials: true, {place}")).expect_err(place);
        assert!(class == ErrorClass::AccessDenied && message.contains("s3.ambientBuckets"), "{message}");
    }
}

#[tokio::test]
async fn a_document_in_the_bucket_cannot_redirect_credentials() {
    for (identity, store, remedy) in [
        ("credentialsSecretRef: {name: keys}", "http://127.0.0.1:9", "copy the archive"),
        ("ambientCredentials: true", "https://s3.us-east-1.amazonaws.com", "s3.ambientBuckets"),
    ] {
        let access = access("shop", &format!("bucket: ours, {identity}")).expect("its own bucket may be asked");
        assert!(!format!("{access:?}").contains("hush"), "a secret is printed");
        let parent = bucket::objects(&access, &Place { store: store.to_owned(), bucket: "theirs".to_owned() });
        let error = parent.call(Request::get("OWNER")).await.expect_err("it is not asked");
        assert!(error.message.contains(remedy), "{error}");
    }
}

#[test]
fn what_is_missing_of_a_secret_is_named() {
    for (more, named) in [
        ("sessionToken: true", "keys lacks sessionToken"),
        ("caSecretRef: {name: keys}", "keys lacks ca.crt"),
        ("caSecretRef: {name: ca}", "ca does not exist"),
    ] {
        let (class, message) = access("shop", &format!("bucket: ours, credentialsSecretRef: {{name: keys}}, {more}")).expect_err(more);
        assert!(class == ErrorClass::SecretMissing && message.contains(named), "{message}");
    }
}

#[test]
fn nodes_get_the_files_that_their_settings_name() {
    let cluster = "{metadata: {name: orders, namespace: shop}, spec: {version: 0.1.0, nodes: 3, storage: {size: 1Gi}, archive: {objectStoreRef: {name: s3}}}}";
    let cluster: KVCluster = serde_yaml_ng::from_str(cluster).expect("a KVCluster");
    let defaults = Defaults { node_image: "strata".to_owned(), operator_namespace: None };
    let recorded = [
        "credentialsSecretRef: {name: keys}, sessionToken: true, caSecretRef: {name: ca}, encryption: {type: SSE-S3}",
        "webIdentity: {roleARN: 'arn:role', serviceAccountName: archive}, pathStyle: false, encryption: {type: SSE-KMS, kmsKeyID: ours}",
        "webIdentity: {roleARN: 'arn:role', serviceAccountName: archive, stsEndpoint: 'https://example.com'}",
        "ambientCredentials: true",
    ]
    .map(|fields| {
        let store = store(&format!("bucket: ours, {fields}"));
        let file = configuration(&cluster, Stores::of(Some(&store)));
        let section = file.split("\n\n").find(|section| section.starts_with("[archive]")).expect("there is an archive");
        let set = objects(&cluster, Stores::of(Some(&store)), &defaults, &Kept::default()).pop().expect("StatefulSets come last");
        let pod = &set.data["spec"]["template"]["spec"];
        let volume =
            pod["volumes"].as_array().into_iter().flatten().find(|volume| volume["name"] == "object-store").expect("it is mounted");
        format!("# {fields}\n{section}\nruns as {} with {volume}\n", pod["serviceAccountName"])
    });
    expect_all([compare("testdata/builders/identities.txt", &recorded.join("\n"))]);
}

#[test]
fn nodes_get_the_setting_for_bucket_keys() {
    let cluster = "{metadata: {name: orders, namespace: shop}, spec: {version: 0.1.0, nodes: 3, storage: {size: 1Gi}, archive: {objectStoreRef: {name: s3}}}}";
    let cluster: KVCluster = serde_yaml_ng::from_str(cluster).expect("a KVCluster");
    for value in [false, true] {
        let store =
            store(&format!("bucket: ours, credentialsSecretRef: {{name: keys}}, encryption: {{type: SSE-KMS, bucketKey: {value}}}"));
        let file = configuration(&cluster, Stores::of(Some(&store)));
        assert!(file.contains(&format!("\nbucket_key = {value}\n")), "{file}");
    }
}
