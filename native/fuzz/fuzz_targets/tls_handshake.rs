#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| millrace_native::testing::fuzz::run("tls_handshake", bytes));
