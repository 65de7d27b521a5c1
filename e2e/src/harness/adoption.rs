//! Gives a cluster of processes the volumes that another cluster left behind.

use super::process::{ClusterIdentity, ProcessCluster};
use crate::failure::Failure;
use serde_json::{Value, json};
use std::{fs, path::PathBuf};
use strata_engine::identity::Identity;

impl ProcessCluster {
    /// Kills all nodes and gives each a copy of one volume. From then on this is the cluster that wrote them. No node is started.
    pub fn adopt_volumes(&mut self, volumes: &[PathBuf]) -> Result<(), Failure> {
        assert_eq!(volumes.len(), self.indexes().len(), "each node needs one volume");
        let before = self.identity.cluster.clone();
        for (node, volume) in volumes.iter().enumerate() {
            self.kill(node);
            self.replace_disk(node, volume)?;
            let identity = Identity::load(volume).map_err(Failure::of(format!("read the identity of {}", volume.display())))?;
            let Some(Identity { store, epoch, membership: Some(membership), .. }) = identity else {
                return Err(Failure::broken(format!("{} belongs to no cluster", volume.display())));
            };
            self.stores[node] = store;
            self.identity = ClusterIdentity { cluster: membership.cluster, incarnation: membership.incarnation, epoch };
        }
        for node in self.indexes() {
            let config = fs::read_to_string(self.config(node)).map_err(Failure::of("read a configuration"))?;
            fs::write(self.config(node), config.replace(&before, &self.identity.cluster)).map_err(Failure::of("write a configuration"))?;
            self.replace_stored_ports(node)?;
        }
        Ok(())
    }

    /// A node calls the addresses on its volume as soon as it starts, and the old ports may be another test's by now. The file is edited as
    /// plain JSON, so that it keeps the format of the build that wrote it.
    fn replace_stored_ports(&self, node: usize) -> Result<(), Failure> {
        let path = self.disk(node).join("STORE");
        let bytes = fs::read(&path).map_err(Failure::of(format!("read {}", path.display())))?;
        let mut identity: Value = serde_json::from_slice(&bytes).map_err(Failure::of(format!("parse {}", path.display())))?;
        for stored in identity["directory"].as_array_mut().into_iter().flatten() {
            let now = self.indexes().map(|other| json!(self.address(other))).find(|now| now["store"] == stored["store"]);
            let now = now.ok_or_else(|| Failure::broken(format!("{} names a store without a volume: {stored}", path.display())))?;
            for field in ["peer", "plainPort", "clusterPort"] {
                stored[field] = now[field].clone();
            }
        }
        fs::write(&path, identity.to_string()).map_err(Failure::of(format!("write {}", path.display())))
    }
}
