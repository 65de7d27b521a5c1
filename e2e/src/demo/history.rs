//! Conversations whose old messages are more than all volumes hold together: written, and read back after the cluster was lost.

use super::{Wish, declare::with, ground::VOLUME_MIB, load::bar, stage::Done};
use crate::{
    failure::Failure,
    harness::{kubernetes::cluster::Cluster, wait},
    workload::client::{Outcome, SharedClient},
};
use futures_util::{StreamExt, TryStreamExt, stream};
use redis::{Cmd, FromRedisValue};
use std::time::Duration;
use strata_crds::KVClusterStatus;

const CONVERSATIONS: u64 = 40;
const MESSAGES: u64 = 14_600;
const MESSAGE_BYTES: u64 = 900;
const MIB: u64 = (CONVERSATIONS * MESSAGES * MESSAGE_BYTES) >> 20;
const _: () = assert!(MIB > 3 * VOLUME_MIB, "the messages fit the three volumes");

/// The number of messages that one command writes or reads.
const PAGE: u64 = 50;

/// The number of conversations that are written side by side.
const UNDER_WAY: usize = 20;

/// Appends messages with ids from the first argument on, unless that was done. An id is a time, so these are from 1970.
const APPEND: &str = "if redis.call('XLEN', KEYS[1]) >= tonumber(ARGV[1]) then return end
    for nth = 2, #ARGV do redis.call('XADD', KEYS[1], ARGV[1] + nth - 2, 'text', ARGV[nth]) end";

/// For how long a command that was refused is given again. A full volume refuses writes until rows have left it.
const REFUSED_DEADLINE: Duration = Duration::from_secs(120);

/// How long rows may take to move once all are written.
const MOVE_DEADLINE: Duration = Duration::from_secs(600);

/// The volumes are fit for the next steps below this share, in percent.
const DISK_USED_MAX_PERCENT: i32 = 70;

const LEFT_OUT: &str = "left out: it needs an archive, and loop devices for small volumes";

/// Adds `tiering.rows` to the manifest, applies it, and writes all messages. Gives the new manifest.
pub async fn write(cluster: &Cluster, manifest: &str, wish: &Wish) -> Done<String> {
    if !wish.has_small_volumes() {
        return Ok((manifest.to_owned(), LEFT_OUT.to_owned()));
    }
    let manifest = with(manifest, "\n    coldAfter: 1m\n", "\n    coldAfter: 1m\n    rows: true\n")?;
    cluster.kube.apply(&manifest).await?;
    let (client, bar) = (connect(cluster).await?, bar(CONVERSATIONS * MESSAGES));
    let converse = async |conversation: u64| {
        for first in (1..=MESSAGES).step_by(PAGE as usize) {
            let texts: Vec<Vec<u8>> = (first..first + PAGE).map(|number| text(conversation, number)).collect();
            ask::<()>(&client, redis::cmd("EVAL").arg(APPEND).arg(1).arg(key(conversation)).arg(first).arg(texts)).await?;
            bar.inc(PAGE);
        }
        Ok::<(), Failure>(())
    };
    stream::iter(0..CONVERSATIONS).map(converse).buffer_unordered(UNDER_WAY).try_collect::<()>().await?;
    bar.finish_and_clear();

    let has_room = |status: &KVClusterStatus| match (fullest_percent(status), cold_mib(status)) {
        (..DISK_USED_MAX_PERCENT, cold) if cold > VOLUME_MIB => Ok(()),
        (fullest, cold) => Err(format!("the fullest volume is at {fullest}%, and {cold} MiB are cold")),
    };
    let status = cluster.until(MOVE_DEADLINE, "has moved old messages to the bucket", has_room).await?;
    let (fullest, cold) = (fullest_percent(&status), cold_mib(&status));
    Ok((manifest, format!("{MIB} MiB of messages; three volumes of {VOLUME_MIB} MiB are {fullest}% full, and {cold} MiB are cold")))
}

/// Compares the length of each conversation, and a page of its old messages.
pub async fn read_back(cluster: &Cluster, wish: &Wish) -> Done<()> {
    if !wish.has_small_volumes() {
        return Ok(((), LEFT_OUT.to_owned()));
    }
    let client = connect(cluster).await?;
    for conversation in 0..CONVERSATIONS {
        let (key, first) = (key(conversation), 1 + conversation * (MESSAGES - PAGE) / CONVERSATIONS);
        let length: u64 = ask(&client, redis::cmd("XLEN").arg(&key)).await?;
        Failure::unless(length == MESSAGES, || format!("{key} has {length} of {MESSAGES} messages"))?;
        let page: Vec<(String, Vec<Vec<u8>>)> = ask(&client, redis::cmd("XRANGE").arg(&key).arg(first).arg(first + PAGE - 1)).await?;
        let written = (first..first + PAGE).map(|number| (format!("{number}-0"), vec![b"text".to_vec(), text(conversation, number)]));
        Failure::unless(page.into_iter().eq(written), || format!("the messages of {key} from {first} on are not those written"))?;
    }
    Ok(((), format!("each of {CONVERSATIONS} conversations has its {MESSAGES} messages, and {PAGE} of each were compared")))
}

fn key(conversation: u64) -> String {
    format!("chat:{conversation}")
}

/// Random bytes, which do not compress.
fn text(conversation: u64, number: u64) -> Vec<u8> {
    let mut text = vec![0; MESSAGE_BYTES as usize];
    fastrand::Rng::with_seed(conversation * MESSAGES + number).fill(&mut text);
    text
}

fn fullest_percent(status: &KVClusterStatus) -> i32 {
    status.members.iter().map(|member| member.disk_used_percent.unwrap_or(100)).max().unwrap_or(100)
}

fn cold_mib(status: &KVClusterStatus) -> u64 {
    status.tiering.as_ref().map_or(0, |tiering| tiering.cold_bytes.unsigned_abs() >> 20)
}

async fn connect(cluster: &Cluster) -> Result<SharedClient, Failure> {
    SharedClient::connect(&cluster.endpoints().await?).await.map_err(Failure::of("connect to the cluster"))
}

/// Gives a command until it is answered. All of them may be given twice.
async fn ask<T: FromRedisValue>(client: &SharedClient, command: &Cmd) -> Result<T, Failure> {
    let reply = wait::until(REFUSED_DEADLINE, "a command is done", async || match client.call(command).await {
        Outcome::Replied(reply) => Ok(reply),
        Outcome::Failed(why) | Outcome::Unknown(why) => Err(why),
    });
    redis::from_redis_value(reply.await?).map_err(Failure::of("understand a reply"))
}
