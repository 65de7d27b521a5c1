//! Writing an archive: claiming its path, checking that it continues the volumes, and uploading log and checkpoints.

pub mod audit;
pub mod checkpoint;
pub mod log;
pub mod ownership;
pub mod publish;
