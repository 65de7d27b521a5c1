//! What Redis 7.2 has that Strata does not have, or has with a difference: the source of the page `docs/src/reference/redis.md`.
//!
//! A command that is in the command table is never missing, whatever stands here.

use crate::command;

/// Commands and subcommands that are refused as unknown, with what to use instead, or why.
pub const MISSING: &[(&str, &str)] = &[
    ("asking", "shards are moved without redirections of this kind"),
    (
        "bgrewriteaof",
        "every write is on the disks of a majority before its reply: there is nothing to save; for backups, create a KVBackup",
    ),
    ("cluster|addslots", "the operator and the nodes keep the cluster: edit the KVCluster"),
    ("cluster|addslotsrange", "the operator and the nodes keep the cluster: edit the KVCluster"),
    ("cluster|bumpepoch", "the operator and the nodes keep the cluster: edit the KVCluster"),
    ("cluster|count-failure-reports", "the operator and the nodes keep the cluster: edit the KVCluster"),
    ("cluster|delslots", "the operator and the nodes keep the cluster: edit the KVCluster"),
    ("cluster|delslotsrange", "the operator and the nodes keep the cluster: edit the KVCluster"),
    ("cluster|failover", "the operator and the nodes keep the cluster: edit the KVCluster"),
    ("cluster|flushslots", "the operator and the nodes keep the cluster: edit the KVCluster"),
    ("cluster|forget", "the operator and the nodes keep the cluster: edit the KVCluster"),
    ("cluster|getkeysinslot", "use SCAN, whose cursor goes through the slots"),
    ("cluster|links", "the operator and the nodes keep the cluster: edit the KVCluster"),
    ("cluster|meet", "the operator and the nodes keep the cluster: edit the KVCluster"),
    ("cluster|myshardid", "use CLUSTER SHARDS"),
    ("cluster|replicas", "use CLUSTER SHARDS"),
    ("cluster|replicate", "the operator and the nodes keep the cluster: edit the KVCluster"),
    ("cluster|reset", "the operator and the nodes keep the cluster: edit the KVCluster"),
    ("cluster|saveconfig", "the operator and the nodes keep the cluster: edit the KVCluster"),
    ("cluster|set-config-epoch", "the operator and the nodes keep the cluster: edit the KVCluster"),
    ("cluster|setslot", "the operator and the nodes keep the cluster: edit the KVCluster"),
    ("cluster|slaves", "use CLUSTER SHARDS"),
    ("failover", "shards are replicated by Raft: see the KVCluster"),
    ("lolwut", "it shows a picture of Redis's version: use INFO server"),
    ("migrate", "use DUMP and RESTORE"),
    ("module", "there are no modules"),
    ("module|help", "there are no modules"),
    ("module|list", "there are no modules"),
    ("module|load", "there are no modules"),
    ("module|loadex", "there are no modules"),
    ("module|unload", "there are no modules"),
    ("pfdebug", "it is about the inside of Redis"),
    ("pfselftest", "it is about the inside of Redis"),
    ("psync", "shards are replicated by Raft: see the KVCluster"),
    ("replconf", "shards are replicated by Raft: see the KVCluster"),
    ("replicaof", "shards are replicated by Raft: see the KVCluster"),
    ("restore-asking", "use DUMP and RESTORE"),
    ("shutdown", "Kubernetes stops nodes: delete the pod"),
    ("slaveof", "shards are replicated by Raft: see the KVCluster"),
    ("swapdb", "two databases cannot change places in one step in all shards: use another SELECT"),
    ("sync", "shards are replicated by Raft: see the KVCluster"),
    ("waitaof", "WAIT says the same: every write is on disk before its reply"),
];

