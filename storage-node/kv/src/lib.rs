//! Redis semantics as pure functions: RESP, key and record encoding, and one file per command.
//!
//! ```text
//!  bytes ──► resp ──► command table ──► evaluate(arguments, view) ──► reply ──► resp ──► bytes
//!                                            │        ▲
//!                                         effects     │ overlay (proposed) over tablet (applied)
//!                                            ▼        │
//!                                          entry ─► the log ─► apply: the effects, byte for byte
//! ```
//!
//! - A command never sees a socket, a thread or a clock. Its time is the [`Hlc`](strata_base::Hlc) of its [`View`], its randomness a number
//!   in there too: evaluated twice over the same view it gives the same reply and the same effects.
//! - Evaluation happens once, on the leader. What is replicated are [`Effect`]s: bytes to put and to delete, with no semantics left.
//! - A reply that is an error has no effects: [`Call::try_evaluate`](command::Call::try_evaluate) undoes what was written before it.
//! - A write that is too large for one entry is [staged](view::staging): whole or absent all the same.
//! - A key is hashed once per command, and its record read once.
//! - The encodings in [`record`](format::record) and [`entry`](format::entry) are a public format: versioned, documented there, and kept by fixtures.
//!
//! Its modules are layers. Each imports only those above it in this table, except that commands about a connection change its state.
//!
//! | layer | holds |
//! | --- | --- |
//! | [`protocol`] | RESP, Redis's errors, numbers, patterns and hash slots |
//! | [`mod@format`] | records, log entries, frames and all else that is stored or replicated |
//! | [`view`] | what one command sees of a shard, and how it changes each type of value |
//! | [`command`] | the command table, one file per command, and scripts |
//! | [`connection`] | sessions, users, transactions, subscriptions and statistics |
//! | [`upkeep`] | what no client asks for: expiry, tiering, trimming and the mirror |
//!
//! One worked example, the whole life of a SET but for the log:
//!
//! ```
//! use strata_base::Hlc;
//! use strata_kv::{Overlay, Reply, View, command, testing::MapStore};
//!
//! let tablet = MapStore::default();
//! let mut overlay = Overlay::default();
//! let call = command::parse(vec!["SET".into(), "user:7".into(), "Ada".into()]).expect("a well-formed call");
//!
//! let mut view = View::new(&tablet, &mut overlay, Hlc::from_millis(1_700_000_000_000));
//! assert_eq!(call.evaluate(&mut view), Reply::OK);
//! let evaluation = view.finish();
//! assert_eq!(evaluation.effects.len(), 2, "one record, and one more key in the shard's count");
//! ```
//!
//! What a host does with a request, by the row of its command ([`command::Run`]):
//!
//! | row | cluster port | plain port |
//! | --- | --- | --- |
//! | [`Keyed`](command::Run::Keyed) | the shard of [`Call::slot`](command::Call::slot) | the parts of [`Call::split`](command::Call::split), then [`Call::merge`](command::Call::merge) |
//! | [`EveryShard`](command::Run::EveryShard) | the shards this node leads, then `merge` | every shard, then `merge` |
//! | [`Cursor`](command::Run::Cursor) | the shards this node covers, by a [`handle`](command::scan::Cursor::handle) | the shard of `slot` |
//! | [`Slot`](command::Run::Slot) | the shard of `slot` | refused by [`Session::admit`](connection::session::Session::admit) |
//! | [`AnyShard`](command::Run::AnyShard) | a shard this node leads, the others in turn while there is no value | likewise of all shards |
//! | [`UntilArchived`](command::Run::UntilArchived) | every shard, again until its reply is late enough | the same |
//! | [`Watch`](command::Run::Watch) | the shard of `slot`, then [`watch`](connection::session::Session::watch) | the same |
//! | [`Step`](command::Run::Step) | no client's | no client's: a [coordinator](connection::cross_shard) sends it to the shard of `slot` |
//! | [`Exec`](command::Run::Exec) | [`execute`](connection::session::Session::execute) | the same |
//! | [`Hop`](command::Run::Hop) | the reads of a [`Hop`](command::hop::Hop), as on the plain port | the same |
//! | [`Connection`](command::Run::Connection) | [`Call::answer`](command::Call::answer) | the same |
//!
//! Before any of them [`Session::admit`](connection::session::Session::admit) says whether the connection may ask at all; after any of them, and after an
//! error, [`Session::takes_reply`](connection::session::Session::takes_reply) says whether it wants to hear. Beside requests the leader of a shard runs
//! [`remove_due`](upkeep::expiry::remove_due) as a command of its own, and those of [`tiering`](upkeep::tiering).
//!
//! How it is judged: scripts with recorded replies (`testdata/*.txt`), random streams against redis-server reply by reply
//! (`tests/differential.rs`), properties of encodings, overlay and walks, and fixtures of the formats (`testdata/format/v2`).
//!
//! Not done here, and why: tables. Each has shards of its own, so evaluation never sees more than one.

pub mod command;
pub mod connection;
pub mod format;
pub mod limits;
pub mod protocol;
pub mod testing;
pub mod upkeep;
pub mod view;

pub use format::counts::{AllCounts, Counts};
pub use format::effect::{Effect, Family, RequestId};
pub use format::error::{Failure, ReadError};
pub use protocol::error::ErrorReply;
pub use protocol::resp::{Protocol, Reply};
pub use protocol::stream_id::StreamId;
pub use view::overlay::{Layered, Overlay, Read, Round, Visitor};
pub use view::{
    Evaluation, Facts, Field, FieldVisitor, ItemVisitor, KeyVisitor, Layout, LocalNode, Lookups, MemberVisitor, Members, NameCut,
    PartVisitor, Position, SetVisitor, Side, Span, SparseString, ValueVisitor, View,
};
