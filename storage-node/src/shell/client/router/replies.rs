//! What a client hears of a command that was not executed, or may have been.

use super::REPLACED;
use crate::{
    host::{NotDone, Outcome},
    shell::s3::cold_values,
};
use strata_kv::{ErrorReply, Reply, command::Call, connection::session::Port};

/// The reply to a command that has waited for memory in vain.
pub const NO_MEMORY: ErrorReply =
    ErrorReply::fixed("OOM other clients use all that the node's memory limit allows; the command was not executed, try again");

pub(super) fn unanswered(call: &Call) -> Outcome {
    if call.spec.is_write() { Outcome::Unknown("the node did not answer in time") } else { Outcome::NotDone(NotDone::Deadline) }
}

pub(super) fn to_reply(port: Port, outcome: Outcome) -> Reply {
    match outcome {
        Outcome::Reply(reply) => reply,
        Outcome::Unknown(reason) => unknown(reason),
        Outcome::NotDone(why) => overdue(port, why),
    }
}

pub(super) fn unknown(reason: &str) -> Reply {
    Reply::Error(ErrorReply::new(format!("UNKNOWN the command may have been applied: {reason}")))
}

/// Whether a reply says that no shard has answered the command.
pub(super) fn is_overdue(reply: &Reply) -> bool {
    let Reply::Error(error) = reply else { return false };
    error.text().starts_with("COLDUNAVAILABLE ")
        || ["UNKNOWN ", "CLUSTERDOWN ", "the command was not executed"].into_iter().any(|words| error.text().contains(words))
}

/// One reply from those of several shards. A write counts as not executed only if no shard can have executed its part.
pub(super) fn merge(call: &Call, replies: Vec<(Vec<usize>, Reply)>) -> Reply {
    let is_unknown = |reply: &&Reply| matches!(reply, Reply::Error(error) if error.text().starts_with("UNKNOWN "));
    let lost = replies.iter().map(|(_, reply)| reply).find(is_unknown).cloned();
    let has_executed_part = replies.iter().any(|(_, reply)| !matches!(reply, Reply::Error(_)));
    let merged = call.merge(replies);
    match &merged {
        // After `REPLACED` the whole call is repeated in the new table, so the parts in the old one do not count.
        Reply::Error(error) if call.spec.is_write() && merged != REPLACED => {
            match error.text().split_once("; the command was not executed") {
                Some((cause, _)) if has_executed_part => unknown(&format!("only some shards executed it ({cause}), try again")),
                _ => lost.unwrap_or(merged),
            }
        }
        _ => merged,
    }
}

pub(super) fn nobody_leads(port: Port) -> Reply {
    match port {
        Port::Plain => Reply::Error(ErrorReply::fixed("ERR shard has no leader; the command was not executed, try again")),
        Port::Cluster => Reply::Error(ErrorReply::fixed("CLUSTERDOWN Hash slot not served")),
    }
}

/// The command certainly had no effect. Only cluster clients understand an invitation to try again.
fn overdue(port: Port, why: NotDone) -> Reply {
    match (port, why) {
        (_, NotDone::NotLeader(_) | NotDone::Stopped) => nobody_leads(port),
        (_, NotDone::Overtaken | NotDone::Untracked) => Reply::Error(ErrorReply::fixed(
            "ERR the leader was lost, and a later write of the pipeline may have passed this one; the command was not executed",
        )),
        (_, NotDone::OneZone) => Reply::Error(ErrorReply::fixed(
            "NOREPLICAS no replica in a second zone is up to date; the command was not executed, try again or lower durability.zones",
        )),
        (_, NotDone::Held) => Reply::Error(ErrorReply::fixed(
            "TRYAGAIN transactions across shards have held its keys for too long; the command was not executed, see INFO transactions",
        )),
        (_, NotDone::OtherSlots) => Reply::Error(ErrorReply::fixed(
            "TRYAGAIN the command needs keys of other slots, and a later command of its pipeline has passed it; it was not executed",
        )),
        (_, NotDone::Memory { .. }) => Reply::Error(NO_MEMORY),
        (_, NotDone::Frozen) => Reply::Error(cold_values::UNAVAILABLE),
        (_, NotDone::Loading) => Reply::Error(ErrorReply::fixed(
            "LOADING the restore has not fetched this data yet; the command was not executed, try again or see the conditions of the KVCluster",
        )),
        (Port::Cluster, NotDone::Busy | NotDone::Deadline) => {
            Reply::Error(ErrorReply::fixed("TRYAGAIN shard is busy; the command was not executed"))
        }
        (Port::Plain, NotDone::Busy | NotDone::Deadline) => {
            Reply::Error(ErrorReply::fixed("ERR shard is busy; the command was not executed, try again"))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_write_that_some_shards_executed_is_not_called_unexecuted() {
        let (refused, lost) = (nobody_leads(Port::Plain), unknown("the node did not answer in time"));
        let partly = unknown("only some shards executed it (ERR shard has no leader), try again");
        let full = Reply::Error(ErrorReply::fixed("OOM the disk is full"));
        for (request, parts, expected) in [
            ("MSET a 1 b 2", [&refused, &Reply::OK], &partly),
            ("FLUSHALL", [&Reply::OK, &refused], &partly),
            ("DEL a b", [&refused, &lost], &lost),
            ("DEL a b", [&refused, &refused], &refused),
            ("EXISTS a b", [&refused, &Reply::Integer(1)], &refused),
            ("MSET a 1 b 2", [&Reply::OK, &full], &full),
            ("MSET a 1 b 2", [&Reply::OK, &REPLACED], &REPLACED),
        ] {
            let call = strata_kv::command::parse(request.split(' ').map(Into::into).collect()).expect("a well-formed call");
            assert_eq!(&merge(&call, parts.map(|part| (Vec::new(), part.clone())).into()), expected, "{request}: {parts:?}");
        }
    }
}
