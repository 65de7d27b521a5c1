//! What a script asks by `redis.call`: each call is evaluated as a part of a transaction is.

use super::{Admission, values};
use crate::{
    ErrorReply, Failure, ReadError, Reply, View,
    command::{self, Call, Run, Spec, scripting::memory, select, time},
    connection::{pubsub::publication_of, session::Port, transaction},
    format::record::Keyspace,
    limits,
    view::scripts::Reach,
};
use bytes::Bytes;
use strata_lua::{Abandon, Asked, Value};

/// The calls of one script.
pub(super) struct Calls<'a, 'view> {
    view: &'a mut View<'view>,
    /// The database that the script selected; its client's selection stays.
    keyspace: Keyspace,
    /// The slot of the script's keys.
    slot: Option<u16>,
    only_reads: bool,
    admission: Admission,
    /// Why the script cannot go on, where it is not its own mistake.
    failure: Option<Failure>,
}

const NOT_ALLOWED: ErrorReply = ErrorReply::fixed("ERR This Redis command is not allowed from script");

impl<'a, 'view> Calls<'a, 'view> {
    pub fn new(view: &'a mut View<'view>, slot: Option<u16>, only_reads: bool, admission: Admission) -> Calls<'a, 'view> {
        Calls { keyspace: view.keyspace(), view, slot, only_reads, admission, failure: None }
    }

    /// Ends the script, and says why it could not go on.
    pub fn finish(self) -> Option<Failure> {
        self.view.select(self.keyspace.database);
        self.failure
    }

    /// Evaluates a call, or says whether it would be allowed.
    pub fn ask(&mut self, arguments: Vec<Bytes>, asked: Asked) -> Result<Value, Abandon> {
        let Asked::Reply { is_resp3 } = asked else {
            return Ok(match row_of(&arguments) {
                Ok(spec) => Value::Boolean(self.check_rights(&Call::new(spec, arguments)).is_ok()),
                Err(_) => Value::Error(Bytes::from_static(b"ERR Invalid command passed to redis.acl_check_cmd()")),
            });
        };
        match self.reply_to(arguments) {
            Ok(reply) if self.lacks_memory(&reply) => {
                self.failure = Some(memory::NEEDS_MORE.into());
                Err(Abandon)
            }
            Ok(reply) => Ok(values::of_reply(reply, is_resp3)),
            // All of it together is too much, as in a transaction.
            Err(Failure::Reply(error)) if error != ErrorReply::TOO_MUCH_AT_ONCE => Ok(values::of_reply(Reply::Error(error), is_resp3)),
            Err(failure) => {
                self.failure = Some(failure);
                Err(Abandon)
            }
        }
    }

    /// Whether a call has exceeded the script's allowance. The script must not see that, since it may get a larger one.
    fn lacks_memory(&self, reply: &Reply) -> bool {
        let is_refused = matches!(reply, Reply::Error(error) if *error == ErrorReply::REPLY_TOO_LARGE);
        (is_refused && self.view.reply_bytes_max() < limits::REPLY_BYTES_MAX) || memory::is_exceeded(self.view)
    }

    fn reply_to(&mut self, arguments: Vec<Bytes>) -> Result<Reply, Failure> {
        let spec = row_of(&arguments)?;
        if spec.flags.contains(&"noscript") {
            return Err(NOT_ALLOWED.into());
        }
        if self.only_reads && spec.is_write() {
            return Err(ErrorReply::fixed("ERR Write commands are not allowed from read-only scripts.").into());
        }
        let call = Call { keyspace: self.keyspace, ..Call::new(spec, arguments) };
        self.check_rights(&call)?;
        let may_add_data = self.admission.admit(spec)?;
        // As in a transaction, a blocking command answers at once. Redis 7.2 makes an exception of the option BLOCK, and refuses it.
        if matches!(spec.name, "xread" | "xreadgroup") && call.patience().is_some() {
            let name = String::from_utf8_lossy(&call.arguments[0]);
            return Err(ErrorReply::new(format!("ERR {name} command is not allowed with BLOCK option from scripts")).into());
        }
        if matches!(spec.run, Run::Connection(_)) {
            return self.answer(&call);
        }
        match (self.view.reach, self.check_place(&call)) {
            (Reach::Table(remote), _) => remote(self.keyspace.database, call.arguments, may_add_data),
            (_, Ok(())) => transaction::part(&call.with_script_order(), self.view),
            (Reach::SlotForNow, Err(_)) => Err(call.check_may_span_shards().map_or_else(Failure::Reply, |()| ReadError::OtherSlots.into())),
            (_, Err(error)) => Err(error.into()),
        }
    }

