//! Asks nodes for reports and gives them orders: HTTP over mutual TLS, with the cluster's own authority on both sides.

use crate::{
    certificates::{self, Entries, NODE_NAME},
    limits::NODE_DEADLINE,
    names::PORT_API,
};
use http_body_util::{BodyExt, Full, Limited};
use hyper::{Request, body::Bytes};
use hyper_rustls::{FixedServerNameResolver, HttpsConnector, HttpsConnectorBuilder};
use hyper_util::{
    client::legacy::{Client, connect::HttpConnector},
    rt::TokioExecutor,
};
use rustls::{
    AlertDescription, ClientConfig, RootCertStore,
    pki_types::{CertificateDer, PrivateKeyDer, ServerName, pem::PemObject},
};
use serde::de::DeserializeOwned;
use strata_node_api::{Answer, BODY_BYTES_MAX, ORDERS_PATH, Order, REPORT_PATH, Report};
use strata_telemetry::{child_span, spans};
use tokio::time::timeout;

/// The start of the error for a report that only later operators read.
pub const NEWER_NODE: &str = "is newer than the operator";

/// A client for the nodes of one cluster.
#[derive(Clone, Debug)]
pub struct NodeClient {
    http: Client<HttpsConnector<HttpConnector>, Full<Bytes>>,
}

impl NodeClient {
    /// A client with the certificate that the nodes have, from the Secret that they mount. The error says what is wrong with it.
    pub fn new(certificates: &Entries) -> Result<NodeClient, String> {
        let text = |key: &str| certificates.get(key).ok_or_else(|| format!("the Secret has no entry {key}"));
        let mut roots = RootCertStore::empty();
        for certificate in CertificateDer::pem_slice_iter(text(certificates::CA)?.as_bytes()) {
            let certificate = certificate.map_err(|error| format!("{}: {error}", certificates::CA))?;
            roots.add(certificate).map_err(|error| format!("{}: {error}", certificates::CA))?;
        }
        let own = CertificateDer::pem_slice_iter(text(certificates::CERTIFICATE)?.as_bytes()).collect::<Result<Vec<_>, _>>();
        let own = own.map_err(|error| format!("{}: {error}", certificates::CERTIFICATE))?;
        let key = PrivateKeyDer::from_pem_slice(text(certificates::KEY)?.as_bytes())
            .map_err(|error| format!("{}: {error}", certificates::KEY))?;
        let config = ClientConfig::builder().with_root_certificates(roots).with_client_auth_cert(own, key);
        let name = ServerName::try_from(NODE_NAME).map_err(|error| error.to_string())?;
        // Pods are called by their addresses, which change; what is verified is that it is a node of this cluster.
        let connector = HttpsConnectorBuilder::new()
            .with_tls_config(config.map_err(|error| error.to_string())?)
            .https_only()
            .with_server_name_resolver(FixedServerNameResolver::new(name))
            .enable_http1()
            .build();
        Ok(NodeClient { http: Client::builder(TokioExecutor::new()).build(connector) })
    }

    /// What a node says of itself.
    pub async fn report(&self, address: &str) -> Result<Report, String> {
        self.call(Request::get(url(address, REPORT_PATH)), Bytes::new()).await
    }

    /// What a node makes of an order.
    pub async fn order(&self, address: &str, order: &Order) -> Result<Answer, String> {
        let body = serde_json::to_vec(order).map_err(|error| error.to_string())?;
        self.call(Request::post(url(address, ORDERS_PATH)).header("content-type", "application/json"), body.into()).await
    }

    async fn call<T: DeserializeOwned>(&self, request: hyper::http::request::Builder, body: Bytes) -> Result<T, String> {
        let request = request.body(Full::new(body)).map_err(|error| error.to_string())?;
        let span = child_span!(&spans::current(), "node_request", url = %request.uri());
        let exchange = async {
            let response = self.http.request(request).await.map_err(|error| why(&error))?;
            let status = response.status();
            let body = Limited::new(response.into_body(), BODY_BYTES_MAX).collect().await.map_err(|error| error.to_string())?.to_bytes();
            if !status.is_success() {
                return Err(format!("{status}: {}", String::from_utf8_lossy(&body[..body.len().min(200)])));
            }
            serde_json::from_slice(&body).map_err(|error| unreadable(&body, &error))
        };
        let answer =
            timeout(NODE_DEADLINE, exchange).await.unwrap_or_else(|_| Err(format!("no answer within {} s", NODE_DEADLINE.as_secs())));
        answer.inspect_err(|error| spans::fail(&span, error))
    }
}

/// Why an answer cannot be decoded. Reports of older builds always decode, so a whole report that does not is from a newer one.
fn unreadable(body: &[u8], error: &serde_json::Error) -> String {
    let answer: serde_json::Value = serde_json::from_slice(body).unwrap_or_default();
    match answer["version"].as_str().zip(answer["newestLevel"].as_u64()) {
        Some((version, level)) => format!("{NEWER_NODE} (version {version}, feature level {level})"),
        None => format!("invalid response: {error}"),
    }
}

fn url(address: &str, path: &str) -> String {
    let host = if address.contains(':') { format!("[{address}]") } else { address.to_owned() };
    format!("https://{host}:{PORT_API}{path}")
}

/// Why a node was not reached: in plain words where it is about certificates, otherwise the error with what caused it, since the outermost alone says
/// "client error".
fn why(error: &(dyn std::error::Error + 'static)) -> String {
    let mut text = error.to_string();
    let mut next = Some(error);
    while let Some(cause) = next {
        let wrapped = cause.downcast_ref::<std::io::Error>().and_then(std::io::Error::get_ref);
        let tls = cause.downcast_ref::<rustls::Error>().or_else(|| wrapped?.downcast_ref::<rustls::Error>());
        match tls {
            Some(rustls::Error::InvalidCertificate(reason)) => return format!("its certificate is not trusted ({reason:?})"),
            Some(rustls::Error::AlertReceived(alert)) if is_distrust(*alert) => {
                return format!("it does not trust the operator's certificate ({alert:?})");
            }
            _ => {}
        }
        next = cause.source();
        text = next.map_or(text.clone(), |inner| format!("{text}: {inner}"));
    }
    text
}

fn is_distrust(alert: AlertDescription) -> bool {
    use AlertDescription::{BadCertificate, CertificateExpired, CertificateRequired, CertificateUnknown, DecryptError, UnknownCA};
    matches!(alert, BadCertificate | CertificateExpired | CertificateRequired | CertificateUnknown | DecryptError | UnknownCA)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_report_of_a_newer_node_is_told_from_a_broken_answer() {
        let told = |body: &[u8]| unreadable(body, &serde_json::from_slice::<Report>(body).expect_err("it does not decode"));
        let newer = br#"{"version":"9.0.0","newestLevel":99,"state":{"state":"novel"}}"#;
        assert_eq!(told(newer), "is newer than the operator (version 9.0.0, feature level 99)");
        assert!(told(&newer[..40]).starts_with("invalid response"));
    }

    #[test]
    fn distrust_is_told_in_plain_words() {
        let of_node = rustls::Error::InvalidCertificate(rustls::CertificateError::UnknownIssuer);
        let error = std::io::Error::new(std::io::ErrorKind::InvalidData, of_node);
        assert_eq!(why(&error), "its certificate is not trusted (UnknownIssuer)");
        let refused = std::io::Error::new(std::io::ErrorKind::ConnectionRefused, "connection refused");
        assert_eq!(why(&refused), "connection refused");
    }
}
