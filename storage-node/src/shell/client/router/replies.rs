//! What a client hears of a command that was not executed, or may have been.

use crate::{
    host::{NotDone, Outcome},
    shell::s3::cold_values,
};
use strata_kv::{ErrorReply, Reply, command::Call, session::Port};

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
