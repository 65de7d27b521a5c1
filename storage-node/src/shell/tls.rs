//! Mutual TLS between nodes and with the operator, and the reload of mounted Secrets.

pub mod certificates;
pub mod listener;
pub mod mounted_files;
