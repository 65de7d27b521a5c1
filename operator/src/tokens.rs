//! Short-lived tokens of ServiceAccounts, with which buckets are asked. Requesting one stores nothing in Kubernetes.

use crate::limits::{TOKEN_REUSE_SECONDS_MAX, TOKEN_SECONDS};
use k8s_openapi::{
    api::{
        authentication::v1::{TokenRequest, TokenRequestSpec},
        core::v1::ServiceAccount,
    },
    jiff::Timestamp,
};
use kube::{Api, api::PostParams};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
};
use strata_archive::store::Source;

/// Tokens that are recent or in use, by ServiceAccount and audience.
#[derive(Default)]
pub struct Tokens(tokio::sync::Mutex<BTreeMap<(String, String), Token>>);

#[derive(Default)]
struct Token {
    /// Renewed in place, since an inquiry may outlast a token.
    text: Arc<Mutex<String>>,
    requested: Timestamp,
}

impl Tokens {
    /// A token of a ServiceAccount for one audience.
    pub async fn get(&self, accounts: &Api<ServiceAccount>, account: &str, audience: &str) -> kube::Result<Source> {
        let mut tokens = self.0.lock().await;
        let now = Timestamp::now();
        let is_recent = |token: &Token| (0..TOKEN_REUSE_SECONDS_MAX).contains(&now.duration_since(token.requested).as_secs());
        tokens.retain(|_, token| is_recent(token) || Arc::strong_count(&token.text) > 1);
        let token = tokens.entry((account.to_owned(), audience.to_owned())).or_default();
        if !is_recent(token) {
            let text = request(accounts, account, audience).await?;
            *token.text.lock().unwrap_or_else(PoisonError::into_inner) = text;
            token.requested = now;
        }
        Ok(Source::Memory(token.text.clone()))
    }
}

/// Requests a short-lived token of a ServiceAccount for one audience.
async fn request(api: &Api<ServiceAccount>, account: &str, audience: &str) -> kube::Result<String> {
    let spec = TokenRequestSpec { audiences: vec![audience.to_owned()], expiration_seconds: Some(TOKEN_SECONDS), bound_object_ref: None };
    let issued = api.create_token_request(account, &PostParams::default(), &TokenRequest { spec, ..TokenRequest::default() }).await?;
    Ok(issued.status.map(|status| status.token).unwrap_or_default())
}
