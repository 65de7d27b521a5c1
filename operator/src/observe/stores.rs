//! Reads KVObjectStores, and the Secrets and tokens with which their buckets are asked.

use crate::{
    bucket::Access,
    bucket_access::{self, Found},
    context::Context,
    error::Error,
    observation::{RestoreFact, StoreFact},
    origin::Trouble,
    reader::Reader,
};
use kube::ResourceExt;
use std::collections::{BTreeMap, BTreeSet};
use strata_archive::store::WebIdentity;
use strata_crds::{ErrorClass, KVCluster, KVObjectStore, KVObjectStoreSpec, Reference};

type Stores = (BTreeMap<String, StoreFact>, BTreeMap<String, Access>);

/// The object stores that a cluster refers to, and how they are asked.
pub(super) async fn of_cluster(
    context: &Context,
    reader: Reader<'_>,
    cluster: &KVCluster,
    restore: Option<&RestoreFact>,
) -> Result<Stores, Error> {
    let archive = cluster.archive_store_name().cloned();
    let declared = cluster.spec.archive.as_ref().map(|archive| archive.object_store_ref.name.clone());
    let source = restore.and_then(|fact| fact.found.as_ref()).map(|restore| restore.spec.source.object_store_ref.name.clone());
    let second = cluster.spec.bootstrap.source_store_ref.as_ref().map(|store| store.name.clone());
    let (mut facts, mut all) = Stores::default();
    for name in [archive.clone(), declared, source, second.clone()].into_iter().flatten().collect::<BTreeSet<String>>() {
        let (fact, access) = store(context, reader, &name).await?;
        all.extend(access.map(|access| (name.clone(), access)));
        facts.insert(name, fact);
    }
    // A clone that is lost before it is independent is restored from both stores.
    if let Some(second) = second.and_then(|name| all.get(&name).cloned())
        && let Some(own) = archive.and_then(|name| all.get_mut(&name))
    {
        own.version = format!("{},{}", own.version, second.version);
        own.source = Some(Box::new(second));
    }
    Ok((facts, all))
}

/// A KVObjectStore by its name, and how it is asked.
pub async fn store(context: &Context, reader: Reader<'_>, name: &str) -> Result<(StoreFact, Option<Access>), Error> {
    let Some(found) = reader.get::<KVObjectStore>(name).await? else {
        let message = format!("the KVObjectStore {name} does not exist: create it, or correct the reference");
        return Ok((StoreFact { spec: None, problem: Some((ErrorClass::ReferenceMissing, message)), verified: None }, None));
    };
    let access = access(context, reader, &found.spec).await?;
    let (verified, failed) = bucket_access::unverified_change(&found);
    let problem = access.as_ref().err().cloned().or(failed);
    // An inquiry that fails must begin anew when the store is corrected, or replaced.
    let settings = format!("{}/{}", found.uid().unwrap_or_default(), found.metadata.generation.unwrap_or_default());
    let access = access.ok().map(|access| Access { version: format!("{settings}/{}", access.version), ..access });
    Ok((StoreFact { spec: Some(found.spec), problem, verified }, access))
}

/// How to ask a bucket, or why it cannot be asked.
pub async fn access(context: &Context, reader: Reader<'_>, spec: &KVObjectStoreSpec) -> Result<Result<Access, Trouble>, Error> {
    let mut found = Found::default();
    for Reference { name } in spec.credentials_secret_ref.iter().chain(&spec.ca_secret_ref) {
        found.secrets.extend(reader.secret(name).await?.map(|secret| (name.clone(), secret.versioned())));
    }
    if let Some(identity) = &spec.web_identity {
        let account = &identity.service_account_name;
        found.role = Some(match context.tokens.get(&context.sources.api(), account, identity.audience()).await {
            Ok(token) => Ok(WebIdentity { role_arn: identity.role_arn.clone(), token, sts_endpoint: identity.sts_endpoint.clone() }),
            Err(kube::Error::Api(status)) if status.code == 404 => {
                Err((ErrorClass::ReferenceMissing, format!("the ServiceAccount {account} does not exist: create it")))
            }
            Err(kube::Error::Api(status)) if status.code == 403 => {
                let message = format!("the operator may not use the ServiceAccount {account}: add it to s3.serviceAccounts of its chart");
                Err((ErrorClass::AccessDenied, message))
            }
            Err(error) => return Err(error.into()),
        });
    }
    Ok(bucket_access::decide(spec, &found, &context.settings.namespace, &context.settings.ambient_buckets))
}
