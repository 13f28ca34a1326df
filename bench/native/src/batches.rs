use millrace_native::protocol::records::batch::HEADER_SIZE;
use millrace_native::protocol::records::build::BatchBuilder;

/// Builds a valid single-record batch of exactly `size` bytes.
///
/// # Panics
/// If no batch of that size exists.
#[must_use]
pub fn batch_of(size: usize) -> Vec<u8> {
    let payload = vec![0x5a; size];
    // A record's overhead varies by a few bytes because its lengths are varints, so try each possibility.
    (HEADER_SIZE + 6..HEADER_SIZE + 20)
        .map(|overhead| BatchBuilder::new().value(&payload[..size - overhead]).finish())
        .find(|batch| batch.len() == size)
        .expect("no value length yields a batch of this size")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn batches_have_exactly_the_requested_size() {
        for size in [100, 1024, 16 << 10, 64 << 10] {
            assert_eq!(batch_of(size).len(), size);
        }
    }
}
