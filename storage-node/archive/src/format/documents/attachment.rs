//! `ATTACHMENT` in the folder of a tablet: the files that it was opened without, and where they lie. The only document that is not in a bucket.

use super::{Document, FileDocument, ParentReference};
use serde::{Deserialize, Serialize};

/// The files that a restored tablet was opened without.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct AttachmentDocument {
    /// The incarnation that uploaded them.
    pub source: ParentReference,
    /// Table files and blob files. Those that have arrived since stay in the list.
    pub files: Vec<FileDocument>,
}

impl Document for AttachmentDocument {
    const FORMAT: &'static str = "strata/attachment";
}
