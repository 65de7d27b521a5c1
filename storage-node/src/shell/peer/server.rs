//! What other nodes may ask of this one.

use super::{
    buffers::Backlog,
    forward,
    snapshot::{self, OpenReceived},
    wire,
};
use crate::{
    host::{Event, PeerMessage},
    shell::{
        client::registry::Clients,
        proto::{
            Delivered, Envelope, FilesFound, ForwardBatch, ForwardReplies, ScriptChange, SnapshotHead, SnapshotPiece, peer_server::Peer,
        },
        runtime::threads::HostHandle,
    },
};
use std::{path::PathBuf, sync::Arc};
use strata_base::StoreId;
use strata_kv::command::scripting::sha1_hex;
use tokio::{sync::mpsc, task::JoinSet};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};

/// What a banned sender is told. It stops for good, so a status code alone, which a proxy might send too, does not suffice.
pub(super) const BANNED: &str = "the sending store was declared lost";

/// Serves the peer protocol.
pub struct PeerServer {
    /// The host.
    pub host: HostHandle,
    /// The connections of this node.
    pub clients: Arc<Clients>,
    /// Where snapshots are received.
    pub incoming: PathBuf,
    /// How they are opened.
    pub open: OpenReceived,
    /// The appends in the inboxes of all loops.
    pub backlog: Backlog,
}

#[tonic::async_trait]
impl Peer for PeerServer {
    async fn deliver(&self, request: Request<Streaming<Envelope>>) -> Result<Response<Delivered>, Status> {
        let mut envelopes = request.into_inner();
        while let Some(envelope) = envelopes.message().await? {
            if self.host.current_routes().banned.contains(&StoreId(envelope.from)) {
                return Err(Status::permission_denied(BANNED));
            }
            if envelope.to != self.host.store.0 {
                return Err(Status::failed_precondition("this is another store: the disk was replaced, or the address is stale"));
            }
            let mut messages = Vec::with_capacity(envelope.messages.len());
            for message in envelope.messages.into_iter().filter_map(wire::from_wire) {
                match message {
                    PeerMessage::Published(publication) => drop(self.clients.hear(b"", &publication)),
                    PeerMessage::PublishedIn { table, publication } => drop(self.clients.hear(&table, &publication)),
                    message => messages.push(message),
                }
            }
            messages.retain_mut(|message| self.backlog.admit(message));
            if !messages.is_empty() {
                // A host that is busy loses messages, as a network does.
                self.host.offer(Event::Messages { from: StoreId(envelope.from), messages });
            }
        }
        Ok(Response::new(Delivered {}))
    }

    type ForwardStream = Replies;

    async fn forward(&self, request: Request<Streaming<ForwardBatch>>) -> Result<Response<Replies>, Status> {
        let (sender, replies) = mpsc::channel(forward::UNSENT_MESSAGES_MAX);
        let mut task = JoinSet::new();
        task.spawn(forward::serve(self.host.clone(), request.into_inner(), sender));
        Ok(Response::new(Replies { replies: ReceiverStream::new(replies), _task: task }))
    }

    async fn change_scripts(&self, request: Request<ScriptChange>) -> Result<Response<Delivered>, Status> {
        match request.into_inner().load.map(|script| (sha1_hex(&script), script)) {
            Some((hash, script)) => self.clients.scripts().remember(&hash, script),
            None => self.clients.scripts().clear(),
        }
        Ok(Response::new(Delivered {}))
    }

    async fn find_files(&self, request: Request<SnapshotHead>) -> Result<Response<FilesFound>, Status> {
        Ok(Response::new(snapshot::find(&self.host, &self.incoming, request.into_inner()).await?))
    }

    async fn send_snapshot(&self, request: Request<Streaming<SnapshotPiece>>) -> Result<Response<Delivered>, Status> {
        snapshot::receive(&self.host, &self.incoming, &self.open, request.into_inner()).await?;
        Ok(Response::new(Delivered {}))
    }
}

/// Outcomes of forwarded commands; the task that makes them ends with the stream.
pub struct Replies {
    replies: ReceiverStream<Result<ForwardReplies, Status>>,
    _task: JoinSet<()>,
}

impl tokio_stream::Stream for Replies {
    type Item = Result<ForwardReplies, Status>;

    fn poll_next(mut self: std::pin::Pin<&mut Self>, context: &mut std::task::Context<'_>) -> std::task::Poll<Option<Self::Item>> {
        std::pin::Pin::new(&mut self.replies).poll_next(context)
    }
}
