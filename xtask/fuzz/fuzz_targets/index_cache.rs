//! The `cargo fuzz` entry point of the target `index_cache`.
#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    oxetcd_fuzz::targets::index_cache::run(input);
});
