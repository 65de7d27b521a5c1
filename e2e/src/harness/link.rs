//! A long way between two regions: a TCP proxy, which delays all bytes and can be cut.

use super::wait;
use crate::failure::Failure;
use std::{
    io,
    net::{Ipv4Addr, SocketAddr},
    time::{Duration, Instant},
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{
        TcpListener, TcpStream,
        tcp::{OwnedReadHalf, OwnedWriteHalf},
    },
    sync::{mpsc, watch},
    task::JoinSet,
};

/// Reads under way in one direction; the sender waits for more.
const READS_MAX: usize = 256;

/// Dropping it ends it.
pub struct Link {
    /// Where it listens.
    pub address: SocketAddr,
    is_cut: watch::Sender<bool>,
    _task: JoinSet<()>,
}

impl Link {
    /// Listens on an address of this machine, and leads to a `host:port`, with a delay in each direction.
    pub async fn to(host: Ipv4Addr, target: String, delay: Duration) -> Result<Link, Failure> {
        let listener = TcpListener::bind((host, 0)).await.map_err(Failure::of(format!("listen on {host}")))?;
        let address = listener.local_addr().map_err(Failure::of("read the address"))?;
        let ((is_cut, state), mut task) = (watch::channel(false), JoinSet::new());
        task.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((client, _)) = listener.accept().await {
                while connections.try_join_next().is_some() {}
                let (target, mut state) = (target.clone(), state.clone());
                connections.spawn(async move {
                    tokio::select! {
                        biased;
                        _ = state.wait_for(|is_cut| *is_cut) => {}
                        _ = relay(client, &target, delay) => {}
                    }
                });
            }
        });
        Ok(Link { address, is_cut, _task: task })
    }

    /// While it is cut, it closes every connection.
    pub fn set_cut(&self, is_cut: bool) {
        self.is_cut.send_replace(is_cut);
    }
}

async fn relay(client: TcpStream, target: &str, delay: Duration) -> io::Result<()> {
    let server = TcpStream::connect(target).await?;
    client.set_nodelay(true).and(server.set_nodelay(true))?;
    let (client, server) = (client.into_split(), server.into_split());
    tokio::try_join!(carry(client.0, server.1, delay), carry(server.0, client.1, delay)).map(drop)
}

async fn carry(mut from: OwnedReadHalf, mut to: OwnedWriteHalf, delay: Duration) -> io::Result<()> {
    let (sender, mut receiver) = mpsc::channel(READS_MAX);
    let read = async move {
        let mut buffer = vec![0; 64 << 10];
        while let count @ 1.. = from.read(&mut buffer).await? {
            sender.send((Instant::now(), buffer[..count].to_vec())).await.map_err(io::Error::other)?;
        }
        Ok(())
    };
    let write = async move {
        while let Some((sent, bytes)) = receiver.recv().await {
            wait::pause(delay.saturating_sub(sent.elapsed())).await;
            to.write_all(&bytes).await?;
        }
        to.shutdown().await
    };
    tokio::try_join!(read, write).map(drop)
}
