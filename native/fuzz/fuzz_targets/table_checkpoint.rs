#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| millrace_native::testing::fuzz::run("table_checkpoint", bytes));
