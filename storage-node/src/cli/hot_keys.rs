//! `strata-node hot-keys`: asks the node on this machine for the hottest keys of the shards that it leads.
//!
//! Names of keys are data, so they come over the node-api, for whoever can read the node's certificate.

use crate::{
    config::Config,
    shell::{admin::api_client::ApiClient, tls::certificates::Certificates},
};
use clap::Args;
use std::{
    error::Error,
    io::Write,
    net::{Ipv4Addr, Ipv6Addr, SocketAddr},
    path::PathBuf,
};

/// Which node to ask.
#[derive(Args)]
pub struct Arguments {
    /// Configuration file of the running node. The default is its place in a pod.
    #[arg(long, default_value = "/etc/strata/configuration/node.toml")]
    config: PathBuf,
    /// A name in the node's certificate.
    #[arg(long, default_value = "strata-node")]
    server_name: String,
}

/// Prints a JSON array of [`strata_node_api::HotKey`].
pub fn run(arguments: &Arguments, variables: impl Iterator<Item = (String, String)>) -> Result<(), Box<dyn Error>> {
    let config = Config::load(&arguments.config, variables)?;
    let address = own_address(config.listen.api).to_string();
    let client = ApiClient::new(&Certificates::load(config.tls)?, Some(&arguments.server_name))?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let keys = runtime.block_on(client.hot_keys(&address));
    let keys = keys.map_err(|error| format!("the node at {address} does not tell its hot keys: {error}; check that it runs"))?;
    Ok(writeln!(std::io::stdout(), "{}", serde_json::to_string(&keys)?)?)
}

/// Where this machine reaches a listener.
fn own_address(listener: SocketAddr) -> SocketAddr {
    match listener {
        _ if !listener.ip().is_unspecified() => listener,
        SocketAddr::V4(_) => (Ipv4Addr::LOCALHOST, listener.port()).into(),
        SocketAddr::V6(_) => (Ipv6Addr::LOCALHOST, listener.port()).into(),
    }
}
