//! From settings to a client of the SDK: whom it trusts, and where its credentials come from.

use super::{
    S3Settings,
    bounded::BoundedXml,
    classify::{chain, classify},
};
use crate::store::{Credentials, Encryption, ErrorClass, ObjectError, Source, WebIdentity};
use aws_config::{SdkConfig, default_provider::credentials::DefaultCredentialsChain};
use aws_credential_types::provider::{error::CredentialsError, future};
use aws_sdk_s3::{
    Client,
    config::{
        BehaviorVersion, Credentials as SdkCredentials, IdentityCache, ProvideCredentials, Region, RequestChecksumCalculation,
        ResponseChecksumValidation, SharedHttpClient, StalledStreamProtectionConfig, retry::RetryConfig, timeout::TimeoutConfig,
    },
};
use aws_smithy_http_client::{
    Connector,
    proxy::ProxyConfig,
    tls::{Provider, TlsContext, TrustStore, rustls_provider::CryptoMode},
};
use rustls::pki_types::{CertificateDer, pem::PemObject};
use std::time::Duration;

/// How long before its end a session is renewed: longer than a request takes.
const RENEWAL_MARGIN: Duration = Duration::from_secs(120);

/// Our name in the audit log of the store.
const SESSION: &str = "strata";

/// What a client was made from. When it changes, a new client is made.
#[derive(Debug, PartialEq)]
pub(super) struct Material {
    keys: Option<SdkCredentials>,
    ca: Option<String>,
}

impl Material {
    pub(super) fn read(settings: &S3Settings) -> Result<Material, ObjectError> {
        let keys = match &settings.credentials {
            Credentials::Keys { access_key_id, secret_access_key, session_token } => {
                let token = session_token.as_ref().map(secret).transpose()?;
                Some(SdkCredentials::new(secret(access_key_id)?, secret(secret_access_key)?, token, None, SESSION))
            }
            Credentials::WebIdentity(_) | Credentials::Ambient => None,
        };
        let ca = settings.options.ca.as_ref().map(Source::read).transpose();
        Ok(Material { keys, ca: ca.map_err(|message| ObjectError::new(ErrorClass::Tls, message))? })
    }
}

fn secret(source: &Source) -> Result<String, ObjectError> {
    source.read().map_err(|message| ObjectError::new(ErrorClass::AccessDenied, message))
}

pub(super) fn connect(settings: &S3Settings, material: &Material) -> Result<Client, ObjectError> {
    let region = Region::new(settings.region.clone());
    let public = SdkConfig::builder()
        .behavior_version(BehaviorVersion::latest())
        .region(region.clone())
        .retry_config(RetryConfig::disabled())
        .timeout_config(TimeoutConfig::builder().connect_timeout(settings.connect_timeout).operation_timeout(settings.deadline).build())
        .stalled_stream_protection(StalledStreamProtectionConfig::disabled())
        .build();
    let mut private = public.to_builder();
    private.set_http_client(material.ca.as_deref().map(trusting).transpose()?);
    let private = private.build();
    let config = aws_sdk_s3::config::Builder::from(&private)
        .endpoint_url(&settings.endpoint)
        .interceptor(BoundedXml)
        .force_path_style(!settings.options.is_virtual_host)
        .identity_cache(IdentityCache::lazy().buffer_time(RENEWAL_MARGIN).load_timeout(settings.deadline).build())
        .request_checksum_calculation(RequestChecksumCalculation::WhenRequired)
        .response_checksum_validation(ResponseChecksumValidation::WhenRequired);
    let config = match (&material.keys, &settings.credentials) {
        (Some(keys), _) => config.credentials_provider(keys.clone()),
        (None, Credentials::WebIdentity(identity)) => {
            // Amazon's STS is never checked against a private CA.
            let sts = identity.sts_endpoint.as_ref().map_or(public, |endpoint| private.to_builder().endpoint_url(endpoint).build());
            let sts = aws_sdk_sts::config::Builder::from(&sts).interceptor(BoundedXml).build();
            config.credentials_provider(Sessions::Role(aws_sdk_sts::Client::from_conf(sts), identity.clone()))
        }
        (None, _) => config.credentials_provider(Sessions::Ambient(region)),
    };
    Ok(Client::from_conf(config.build()))
}

