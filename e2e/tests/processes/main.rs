//! Scenarios over real processes: each file is about one kind of trouble, each test is one story.
//!
//! A story founds a cluster, lets clients work, breaks something, heals it, and ends in `judge`: no acknowledged write is lost, the history
//! is linearizable, and all replicas hold the same.

mod archive;
mod argocd;
mod attach;
mod bad_input;
mod bulk;
mod certificates;
mod changes;
mod checkpoint;
mod clients;
mod copies;
mod crashes;
mod damaged_folders;
mod databases;
mod departures;
mod disks;
mod durability;
mod fixtures;
mod follow;
mod frozen;
mod full_disk;
mod hops;
mod judged;
mod libraries;
mod listeners;
mod load;
mod locks;
mod lost_stores;
mod memory;
mod mirror;
mod payloads;
mod quarantine;
mod queues;
mod recovery;
mod repairs;
mod replicas;
mod restore;
mod retries;
mod scripts;
mod serving;
mod siege;
mod sockets;
mod splits;
mod staged_writes;
mod standalone;
mod standalone_bucket;
mod strangers;
mod tables;
mod tiering;
mod tls;
mod traces;
mod transactions;
mod upgrade;
mod volumes;
