//! A decoder with a deliberate bug. If a driver cannot find it, that driver is broken.

use super::{Seed, seed};

pub fn run(bytes: &[u8]) {
    let [b'm', b'i', b'l', b'l', size, rest @ ..] = bytes else { return };
    let is_triggered = rest.starts_with(b"data") && usize::from(*size) > rest.len() + 99;
    assert!(!is_triggered, "the deliberate bug was triggered: a size field was trusted");
}

pub fn seeds() -> Vec<Seed> {
    vec![seed("mill", b"mill\x04data".to_vec())]
}
