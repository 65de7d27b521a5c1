//! Publish and subscribe: who listens to what on a node, and what each of them hears.
//!
//! Nothing of it is data: a publication goes to every node at most once, and never through the log.

use crate::{
    ErrorReply, Reply,
    command::Call,
    connection::session::{Node, Session},
    protocol::{glob, publication::Publication},
};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};

/// What the name of a subscription means.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// A channel.
    Channel,
    /// A pattern, for all channels that it matches.
    Pattern,
    /// A sharded channel: another one than that of the same name for PUBLISH.
    Shard,
}

impl Kind {
    /// What a message, the beginning and the end of a subscription are called.
    const fn words(self) -> [&'static str; 3] {
        match self {
            Kind::Channel => ["message", "subscribe", "unsubscribe"],
            Kind::Pattern => ["pmessage", "psubscribe", "punsubscribe"],
            Kind::Shard => ["smessage", "ssubscribe", "sunsubscribe"],
        }
    }
}

/// What a call of PUBLISH or SPUBLISH tells; none of any other.
pub(crate) fn publication_of(call: &Call) -> Option<Publication> {
    let is_sharded = match call.spec.name {
        "publish" => false,
        "spublish" => true,
        _ => return None,
    };
    Some(Publication { is_sharded, channel: call.arguments[1].clone(), message: call.arguments[2].clone() })
}

/// Who listens to what, by the numbers of connections.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Listeners {
    by_name: BTreeMap<(Kind, Bytes), BTreeSet<u64>>,
}

impl Listeners {
    /// Whether nobody listens.
    pub fn is_empty(&self) -> bool {
        self.by_name.is_empty()
    }

    /// A connection begins to listen.
    pub fn add(&mut self, client: u64, kind: Kind, name: Bytes) {
        self.by_name.entry((kind, name)).or_default().insert(client);
    }

    /// A connection listens no more.
    pub fn remove(&mut self, client: u64, subscription: &(Kind, Bytes)) {
        if let Some(clients) = self.by_name.get_mut(subscription) {
            clients.remove(&client);
            if clients.is_empty() {
                self.by_name.remove(subscription);
            }
        }
    }

    /// What each connection hears of a publication; one that listens by its channel and by patterns hears it several times.
    pub fn hear(&self, publication: &Publication) -> Vec<(u64, Reply)> {
        let Publication { is_sharded, channel, message } = publication;
        let kind = if *is_sharded { Kind::Shard } else { Kind::Channel };
        let told = |kind: Kind, names: &[&Bytes]| {
            let names = names.iter().copied().chain([message]).cloned().map(Reply::Bulk);
            Reply::Push([Reply::bulk(kind.words()[0])].into_iter().chain(names).collect())
        };
        let clients = self.by_name.get(&(kind, channel.clone())).into_iter().flatten();
        let mut heard: Vec<(u64, Reply)> = clients.map(|client| (*client, told(kind, &[channel]))).collect();
        if !is_sharded {
            for (pattern, clients) in self.of(Kind::Pattern).filter(|(pattern, _)| glob::matches(pattern, channel)) {
                heard.extend(clients.iter().map(|client| (*client, told(Kind::Pattern, &[pattern, channel]))));
            }
        }
        heard
    }

    /// Every name of a kind that somebody listens to, and who does.
    pub fn of(&self, kind: Kind) -> impl Iterator<Item = (&Bytes, &BTreeSet<u64>)> {
        self.by_name.range((kind, Bytes::new())..).take_while(move |((of, _), _)| *of == kind).map(|((_, name), clients)| (name, clients))
    }
}

/// Begins to listen to each name; the replies say so one by one.
pub(crate) fn subscribe(kind: Kind, names: &[Bytes], session: &mut Session, node: &dyn Node) -> Reply {
    let mut told = Vec::with_capacity(names.len());
    for name in names {
        if session.subscriptions.insert((kind, name.clone())) {
            node.with_listeners(&mut |listeners| listeners.add(session.id, kind, name.clone()));
        }
        told.push(tell(kind.words()[1], Reply::Bulk(name.clone()), kind, session));
    }
    Reply::Sequence(told)
}

/// Ends to listen to each name, to all where there is none; the replies say so one by one.
pub(crate) fn unsubscribe(kind: Kind, names: &[Bytes], session: &mut Session, node: &dyn Node) -> Reply {
    let all: Vec<Bytes> = match names {
        [] => session.subscriptions.iter().filter(|(of, _)| *of == kind).map(|(_, name)| name.clone()).collect(),
        names => names.to_vec(),
    };
    if all.is_empty() {
        return tell(kind.words()[2], Reply::Null, kind, session);
    }
    let mut told = Vec::with_capacity(all.len());
    for name in all {
        let subscription = (kind, name);
        if session.subscriptions.remove(&subscription) {
            node.with_listeners(&mut |listeners| listeners.remove(session.id, &subscription));
        }
        told.push(tell(kind.words()[2], Reply::Bulk(subscription.1), kind, session));
    }
    Reply::Sequence(told)
}

/// Ends to listen to anything, without a word.
pub fn leave(session: &mut Session, node: &dyn Node) {
    let subscriptions = std::mem::take(&mut session.subscriptions);
    if !subscriptions.is_empty() {
        node.with_listeners(&mut |listeners| subscriptions.iter().for_each(|subscription| listeners.remove(session.id, subscription)));
    }
}

fn tell(word: &'static str, name: Reply, kind: Kind, session: &Session) -> Reply {
    // Sharded channels are counted by themselves.
    let count = session.subscriptions.iter().filter(|(of, _)| (*of == Kind::Shard) == (kind == Kind::Shard)).count();
    Reply::Push(vec![Reply::bulk(word), name, Reply::Integer(count as i64)])
}

/// What a connection hears that may only listen: in RESP2 a reply could not be told from a message.
pub(crate) fn only_listens(command: &str) -> ErrorReply {
    ErrorReply::new(format!(
        "ERR Can't execute '{command}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context"
    ))
}
