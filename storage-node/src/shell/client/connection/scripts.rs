//! Gives EVALSHA its script and FCALL its library, before they go to the shard of their keys.

use super::{Connection, Pipeline};
use crate::host::{Leased, ReplyRoom};
use bytes::BytesMut;
use std::{
    io,
    sync::{Arc, PoisonError},
};
use strata_kv::{
    Reply,
    command::{
        Call, Keys,
        scripting::{self, CachedLibrary, Checked},
    },
    connection::session::Port,
};

/// The libraries that the leader of slot 0 has confirmed for one pipeline.
///
/// A check covers only the requests that were read from the socket before it: any later one may follow an acknowledged FUNCTION LOAD. So
/// this must end with its pipeline.
#[derive(Default)]
pub(super) struct CheckedLibraries {
    /// The latest check is last. There is at most one for each request.
    current: Vec<Arc<CachedLibrary>>,
    /// Whether the pipeline has an unanswered command that changes libraries.
    is_changing: bool,
    /// The number of FCALLs in the pipeline.
    pub(super) calls: usize,
}

impl Connection {
    /// Every library of functions, or why there is none to be had.
    pub(super) async fn libraries(&mut self) -> Result<Reply, Reply> {
        match self.route_in_table(Port::Plain, scripting::libraries_call()).await {
            refusal @ Reply::Error(_) => Err(refusal),
            libraries => Ok(libraries),
        }
    }

    /// Puts a script in place of its hash. Every call passes here, so that no change of libraries is missed.
    pub(super) fn resolve_script(&mut self, call: Call, pipeline: &mut Pipeline) -> Call {
        if call.spec.keys == Keys::LIBRARIES && call.spec.is_write() {
            pipeline.libraries = CheckedLibraries { current: Vec::new(), is_changing: true, ..pipeline.libraries };
        }
        self.scripts.resolve(call, || self.node.clients.scripts())
    }

    /// An FCALL with the code of its library, or the reply if the leader of slot 0 cannot be asked.
    pub(super) async fn resolve_function(
        &mut self,
        call: Call,
        pipeline: &mut Pipeline,
        output: &mut BytesMut,
    ) -> io::Result<Result<Call, Reply>> {
        pipeline.libraries.calls += 1;
        let function = &call.arguments[1];
        if let Some(checked) = pipeline.libraries.current.iter().rfind(|checked| checked.library.function(function).is_some()) {
            return Ok(Ok(scripting::with_library(call, &checked.library)));
        }
        let check = self.node.libraries.read().unwrap_or_else(PoisonError::into_inner).check(self.router.table_name(), function);
        let reply = self.ask_about_library(check.call(), pipeline, output).await?;
        let checked = match check.finish(reply) {
            Ok(Checked::Current(cached)) => cached,
            Ok(Checked::Fetched(fetched)) => {
                self.node.libraries.write().unwrap_or_else(PoisonError::into_inner).insert(self.router.table_name(), &fetched);
                fetched
            }
            Ok(Checked::Absent) => return Ok(Ok(call)),
            // Only another node says so, and the pipeline was answered before that was asked.
            Ok(Checked::Unsupported) => return Ok(self.libraries().await.map(|libraries| scripting::with_libraries(call, &libraries))),
            Err(error) => return Ok(Err(Reply::Error(error))),
        };
        let call = scripting::with_library(call, &checked.library);
        pipeline.libraries.current.retain(|older| older.library.name != checked.library.name);
        pipeline.libraries.current.push(checked);
        Ok(Ok(call))
    }

    /// Asks the leader of slot 0, never a follower. A lease answers without a break in the pipeline.
    async fn ask_about_library(&mut self, check: Call, pipeline: &mut Pipeline, output: &mut BytesMut) -> io::Result<Reply> {
        if let Some(target) = self.router.target(&pipeline.batch, Port::Plain, &check).filter(|_| !pipeline.libraries.is_changing)
            && let Leased::Reply(reply) = self.router.read_at_once(&ReplyRoom::default(), &check, target, false, &mut self.rng)
        {
            return Ok(reply);
        }
        let table = self.router.table(&pipeline.batch.routes).map(|table| table.id);
        let earlier = std::mem::take(&mut pipeline.libraries).current;
        self.answer(pipeline, output).await?;
        let reply = self.route_in_table(Port::Plain, check).await;
        // Without the earlier checks, calls that alternate between two libraries would each wait for the leader.
        if table.is_some() && table == self.router.table(&self.router.routes()).map(|table| table.id) {
            pipeline.libraries.current = earlier;
        }
        Ok(reply)
    }
}