/// An HTTP client like the SDK's own that trusts only these certificates.
fn trusting(pem: &str) -> Result<SharedHttpClient, ObjectError> {
    let malformed = || ObjectError::new(ErrorClass::Tls, "the CA bundle of the store is malformed: provide certificates in PEM format");
    // The SDK panics on a certificate that it cannot read.
    let mut roots = rustls::RootCertStore::empty();
    let is_sound = CertificateDer::pem_slice_iter(pem.as_bytes()).all(|found| found.is_ok_and(|found| roots.add(found).is_ok()));
    if !is_sound || roots.is_empty() {
        return Err(malformed());
    }
    let context = TlsContext::builder().with_trust_store(TrustStore::empty().with_pem_certificate(pem)).build().map_err(|_| malformed())?;
    Ok(aws_smithy_http_client::Builder::new().build_with_connector_fn(move |settings, runtime| {
        let mut connector = Connector::builder().proxy_config(ProxyConfig::from_env());
        connector.set_connector_settings(settings.cloned()).set_sleep_impl(runtime.and_then(|runtime| runtime.sleep_impl()));
        connector.tls_provider(Provider::Rustls(CryptoMode::AwsLc)).tls_context(context.clone()).build()
    }))
}

/// Where temporary keys come from. A failure is an [`ObjectError`], which [`classify`] finds among the causes of the failed request.
#[derive(Debug)]
enum Sessions {
    Role(aws_sdk_sts::Client, WebIdentity),
    Ambient(Region),
}

impl ProvideCredentials for Sessions {
    fn provide_credentials<'a>(&'a self) -> future::ProvideCredentials<'a>
    where
        Self: 'a,
    {
        future::ProvideCredentials::new(async move {
            let keys = match self {
                Sessions::Role(sts, identity) => assume(sts, identity).await,
                Sessions::Ambient(region) => ambient(region).await,
            };
            keys.map_err(CredentialsError::provider_error)
        })
    }
}

async fn assume(sts: &aws_sdk_sts::Client, identity: &WebIdentity) -> Result<SdkCredentials, ObjectError> {
    let what = format!("assuming the role at {}", identity.sts_endpoint.as_deref().unwrap_or("Amazon's STS"));
    let request = sts.assume_role_with_web_identity().role_arn(&identity.role_arn).role_session_name(SESSION);
    let output = request.web_identity_token(secret(&identity.token)?).send().await.map_err(|error| {
        // Servers have many codes for a token or role that they do not accept. None may pass for a missing object.
        let is_refused = error.raw_response().is_some_and(|raw| raw.status().is_client_error());
        match classify(&error, &what) {
            ObjectError { class: ErrorClass::Internal, message, .. } if is_refused => ObjectError::new(ErrorClass::AccessDenied, message),
            ObjectError { class: ErrorClass::NotFound, message, .. } => ObjectError::new(ErrorClass::AccessDenied, message),
            other => other,
        }
    })?;
    let keys = output.credentials.ok_or_else(|| ObjectError::new(ErrorClass::NotS3, format!("{what}: the response has no credentials")))?;
    Ok(SdkCredentials::new(keys.access_key_id, keys.secret_access_key, Some(keys.session_token), keys.expiration.try_into().ok(), SESSION))
}

async fn ambient(region: &Region) -> Result<SdkCredentials, ObjectError> {
    let found = DefaultCredentialsChain::builder().region(region.clone()).build().await.provide_credentials().await;
    found.map_err(|error| {
        ObjectError::new(ErrorClass::AccessDenied, format!("no ambient credentials: {}", chain(&error).replace("\n ", "")))
    })
}

/// Adds what to do about an error that only a change of settings or rights ends.
pub(super) fn with_remedy(mut error: ObjectError, settings: &S3Settings) -> ObjectError {
    let key = if matches!(settings.options.encryption, Some(Encryption::Kms(_))) { ", with a KMS key that it may use" } else { "" };
    let rights = format!("may get, put, list and delete objects there{key}");
    let remedy = match (error.class, &settings.credentials) {
        (ErrorClass::AccessDenied, Credentials::Keys { .. }) => format!("check that the access key is valid and {rights}"),
        (ErrorClass::AccessDenied, Credentials::WebIdentity(WebIdentity { role_arn, .. })) => {
            format!("check that the role {role_arn} trusts the subject and audience of the token, and {rights}")
        }
        (ErrorClass::AccessDenied, Credentials::Ambient) => format!("check that the pod or machine has a role that {rights}"),
        (ErrorClass::Tls, _) => "check the endpoint, and provide the CA that signed its certificate".to_owned(),
        _ => return error,
    };
    error.message = format!("{}; {remedy}", error.message.trim_end_matches('.'));
    error
}
