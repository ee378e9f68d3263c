//! The `cargo fuzz` entry point of the target `jwt`.
#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    oxetcd_fuzz::targets::jwt::run(input);
});