    /// Answers what a connection answers, as far as that needs no connection.
    fn answer(&mut self, call: &Call) -> Result<Reply, Failure> {
        let name = call.spec.name;
        if name == "select" {
            self.keyspace.database = select::chosen(&call.arguments, Port::Plain)?;
            return Ok(Reply::OK);
        }
        if let Some(publication) = publication_of(call) {
            self.view.script_memory.published_bytes +=
                2 * size_of_val(&publication) + publication.channel.len() + publication.message.len();
            self.view.publish(publication);
            // Nobody knows here who listens.
            return Ok(Reply::Integer(0));
        }
        match (name, call.arguments.get(1)) {
            ("ping", None) => Ok(Reply::Status("PONG")),
            ("ping" | "echo", Some(message)) => Ok(Reply::Bulk(message.clone())),
            ("wait", _) => call.wait_in_script(),
            ("time", _) => Ok(time::reply(self.view.now_ms())),
            _ if name == "info" || name.starts_with("pubsub|") => {
                self.view.node().map(|(node, table)| node.answer(table, &call.arguments)).ok_or(NOT_ALLOWED.into())
            }
            _ => Err(NOT_ALLOWED.into()),
        }
    }

    fn check_rights(&self, call: &Call) -> Result<(), ErrorReply> {
        let Some(rights) = &self.view.rights else { return Ok(()) };
        rights
            .check(call.spec.name, &call.arguments, self.view.level())
            .map_err(|reason| ErrorReply::new(format!("ERR ACL failure in script: {reason}")))
    }

    /// Refuses keys that another shard may have, now or later.
    fn check_place(&self, call: &Call) -> Result<(), ErrorReply> {
        const NOT_HERE: ErrorReply = ErrorReply::fixed(
            "ERR Script attempted to access a non local key in a cluster node: declare its keys and give them one hash tag, or use the plain port of a table with transactions: Table",
        );
        if self.keyspace.is_one_slot {
            return Ok(());
        }
        let is_here = matches!(call.spec.run, Run::Keyed { .. }) && call.slot()?.is_none_or(|slot| Some(slot) == self.slot);
        if is_here { Ok(()) } else { Err(NOT_HERE) }
    }
}

/// The row of a call, with the errors that scripts get.
fn row_of(arguments: &[Bytes]) -> Result<&'static Spec, ErrorReply> {
    const UNKNOWN: ErrorReply = ErrorReply::fixed("ERR Unknown Redis command called from script");
    const WRONG_ARITY: ErrorReply = ErrorReply::fixed("ERR Wrong number of args calling Redis command from script");
    let mut spec = arguments.first().and_then(|name| command::lookup(name)).ok_or(UNKNOWN)?;
    if let (false, Some(word)) = (spec.subcommands.is_empty(), arguments.get(1)) {
        // The subcommands of CLUSTER that Strata lacks change the cluster, which Redis does not let scripts do either.
        spec = spec.subcommand(word).ok_or(if spec.name == "cluster" { NOT_ALLOWED } else { UNKNOWN })?;
    }
    if spec.takes(arguments.len()) { Ok(spec) } else { Err(WRONG_ARITY) }
}
