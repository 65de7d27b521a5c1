//! A connection whose command blocks. It notices when its client leaves, and still passes on messages such as invalidations.

use super::{Connection, Socket};
use crate::shell::client::{messages::Messages, node_view::NodeView, registry::Seat};
use bytes::{Bytes, BytesMut};
use std::{
    pin::pin,
    sync::{Arc, atomic::Ordering::Relaxed},
};
use strata_kv::{ErrorReply, Protocol, Reply, command::Call};
use tokio::sync::watch;

/// Counts a client that waits, and its keys.
pub(super) struct Blocked {
    node: Arc<NodeView>,
    table: Bytes,
    call: Call,
}

impl Blocked {
    pub(super) fn new(node: &Arc<NodeView>, table: &Bytes, call: &Call) -> Blocked {
        node.counters.blocked_keys.count(table, call, 1);
        node.counters.blocked.fetch_add(1, Relaxed);
        Blocked { node: node.clone(), table: table.clone(), call: call.clone() }
    }
}

impl Drop for Blocked {
    fn drop(&mut self) {
        self.node.counters.blocked_keys.count(&self.table, &self.call, -1);
        self.node.counters.blocked.fetch_sub(1, Relaxed);
    }
}

impl Connection {
    /// The reply to a call that may take as long as the client likes; none if the connection ends before there is one. All earlier replies are sent.
    pub(super) async fn wait(&mut self, call: Call) -> Option<Reply> {
        let reply = if call.patience().is_some() {
            self.wait_for_keys(call).await
        } else {
            let _counted = Blocked::new(&self.node, self.router.table_name(), &call);
            let Connection { socket, router, session, seat: Seat { closing, messages, .. }, .. } = self;
            tokio::select! {
                biased;
                reply = attend(socket, messages, session.protocol, router.route(session.port, call)) => reply,
                _ = closing => None,
            }
        };
        self.session.is_closing |= reply.is_none();
        reply
    }

    /// A connection that is closed or unblocked withdraws its call. What a leader took for it before then still reaches the client.
    async fn wait_for_keys(&mut self, call: Call) -> Option<Reply> {
        let Connection { socket, router, session, node, seat: Seat { closing, unblock, messages, .. }, .. } = self;
        let protocol = session.protocol;
        let served = async {
            let _registration = node.counters.withdrawals.register(session.id);
            let unblocked = unblock.listen();
            let _counted = Blocked::new(node, router.table_name(), &call);
            let (withdraw, withdrawn) = watch::channel(false);
            let mut routed = pin!(router.route_blocking(session.port, call, node.now_ms(), withdrawn));
            let instead = tokio::select! {
                biased;
                _ = closing => None,
                Ok(is_error) = unblocked => Some(if is_error { Reply::Error(ErrorReply::UNBLOCKED) } else { Reply::NullArray }),
                reply = &mut routed => return Some(reply),
            };
            session.is_closing |= instead.is_none();
            withdraw.send_replace(true);
            match routed.await {
                // After some errors the caller would wait again.
                Reply::Error(_) if session.is_closing => None,
                reply if reply == Reply::NullArray || router.is_replaced(&reply) => instead,
                reply => Some(reply),
            }
        };
        attend(socket, messages, protocol, Box::pin(served)).await.flatten()
    }
}

/// Awaits something, and sends the client its messages meanwhile. None if the client leaves first.
pub(super) async fn attend<T>(
    socket: &mut Socket,
    messages: &mut Messages,
    protocol: Protocol,
    awaited: impl Future<Output = T>,
) -> Option<T> {
    let (mut awaited, mut output) = (pin!(awaited), BytesMut::new());
    loop {
        tokio::select! {
            biased;
            result = &mut awaited => return Some(result),
            () = socket.until_gone() => return None,
            Some(message) = messages.next() => {
                // A client that does not read must not keep its call from being withdrawn.
                let mut sending = pin!(async {
                    socket.put(message.reply(), protocol, &mut output).await?;
                    socket.send(&mut output).await
                });
                tokio::select! {
                    biased;
                    sent = &mut sending => sent.ok()?,
                    result = &mut awaited => return sending.await.is_ok().then_some(result),
                }
            }
        }
    }
}
