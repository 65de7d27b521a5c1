//! A connection that reads the change stream. Any node serves it, on either port.

use super::{
    Connection,
    blocked::{Blocked, attend},
};
use crate::shell::client::{registry::Seat, router::Router};
use bytes::BytesMut;
use futures_util::future::OptionFuture;
use std::io;
use strata_kv::{
    ErrorReply, Reply,
    command::Call,
    connection::consumer::{self, Request},
    format::{
        change_stream,
        mirror::{MALFORMED, NEXT, NO_PAGE, ReadRequest},
    },
};
use tokio::time::Instant;

/// Whether a call reads the stream, if its table has one.
pub(super) fn may_read(call: &Call) -> bool {
    call.spec.name == "mirror|read" || consumer::is_request(call)
}

impl Connection {
    /// Without a stream, `__changes__` is a key like any other. A node that has just started hears from that key's shard that there is one.
    pub(super) async fn route_stream(
        &mut self,
        call: Call,
        follower_deadline: Instant,
        output: &mut BytesMut,
    ) -> io::Result<Option<Reply>> {
        const UNHEARD: ErrorReply = ErrorReply::fixed("ERR the change stream is being turned on or off; try again");
        if !self.router.has_stream() && consumer::is_request(&call) {
            let reply = self.route_to_shards(call.clone(), follower_deadline, output).await?;
            if reply != Some(Reply::Error(change_stream::VIRTUAL)) {
                return Ok(reply);
            }
            if !self.router.await_stream().await {
                return Ok(Some(Reply::Error(UNHEARD)));
            }
        }
        if let Some(refusal) = self.refuse_reader(&call) {
            return Ok(Some(refusal));
        }
        self.socket.send(output).await?;
        // The user may lose its rights while the call waits.
        Ok(self.read_stream(&call).await.map(|reply| self.refuse_reader(&call).unwrap_or(reply)))
    }

    fn refuse_reader(&mut self, call: &Call) -> Option<Reply> {
        self.session.check_change_stream(call, &self.node.in_table(self.router.table_name())).err().map(Reply::Error)
    }

    /// None if the connection ends before there is a reply. All earlier replies are sent.
    async fn read_stream(&mut self, call: &Call) -> Option<Reply> {
        // A consumer that reads the key of an event must not get an older value from a follower.
        self.writes.begin();
        let _counted = call.patience().map(|_| Blocked::new(&self.node, self.router.table_name(), call));
        loop {
            let Connection { socket, router, session, next_read, seat: Seat { closing, unblock, messages, .. }, .. } = self;
            let unblocked = OptionFuture::from(call.patience().map(|_| unblock.listen()));
            let reply = tokio::select! {
                biased;
                reply = attend(socket, messages, session.protocol, read(router, call, next_read)) => reply.map(|reply| reply.unwrap_or_else(Reply::Error)),
                Some(Ok(is_error)) = unblocked => Some(if is_error { Reply::Error(ErrorReply::UNBLOCKED) } else { Reply::NullArray }),
                _ = closing => None,
            };
            session.is_closing |= reply.is_none();
            // `$` would mean another position in the successor, and hide the switch.
            if !reply.as_ref().is_some_and(|reply| router.is_replaced(reply)) || call.arguments.last().is_some_and(|id| id == "$") {
                return reply;
            }
            if let Err(refusal) = self.enter_successor().await {
                return Some(refusal);
            }
        }
    }
}

async fn read(router: &Router, call: &Call, next_read: &mut Option<Box<ReadRequest>>) -> Result<Reply, ErrorReply> {
    if call.spec.name != "mirror|read" {
        return Ok(router.read_events(&Request::parse(call)?).await);
    }
    let (last, argument) = (next_read.take(), &call.arguments[2]);
    let mut request =
        if argument == NEXT { last.ok_or(NO_PAGE)? } else { Box::new(ReadRequest::decode(argument.clone()).ok_or(MALFORMED)?) };
    let page = match router.read_page(*request).await {
        Ok(page) => page,
        Err(refusal) => return Ok(refusal),
    };
    request.after.id = page.until;
    // The mirror of a demoted table must plan again, so that every shard of its standby stores the end.
    *next_read = Some(request).filter(|_| !router.is_demoted());
    Ok(Reply::Bulk(page.encode()))
}
