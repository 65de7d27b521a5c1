//! Limits of the account. A *divisor* divides its capacity.

/// Divisor for the headroom, which clients may use only for small reservations.
pub const HEADROOM_DIVISOR: usize = 8;

/// Divisor for the step by which the lender hears of changes.
pub const LENDING_DIVISOR: usize = 16;

/// Divisor for the largest request, transaction or reply.
pub const COMMAND_DIVISOR: usize = 3;

/// About how many copies of a log entry exist at once: in the request, the overlay, the log and its rewrite, the memtable and its flush.
pub const ENTRY_COPIES: usize = 10;

/// Divisor for the replies of one batch together, unless it has only one.
pub const BATCH_DIVISOR: usize = 128;

/// Divisor for what stalled clients may hold together while memory is short.
pub const STALLED_DIVISOR: usize = 128;

/// Divisor for the waiting messages at which publishers wait.
pub const PUBLISHING_DIVISOR: usize = 10;

/// Divisor for the waiting messages at which the longest backlogs are closed at once.
pub const MESSAGES_DIVISOR: usize = 4;

/// Divisor for the replies that one stream to a leader may ask for without a reservation.
pub const CREDIT_DIVISOR: usize = 16;

/// Divisor for what a connection may use without a reservation, for requests and again for replies.
pub const UNRESERVED_DIVISOR: usize = 32_768;

/// The least that this is, in bytes.
pub const UNRESERVED_BYTES_MIN: usize = 4 << 10;

/// Maximum size of a small reservation, in bytes.
pub const SMALL_BYTES_MAX: usize = 64 << 10;

/// Maximum size of a medium reservation, in bytes.
pub const MEDIUM_BYTES_MAX: usize = 512 << 10;

/// Divisors for the ceilings of a pool's small, medium and large lane.
pub const CEILING_DIVISORS: [usize; 3] = [8, 8, 4];

/// Divisors for their floors.
pub const FLOOR_DIVISORS: [usize; 3] = [64, 32, 16];

/// The part of each reply that is counted with its request, in bytes. So `OK` and numbers never need memory.
pub const PREPAID_REPLY_BYTES: usize = 256;

/// What a command under way takes beside its arguments, in bytes.
pub const COMMAND_BYTES: usize = 512;

/// What an evaluation may gather before it asks, in bytes. The number of threads bounds the sum.
pub const UNMETERED_BYTES: usize = 16 << 10;

/// How long a client's command waits for memory, in milliseconds.
pub const WAIT_MILLIS_MAX: u64 = 300_000;

/// How often a command that waits for memory checks that its client is still there, in milliseconds.
pub const PROBE_MILLIS: u64 = 1_000;

/// The period of the search for stalled clients, in milliseconds.
pub const STALL_TICK_MILLIS: u64 = 500;

/// After so many periods without progress, a client is stalled.
pub const STALL_TICKS: u32 = 6;

/// The same for a client that takes no replies because the node has no room for the rest of its pipeline.
pub const READ_AHEAD_STALL_TICKS: u32 = 30;

const _: () = assert!(STALLED_DIVISOR > FLOOR_DIVISORS[0], "stalled clients cannot fill the floor of any lane");
