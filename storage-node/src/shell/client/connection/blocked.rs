//! A connection whose command blocks. It notices when its client leaves, and still passes on messages such as invalidations.

use super::{Connection, Socket};
use crate::shell::client::{messages::Messages, node_view::NodeView, registry::Seat, router::WaitingCall};
use bytes::{Bytes, BytesMut};
use std::{
    pin::pin,
    sync::{Arc, atomic::Ordering::Relaxed},
};
use strata_kv::{ErrorReply, Protocol, Reply, command::Call};
use tokio::sync::oneshot::error::TryRecvError;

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
        let (_counted, now_ms) = (Blocked::new(&self.node, self.router.table_name(), &call), self.node.now_ms());
        let Connection { socket, router, session, seat: Seat { closing, unblocked, is_waiting, messages, .. }, .. } = self;
        // What was meant for an earlier wait is not for this one.
        while unblocked.try_recv().is_ok() {}
        is_waiting.store(true, Relaxed);
        let reply = if call.patience().is_none() {
            tokio::select! {
                biased;
                reply = attend(socket, messages, session.protocol, router.route(session.port, call)) => reply,
                _ = closing => None,
            }
        } else {
            let mut waiting = WaitingCall::new(call, now_ms);
            loop {
                match attend(socket, messages, session.protocol, router.ask_in_turn(session.port, &mut waiting)).await {
                    None => break None,
                    // A node that stops ends a turn first: what was taken in it reaches the client.
                    Some(None) if !matches!(closing.try_recv(), Err(TryRecvError::Empty)) => break None,
                    Some(None) => match unblocked.try_recv() {
                        Ok(true) => break Some(Reply::Error(ErrorReply::UNBLOCKED)),
                        Ok(false) => break Some(Reply::NullArray),
                        Err(_) => {}
                    },
                    Some(reply) => break reply,
                }
            }
        };
        is_waiting.store(false, Relaxed);
        session.is_closing |= reply.is_none();
        reply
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
                socket.put(message.reply(), protocol, &mut output).await.ok()?;
                socket.send(&mut output).await.ok()?;
            }
        }
    }
}
