//! The models: nodes with their disks and threads, the network, the bucket and Kubernetes. They know no workload and no checker.

pub(crate) mod bucket;
pub(crate) mod cluster;
pub(crate) mod cold;
pub(crate) mod disk;
pub(crate) mod dump;
pub(crate) mod kubernetes;
mod network;
pub(crate) mod node;
mod thread;
pub(crate) mod witness;
