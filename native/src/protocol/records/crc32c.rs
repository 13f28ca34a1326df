//! CRC32C (Castagnoli), the checksum of record batch v2 and of all of Millrace's own on-disk formats.
//!
//! Uses carry-less multiplication on 256-bit or 512-bit registers if the CPU supports it, detected once at run time. On the
//! original benchmark machine this reached 29, 54 and 57 GB/s for inputs of 1, 16 and 64 KiB, compared with 18, 22 and 26
//! GB/s for the `crc32` instruction interleaved three ways.

use crc_fast::{CrcAlgorithm, Digest};

#[must_use]
pub fn crc32c(bytes: &[u8]) -> u32 {
    crc_fast::crc32_iscsi(bytes)
}

/// Incremental CRC32C, for data that is not contiguous in memory.
#[derive(Clone, Debug)]
pub struct Crc32c {
    digest: Digest,
}

impl Default for Crc32c {
    fn default() -> Self {
        Self::new()
    }
}

impl Crc32c {
    #[must_use]
    pub fn new() -> Self {
        Self { digest: Digest::new(CrcAlgorithm::Crc32Iscsi) }
    }

    pub fn update(&mut self, bytes: &[u8]) {
        self.digest.update(bytes);
    }

    #[must_use]
    pub fn value(&self) -> u32 {
        self.digest.finalize() as u32
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    /// Bit-by-bit reference implementation that the fast one is compared with.
    fn reference(bytes: &[u8]) -> u32 {
        let mut crc = !0u32;
        for &byte in bytes {
            crc ^= u32::from(byte);
            for _ in 0..8 {
                crc = (crc >> 1) ^ (0x82f6_3b78 & (crc & 1).wrapping_neg());
            }
        }
        !crc
    }

    #[test]
    fn matches_known_test_vectors() {
        assert_eq!(crc32c(b""), 0);
        assert_eq!(crc32c(b"123456789"), 0xe306_9283);
        // Test vectors from RFC 3720, appendix B.4.
        assert_eq!(crc32c(&[0; 32]), 0x8a91_36aa);
        assert_eq!(crc32c(&[0xff; 32]), 0x62a8_ab43);
        let ascending: Vec<u8> = (0..32).collect();
        assert_eq!(crc32c(&ascending), 0x46dd_794e);
        let descending: Vec<u8> = (0..32).rev().collect();
        assert_eq!(crc32c(&descending), 0x113f_db5c);
    }

    /// Covers all the sizes at which the fast implementation switches algorithms.
    #[test]
    fn matches_the_reference_at_every_small_size() {
        let bytes: Vec<u8> = (0..1200u32).map(|i| (i * 167 % 251) as u8).collect();
        for size in 0..bytes.len() {
            assert_eq!(crc32c(&bytes[..size]), reference(&bytes[..size]), "size {size}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]
        #[test]
        fn incremental_checksum_equals_the_checksum_of_the_whole_input(bytes in proptest::collection::vec(any::<u8>(), 0..5000), cuts in proptest::collection::vec(0usize..5000, 0..6)) {
            let mut cuts: Vec<usize> = cuts.into_iter().map(|cut| cut.min(bytes.len())).collect();
            cuts.sort_unstable();
            let mut incremental = Crc32c::new();
            let mut from = 0;
            for cut in cuts {
                incremental.update(&bytes[from..cut]);
                from = cut;
            }
            incremental.update(&bytes[from..]);
            prop_assert_eq!(incremental.value(), reference(&bytes));
        }
    }
}
