//! One connection to one store.
//!
//! All nodes of a cluster share a certificate, and a pod may get the address that another one had. So TLS does not prove that a connection
//! has reached the right store. An empty envelope does, since every other store refuses it.

use super::{buffers::window_bytes, connector::PeerConnector};
use crate::{
    limits,
    memory::Account,
    shell::{
        proto::{Envelope, peer_client::PeerClient},
        runtime::deadline,
    },
};
use arc_swap::ArcSwap;
use std::{sync::Arc, time::Duration};
use strata_base::StoreId;
use tokio::time::Instant;
use tonic::{
    Code, Status,
    transport::{Channel, Endpoint},
};

/// Minimum time between two replacements of a connection. A node with a new disk refuses all peers until the operator tells them of it.
const REDIAL: Duration = Duration::from_millis(500);

/// A connection that is dialled when it is needed, and again when it was lost or has reached another store.
pub(in crate::shell) struct Connection {
    from: StoreId,
    to: StoreId,
    endpoint: Endpoint,
    current: ArcSwap<Dialled>,
}

struct Dialled {
    connector: PeerConnector,
    client: PeerClient<Channel>,
    kept_until: Instant,
}

impl Dialled {
    fn new(endpoint: &Endpoint, connector: PeerConnector, kept_for: Duration) -> Arc<Dialled> {
        let channel = endpoint.connect_with_connector_lazy(connector.clone());
        let client = PeerClient::new(channel).max_decoding_message_size(limits::PEER_MESSAGE_BYTES_MAX);
        Arc::new(Dialled { connector, client, kept_until: deadline::after(kept_for) })
    }
}

impl Connection {
    /// A connection to `host:port`. Its tasks run on the caller's runtime.
    pub(super) fn new(
        from: StoreId,
        to: StoreId,
        address: &str,
        connector: PeerConnector,
        memory: &Account,
    ) -> Result<Connection, tonic::transport::Error> {
        // Not `https`: TLS is the connector's, which knows the certificates of the moment.
        let endpoint = Endpoint::from_shared(format!("http://{address}"))?
            .http2_keep_alive_interval(Duration::from_secs(5))
            .keep_alive_timeout(Duration::from_secs(5))
            .initial_stream_window_size(window_bytes(memory))
            .initial_connection_window_size(2 * window_bytes(memory));
        let current = ArcSwap::new(Dialled::new(&endpoint, connector, Duration::ZERO));
        Ok(Connection { from, to, endpoint, current })
    }

    /// A client that has just reached the right store. It costs a round trip, so callers ask once for each stream.
    pub(super) async fn client(&self) -> Result<PeerClient<Channel>, Status> {
        let dialled = self.current.load_full();
        let mut client = dialled.client.clone();
        let empty = Envelope { from: self.from.0, to: self.to.0, messages: Vec::new() };
        let answer = client.deliver(futures_util::stream::iter([empty])).await;
        if answer.as_ref().is_err_and(|status| status.code() == Code::FailedPrecondition) && deadline::has_come(dialled.kept_until) {
            // Either the name or the IP address may be the stale one.
            let connector = PeerConnector { prefers_name: !dialled.connector.prefers_name, ..dialled.connector.clone() };
            self.current.store(Dialled::new(&self.endpoint, connector, REDIAL));
        }
        answer?;
        Ok(client)
    }
}
