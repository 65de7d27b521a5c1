//! Clients that move money among accounts without hash tags, and now and then read all accounts. Each does so in MULTI.

use crate::{
    failure::Failure,
    harness::{
        resp::{Connection, Reply},
        wait,
    },
    serializability::{self, Done, Place, VERSION, split_value},
};
use std::{
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};
use tokio::task::JoinSet;

/// One of so many transactions is an audit.
const AUDITS: u32 = 50;

/// What the clients were told.
#[derive(Default)]
pub struct Book {
    history: Vec<Done>,
    /// The audits among those.
    pub audits: usize,
    /// Transactions that got an error, or no reply.
    pub failures: usize,
    /// The first reply that breaks a promise.
    wrong: Option<String>,
}

/// The clients. They work until this is dropped.
pub struct Bank {
    clients: JoinSet<()>,
    book: Arc<Mutex<Book>>,
}

fn account(number: usize) -> String {
    format!("account:{number}")
}

/// The replies to some commands between MULTI and EXEC.
pub async fn transact(connection: &mut Connection, lines: &[String]) -> Result<Vec<Reply>, Failure> {
    let whole = [&["MULTI".to_owned()], lines, &["EXEC".to_owned()]].concat();
    connection.send(&whole).await?;
    for _ in 1..whole.len() {
        connection.read().await?;
    }
    match connection.read().await? {
        Reply::List(replies) => Ok(replies),
        other => Err(Failure::broken(format!("EXEC gives {other}"))),
    }
}

/// The version and the balance in a reply.
fn account_in(reply: &Reply) -> Result<(i64, i64), String> {
    match reply {
        Reply::Nil => Ok((0, 0)),
        Reply::Text(text) => text.parse().map(split_value).map_err(|_| format!("{text} is no balance")),
        other => Err(format!("{other} is no balance")),
    }
}

/// Reads all accounts of a table that nobody writes to, and returns the number of writes that they have seen.
pub async fn audit_at_rest(connection: &mut Connection, accounts: usize) -> Result<i64, Failure> {
    let replies = connection.run(&Vec::from_iter((0..accounts).map(|number| format!("GET {}", account(number))))).await?;
    let values: Vec<(i64, i64)> = replies.iter().map(account_in).collect::<Result<_, _>>().map_err(Failure::Broken)?;
    let sum: i64 = values.iter().map(|(_, balance)| balance).sum();
    Failure::unless(sum == 0, || format!("the balances add up to {sum}"))?;
    Ok(values.iter().map(|(version, _)| version).sum())
}

impl Book {
    /// The transactions that got their replies.
    pub fn acknowledged(&self) -> usize {
        self.history.len()
    }

    fn record(&mut self, accounts: &[usize], is_audit: bool, replies: &[Reply], (since, until): (u64, u64)) -> Result<(), String> {
        let values: Vec<(i64, i64)> = replies.iter().map(account_in).collect::<Result<_, _>>()?;
        let sum: i64 = values.iter().map(|(_, balance)| balance).sum();
        if values.len() != accounts.len() || (is_audit && sum != 0) {
            return Err(format!("{} accounts gave {} balances, which add up to {sum}", accounts.len(), values.len()));
        }
        let places = accounts.iter().zip(values).map(|(account, (version, _))| (*account, Place { version, is_read: is_audit }));
        self.history.push(Done { since, until, places: places.collect() });
        self.audits += usize::from(is_audit);
        Ok(())
    }
}

struct Client {
    port: u16,
    login: Option<String>,
    accounts: usize,
    rng: fastrand::Rng,
    epoch: Instant,
    book: Arc<Mutex<Book>>,
}

impl Client {
    /// Works until a transaction fails.
    async fn work(&mut self) -> Result<(), Failure> {
        let mut connection = Connection::open(self.port).await?;
        connection.run(self.login.as_slice()).await?;
        loop {
            let (is_audit, amount) = (self.rng.u32(..AUDITS) == 0, self.rng.i64(1..10));
            let accounts = if is_audit { (0..self.accounts).collect() } else { self.rng.choose_multiple(0..self.accounts, 2) };
            let line = |(nth, number): (usize, &usize)| match nth {
                _ if is_audit => format!("GET {}", account(*number)),
                0 => format!("INCRBY {} {}", account(*number), VERSION - amount),
                _ => format!("INCRBY {} {}", account(*number), VERSION + amount),
            };
            let since = self.epoch.elapsed().as_micros() as u64;
            let replies = transact(&mut connection, &Vec::from_iter(accounts.iter().enumerate().map(line))).await?;
            let mut book = self.book.lock().unwrap_or_else(PoisonError::into_inner);
            if let Err(wrong) = book.record(&accounts, is_audit, &replies, (since, self.epoch.elapsed().as_micros() as u64)) {
                book.wrong.get_or_insert(wrong);
            }
        }
    }
}

impl Bank {
    /// Starts a client for each of these plain ports. `login` is its first command.
    pub fn open(ports: impl Iterator<Item = u16>, login: Option<&str>, accounts: usize, seed: u64) -> Bank {
        let (mut bank, mut rng, epoch) =
            (Bank { clients: JoinSet::new(), book: Arc::default() }, fastrand::Rng::with_seed(seed), Instant::now());
        for port in ports {
            let mut client = Client { port, login: login.map(str::to_owned), accounts, rng: rng.fork(), epoch, book: bank.book.clone() };
            bank.clients.spawn(async move {
                while client.work().await.is_err() {
                    client.book.lock().unwrap_or_else(PoisonError::into_inner).failures += 1;
                    wait::pause(Duration::from_millis(100)).await;
                }
            });
        }
        bank
    }

    fn book(&self) -> MutexGuard<'_, Book> {
        self.book.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits until so many more transactions are acknowledged.
    pub async fn until_acknowledged(&self, more: usize) -> Result<(), Failure> {
        let wanted = self.book().acknowledged() + more;
        wait::until(Duration::from_secs(60), "transfers go on", async || {
            let count = self.book().acknowledged();
            if count >= wanted { Ok(()) } else { Err(format!("{count} of {wanted} were acknowledged")) }
        })
        .await
    }

    /// Ends the clients. Fails unless every audit added up, and the history is strictly serializable.
    pub async fn close(mut self) -> Result<Book, Failure> {
        self.clients.shutdown().await;
        let mut book = std::mem::take(&mut *self.book());
        book.wrong.take().map_or_else(|| serializability::check(&book.history), Err).map_err(Failure::Broken)?;
        Ok(book)
    }
}
