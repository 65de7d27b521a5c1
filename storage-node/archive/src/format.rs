//! The names and encodings of everything in a bucket. All of it is pure, and released versions must decode for ever.

pub mod documents;
pub mod layout;
pub mod log_object;
pub(crate) mod log_ranges;
pub mod segment;

/// Whether a file of a tablet stays as it was written, for as long as it is there, and its name is not used again: a table file or a blob file. The others are
/// short, and rewritten whenever the tablet opens.
pub fn is_immutable(name: &str) -> bool {
    name.ends_with(".sst") || name.ends_with(".blob")
}
