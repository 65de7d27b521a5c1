//! libFuzzer over the target `sync_histories` of `strata-decoders`.

#![no_main]

use strata_decoders::{meter::Meter, target};

#[global_allocator]
static METER: Meter = Meter;

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    (target("sync_histories").expect("it is in the list").play)(bytes);
});
