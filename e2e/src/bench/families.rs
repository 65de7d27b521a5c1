//! A read and a write of each command family on one node, beside redis-server with `appendfsync always`, for each second of server CPU.

use super::{
    Ground, found_product,
    generator::{Load, Work, fill_elements},
    routes::Routes,
    rows::{Side, redis},
    sample::{Measure, Rounds, tell_row},
};
use crate::{
    failure::Failure,
    harness::{process::Options, redis_server::Keeping},
};

/// The row's name.
pub(super) const NAME: &str = "families";

/// Keys of a family. Each collection has a hundred elements: too many to lie in its record, and all fit the caches.
pub(super) const KEYS: u32 = 1_000;

/// The name, what fills it, a read and a write; as [`Work::Commands`] takes them.
pub(super) const FAMILIES: [[&str; 4]; 11] = [
    ["string", "SET K V", "GET K", "SET K V"],
    ["hash", "HSET K N V", "HGET K N", "HSET K N V"],
    ["list", "RPUSH K V", "LRANGE K 0 9", "LMOVE K K LEFT RIGHT"],
    ["set", "SADD K N", "SISMEMBER K N", "SADD K R"],
    ["sorted_set", "ZADD K N N", "ZRANGE K 0 9", "ZADD K R N"],
    ["stream", "XADD K * field V", "XRANGE K - + COUNT 10", "XADD K * field V"],
    ["geo", "GEOADD K N 48 N", "GEOSEARCH K FROMMEMBER N BYRADIUS 200 km", "GEOADD K N 48 R"],
    ["bitmap", "SETBIT K N 1", "GETBIT K N", "BITFIELD K INCRBY u8 N 1"],
    ["hyperloglog", "PFADD K N", "PFCOUNT K", "PFADD K R"],
    ["transaction", "INCR K", "MULTI; GET K; TTL K; EXEC", "MULTI; INCR K; EXPIRE K 1000; EXEC"],
    ["script", "INCR K", "EVAL_RO return(redis.call('get',KEYS[1])) 1 K", "EVAL return(redis.call('incr',KEYS[1])) 1 K"],
];

/// The row: four lines for each family.
pub(super) async fn families(ground: &mut Ground) -> Result<(), Failure> {
    let (wish, names) = (ground.wish.clone(), FAMILIES.map(|[name, ..]| name));
    if let Some(unknown) = wish.families.iter().find(|name| !names.contains(&name.as_str())) {
        return Err(Failure::Lacking(format!("there is no family `{unknown}`: there are {}", names.join(", "))));
    }
    for [name, fill, read, write] in FAMILIES.into_iter().filter(|[name, ..]| wish.has_family(name)) {
        let cluster = found_product(&ground.wish, Options::one_node(ground.wish.shards)).await?;
        let server = redis(ground, Keeping::EveryWrite).await?;
        let (ours, peer, value_bytes) = (Side::ours(&cluster), Side::redis(&server), ground.wish.value_bytes);
        let routes = |side: &Side| Routes::plain(side.endpoints.clone(), KEYS);
        for side in [&ours, &peer] {
            fill_elements(&routes(side), fill, value_bytes).await?;
        }
        for (kind, commands, depth) in [("read", read, 1), ("read", read, 16), ("write", write, 1), ("write", write, 16)] {
            let (row, mut rounds) = (format!("{name}_{kind}_p{depth}"), Rounds::default());
            let load = Load { work: Work::Commands(commands), connections: 64, depth, value_bytes };
            for _ in 0..ground.wish.rounds {
                rounds.add(&row, ours.measure_by(ground, load, routes(&ours)).await?, peer.measure_by(ground, load, routes(&peer)).await?);
            }
            tell_row(&row, "for each second of server CPU", rounds.medians(Measure::PerCore), commands);
        }
    }
    Ok(())
}