/// Commands and subcommands that do something else than in Redis, and what.
pub const DIFFERENT: &[(&str, &str)] = &[
    ("acl|load", "there is no file: users are kept by the cluster, at every change"),
    ("acl|log", "of the node that is asked"),
    ("acl|save", "there is no file: users are kept by the cluster, at every change"),
    ("bgsave", "everything is on disk already; for a backup, create a KVBackup"),
    ("client|kill", "connections of the node that is asked"),
    ("client|list", "connections of the node that is asked; sizes other than qbuf, omem and tot-mem are 0"),
    ("client|no-evict", "a stalled connection is evicted last, but is not exempt"),
    ("client|no-touch", "reads never change a key"),
    ("client|pause", "refused: the other nodes would go on"),
    (
        "client|tracking",
        "invalidations follow a write by a moment; NOLOOP is accepted, but own writes are reported; a new leader invalidates everything",
    ),
    ("client|unblock", "connections of the node that is asked"),
    (
        "cluster|nodes",
        "every node is the master of what it leads; only the library `Lettuce(replicas)` sees `slave` and `fail`, on nodes that lead nothing",
    ),
    ("config|get", "the parameters that clients and tools ask for"),
    ("config|rewrite", "refused: edit the KVCluster"),
    ("config|set", "what can change while a node runs, and what only tunes Redis; for anything else edit the KVCluster"),
    ("copy", "a value that stores more than 128 MiB is refused"),
    ("dbsize", "on the cluster port, only shards that the node leads"),
    ("flushall", "shard by shard"),
    ("flushdb", "shard by shard"),
    ("function|kill", "functions on shards that the node leads; also those that have written, which then change nothing"),
    ("info", "what is true of a node; what has no meaning here is left out, and `rdb_changes_since_last_save` is always 0"),
    ("keys", "shard by shard; a pattern with over 1,000 stars can match"),
    ("lastsave", "always now"),
    ("latency|doctor", "it lists what was slow, without advice about Redis"),
    ("latency|histogram", "of the node that is asked"),
    ("monitor", "commands as the node receives them, also those of a discarded transaction; not those that scripts call"),
    ("msetex", "atomic, so its keys must share a slot"),
    ("object|freq", "refused, as by a Redis without an LFU policy"),
    ("object|idletime", "always 0"),
    ("object|refcount", "always 1"),
    ("pfcount", "it does not store the count in the string"),
    ("randomkey", "it draws a shard first, whatever its size; on the cluster port, one that the node leads if that has keys"),
    ("restore", "a payload above 64 MiB is refused"),
    ("role", "always master: every node takes writes"),
    ("save", "everything is on disk already"),
    ("scan", "on the cluster port, shards that the node leads or whose leader changes; all if it leads none"),
    ("script|kill", "scripts on shards that the node leads; also those that have written, which then change nothing"),
    ("slowlog|get", "of the node that is asked"),
    ("sort", "BY and GET with a pattern need `transactions: Table` or `slots: One`"),
    ("sort_ro", "BY and GET with a pattern need `transactions: Table` or `slots: One`"),
    ("wait", "returns at once how many followers surely hold the write: a majority does before every reply"),
    ("xadd", "no `KEEPREF`, `DELREF` or `ACKED`"),
    ("xinfo|consumers", "`idle` of a consumer that polls in vain is renewed once a second"),
    ("xreadgroup", "returns at most 49,152 new entries at once; no `CLAIM`"),
    ("xtrim", "no `KEEPREF`, `DELREF` or `ACKED`"),
];

/// Whether Redis has a command of this name, and Strata does not.
pub fn is_missing(name: &str) -> bool {
    command::find(name.as_bytes()).is_none() && MISSING.iter().any(|(missing, _)| *missing == name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_differs_exists() {
        for (name, _) in DIFFERENT {
            assert!(command::find(name.as_bytes()).is_some(), "{name} is no command");
        }
        for (name, _) in MISSING {
            assert!(is_missing(name), "{name} is not missing any more");
        }
        assert!(is_missing("shutdown") && !is_missing("get") && !is_missing("nonsense"));
    }
}
