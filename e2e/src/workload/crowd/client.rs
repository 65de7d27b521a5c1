//! One client of a crowd, and the round of each kind.

use super::{
    Kind, Tally,
    dataset::{Dataset, HASH_KEY, LARGE_KEY, MEDIUM_KEY},
    wire::{DEADLINE, Wire, bulk, command},
};
use crate::harness::resp::{Connection, Error};
use std::{net::Ipv4Addr, sync::Arc, time::Duration};

const OK: &[u8] = b"+OK\r\n";

const PIPELINE_GETS: usize = 500;
const TRANSACTION_SETS: usize = 10;
const MIXED_WRITES: usize = 50;

/// Number of messages for a subscriber: more than a node and the sockets keep for one client.
const MESSAGES: usize = 500;

/// How long half a request is left with the node.
const HALF_SENT_TIME: Duration = Duration::from_secs(3);

/// Holds twenty different copies of a value, and returns the value.
const SCRIPT: &str =
    "local value, copies = redis.call('GET', KEYS[1]), {} for i = 1, 20 do copies[i] = i .. value end return string.sub(copies[1], 2)";

pub(super) struct Client {
    pub(super) kind: Kind,
    id: usize,
    port: u16,
    round: u64,
    /// None after a round that failed. The next round connects again.
    wire: Option<Wire>,
    dataset: Arc<Dataset>,
    tally: Tally,
}

impl Client {
    pub(super) async fn connect(kind: Kind, id: usize, port: u16, dataset: Arc<Dataset>, tally: Tally) -> Result<Client, Error> {
        let mut wire = Wire::connect(port, &tally).await?;
        if kind == Kind::Idle {
            wire.call(&["GET", LARGE_KEY], &dataset.large_reply).await?;
        }
        Ok(Client { kind, id, port, round: 0, wire: Some(wire), dataset, tally })
    }

    /// Plays a round up to its first failure, which is counted.
    pub(super) async fn play_round(&mut self) {
        self.round += 1;
        if let Err(error) = self.try_round().await {
            self.tally.fail(&error);
        }
    }

    async fn try_round(&mut self) -> Result<(), Error> {
        let mut wire = match self.wire.take() {
            Some(wire) => wire,
            None => Wire::connect(self.port, &self.tally).await?,
        };
        match self.kind {
            Kind::Idle => wire.call(&["PING"], b"+PONG\r\n").await?,
            Kind::Pipelines => self.pipeline(&mut wire).await?,
            Kind::Hashes => wire.call(&["HGETALL", HASH_KEY], &self.dataset.hash_reply).await?,
            Kind::Stalled => self.stalled_subscriber(&mut wire).await?,
            Kind::Subscribers => self.reading_subscriber(&mut wire).await?,
            Kind::Sets => self.large_set(&mut wire).await?,
            Kind::Transactions => self.transaction(&mut wire).await?,
            Kind::Scripts => self.script(&mut wire).await?,
            Kind::Mixed => self.mixed_pipeline(&mut wire).await?,
            Kind::Changes => self.changes(&mut wire).await?,
            Kind::HalfSent => self.half_sent(&mut wire).await?,
        }
        self.wire = Some(wire);
        Ok(())
    }

    /// A key that no other client uses. It is a hash tag, so keys that begin with it share a shard.
    fn key(&self) -> String {
        format!("{{{:?}:{}}}", self.kind, self.id)
    }

    /// A name that no other round uses, since the commands of a failed round may still be running.
    fn round_name(&self) -> String {
        format!("{}:{}", self.key(), self.round)
    }

    async fn pipeline(&self, wire: &mut Wire) -> Result<(), Error> {
        wire.send(&command(&["GET", MEDIUM_KEY]).repeat(PIPELINE_GETS)).await?;
        for _ in 0..PIPELINE_GETS {
            wire.expect(&self.dataset.medium_reply).await?;
        }
        Ok(())
    }

    async fn subscribe(&self, channel: &str) -> Result<Wire, Error> {
        let mut subscriber = Wire::connect(self.port, &self.tally).await?;
        let reply = format!("*3\r\n$9\r\nsubscribe\r\n${}\r\n{channel}\r\n:1\r\n", channel.len());
        subscriber.call(&["SUBSCRIBE", channel], reply.as_bytes()).await?;
        Ok(subscriber)
    }

    async fn stalled_subscriber(&self, publisher: &mut Wire) -> Result<(), Error> {
        let channel = self.round_name();
        let mut subscriber = self.subscribe(&channel).await?;
        let publish = command(&["PUBLISH", &channel, &self.dataset.medium]);
        for _ in 0..MESSAGES {
            publisher.send(&publish).await?;
            let is_subscribed = publisher.read_flag().await?;
            self.tally.complete();
            if !is_subscribed {
                break;
            }
        }
        let bytes = (MESSAGES * self.dataset.medium.len()) as u64;
        let is_closed = subscriber.is_closed_within(bytes).await?;
        if is_closed { Ok(()) } else { Err(Error::Unexpected(format!("of {bytes} bytes, kept for a subscriber that did not read"))) }
    }

