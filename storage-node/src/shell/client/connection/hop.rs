//! Makes the reads of a HOP. The second ones go as one pipeline, so each other node gets one message.

use super::{Connection, Pipeline, Waiting};
use strata_kv::{
    ErrorReply, Reply,
    command::{Call, hop::Hop},
    connection::session::Port,
};

impl Connection {
    /// Serves a HOP, while nothing else of the connection is under way.
    pub(super) async fn hop(&mut self, call: &Call) -> Result<Reply, ErrorReply> {
        let mut hop = Hop::new(call)?;
        let first = self.admit_read(hop.first.clone())?;
        let reply = self.route_in_table(Port::Plain, first).await;
        let reads: Vec<Call> = hop.follow(reply)?.into_iter().map(|read| self.admit_read(read)).collect::<Result<_, _>>()?;

        let mut pipeline = Pipeline::new(&self.router, 1);
        for read in reads {
            let timer = self.time(&read);
            if let Some((read, _)) = self.serve_in_batch(Port::Plain, read, timer, &mut pipeline) {
                self.gather(&mut pipeline, &mut hop).await?;
                hop.add(self.router.route(Port::Plain, read).await)?;
            }
        }
        self.gather(&mut pipeline, &mut hop).await?;
        Ok(hop.finish())
    }

    fn admit_read(&mut self, mut read: Call) -> Result<Call, ErrorReply> {
        self.session.admit_part(&mut read, &self.node.shared.users(), &self.node.in_table(self.router.table_name()))?;
        self.track(&read);
        Ok(read)
    }

    /// Gives the HOP the replies to what was begun, in order.
    async fn gather(&mut self, pipeline: &mut Pipeline, hop: &mut Hop) -> Result<(), ErrorReply> {
        let (waiting, mut batch) = pipeline.end(&self.router);
        self.router.submit(&mut batch);
        for next in waiting {
            hop.add(match next {
                Waiting::Known(reply) | Waiting::Read(_, reply) => reply,
                Waiting::Begun(begun, timer) => {
                    let reply = self.router.finish(Port::Plain, &mut batch, &begun, &timer.span).await;
                    self.record(&begun.call, timer, Some(begun.shard()), &reply);
                    reply
                }
            })?;
        }
        batch.room.keep();
        Ok(())
    }
}