    async fn reading_subscriber(&self, publisher: &mut Wire) -> Result<(), Error> {
        let channel = self.round_name();
        let mut subscriber = self.subscribe(&channel).await?;
        let publish = command(&["PUBLISH", &channel, &self.dataset.medium]);
        let message = command(&["message", &channel, &self.dataset.medium]);
        for _ in 0..MESSAGES {
            publisher.send(&publish).await?;
            if !publisher.read_flag().await? {
                return Err(Error::Closed);
            }
            subscriber.expect(&message).await?;
        }
        Ok(())
    }

    async fn large_set(&self, wire: &mut Wire) -> Result<(), Error> {
        let key = self.key();
        wire.call(&["SET", &key, &self.dataset.large], OK).await?;
        wire.call(&["GET", &key], &self.dataset.large_reply).await
    }

    async fn transaction(&self, wire: &mut Wire) -> Result<(), Error> {
        let mut request = command(&["MULTI"]);
        for nth in 0..TRANSACTION_SETS {
            let key = format!("{}:{nth}", self.key());
            request.extend(command(&["SET", &key, &self.dataset.medium]));
            request.extend(command(&["GET", &key]));
        }
        request.extend(command(&["EXEC"]));
        wire.send(&request).await?;
        wire.expect_part(OK).await?;
        for _ in 0..2 * TRANSACTION_SETS {
            wire.expect_part(b"+QUEUED\r\n").await?;
        }
        let header = format!("*{}\r\n", 2 * TRANSACTION_SETS);
        wire.expect_part(header.as_bytes()).await?;
        for _ in 0..TRANSACTION_SETS {
            wire.expect(OK).await?;
            wire.expect(&self.dataset.medium_reply).await?;
        }
        Ok(())
    }

    async fn script(&self, wire: &mut Wire) -> Result<(), Error> {
        let script = format!("local name = '{}' {SCRIPT}", self.round_name());
        wire.call(&["EVAL", &script, "1", MEDIUM_KEY], &self.dataset.medium_reply).await
    }

    /// A write that is lost, repeated or reordered while the large replies wait shows in the counter.
    async fn mixed_pipeline(&self, wire: &mut Wire) -> Result<(), Error> {
        let key = self.round_name();
        let step = [command(&["INCR", &key]), command(&["GET", MEDIUM_KEY]), command(&["GET", &key])].concat();
        wire.send(&step.repeat(MIXED_WRITES)).await?;
        for count in 1..=MIXED_WRITES {
            let incremented = format!(":{count}\r\n");
            wire.expect(incremented.as_bytes()).await?;
            wire.expect(&self.dataset.medium_reply).await?;
            wire.expect(&bulk(&count.to_string())).await?;
        }
        wire.call(&["DEL", &key], b":1\r\n").await
    }

    async fn changes(&self, writer: &mut Wire) -> Result<(), Error> {
        let mut reader = Connection::connect((Ipv4Addr::LOCALHOST, self.port), Some(DEADLINE)).await?;
        reader.request(&["XINFO", "STREAM", "__changes__"]).await?;
        let items = reader.list().await?;
        reader.text().await?;
        let position = String::from_utf8_lossy(reader.text().await?).into_owned();
        for _ in 2..items {
            reader.token().await?;
        }
        writer.call(&["SET", &self.key(), &self.dataset.medium], OK).await?;
        match self.read_until_own_event(&mut reader, position).await {
            // Without a bucket, a node keeps only the end of the stream.
            Err(Error::Refused(error)) if error.starts_with("CHANGESLOST") => Ok(()),
            outcome => outcome,
        }
    }

    async fn read_until_own_event(&self, reader: &mut Connection, mut position: String) -> Result<(), Error> {
        let (key, mut is_found) = (self.key(), false);
        while !is_found {
            reader.request(&["XREAD", "COUNT", "100", "BLOCK", "0", "STREAMS", "__changes__", position.as_str()]).await?;
            // The reply is [[stream, [[id, [field, value, …]], …]]].
            reader.list().await?;
            reader.list().await?;
            reader.text().await?;
            let events = reader.list().await?;
            for _ in 0..events {
                reader.list().await?;
                let id = String::from_utf8_lossy(reader.text().await?).into_owned();
                let (words, mut is_own, mut has_value) = (reader.list().await?, false, false);
                for _ in 0..words {
                    let word = reader.text().await?;
                    is_own |= word == key.as_bytes();
                    has_value |= word == self.dataset.medium.as_bytes();
                }
                if id_numbers(&id) <= id_numbers(&position) || (is_own && !has_value) {
                    return Err(Error::Unexpected(format!("with the event {id} after {position}: its id or its value is wrong")));
                }
                self.tally.complete();
                is_found |= is_own;
                position = id;
            }
        }
        Ok(())
    }

    async fn half_sent(&self, wire: &mut Wire) -> Result<(), Error> {
        let key = self.key();
        let request = command(&["SET", &key, &self.dataset.large]);
        let mut sender = Wire::connect(self.port, &self.tally).await?;
        let stall = async move {
            sender.send(&request[..request.len() / 2]).await?;
            sender.is_closed_within(u64::MAX).await
        };
        // The node may wait for the rest, stop reading, or close the connection. It must not run the command.
        drop(tokio::time::timeout(HALF_SENT_TIME, stall).await);
        wire.call(&["EXISTS", &key], b":0\r\n").await
    }
}

/// An id of the change stream in a form that compares.
fn id_numbers(id: &str) -> Vec<u64> {
    id.split('-').filter_map(|part| part.parse().ok()).collect()
}
