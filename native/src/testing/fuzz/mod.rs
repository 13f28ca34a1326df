//! Fuzz targets. A target consists of a function over bytes that panics when an invariant is violated, and a list of seed
//! inputs. Two drivers run them: libFuzzer for long campaigns (native/fuzz), and `slice` on any stable toolchain.
//!
//! To add a target, create a file here with `run` and `seeds`, add an entry to `TARGETS`, add a file in
//! native/fuzz/fuzz_targets with its `[[bin]]` section, and run `cargo run --no-default-features --example fuzz_slice --
//! --write-corpus`.
//!
//! A checksum would reject almost every mutated input before it reached the decoder. Targets therefore run each input twice:
//! unchanged, and with its checksums recomputed.

mod batch_header;
mod canary;
mod checkpoint;
mod compaction;
mod consensus_log;
mod framing;
mod identity;
mod journal_recovery;
mod kafka_bodies;
mod leader_epochs;
mod metadata_journal;
mod mutate;
mod offset_index;
pub mod produce_messages;
mod producer_state;
mod records;
mod replication_frames;
mod segment_recovery;
mod slice;
mod superblock;
mod table_checkpoint;
mod tls_handshake;

pub use slice::{Outcome, SliceOptions, run_slice, write_corpus};

/// A seed's file name and its bytes.
pub type Seed = (String, Vec<u8>);

pub struct Target {
    pub name: &'static str,
    pub run: fn(&[u8]),
    /// Must be deterministic, because the seeds are committed under native/fuzz/corpus.
    pub seeds: fn() -> Vec<Seed>,
    /// The target has a deliberate bug that the driver must find. This tests the fuzzing setup itself.
    pub is_canary: bool,
}

pub const TARGETS: &[Target] = &[
    Target { name: "batch_header", run: batch_header::run, seeds: batch_header::seeds, is_canary: false },
    Target { name: "canary", run: canary::run, seeds: canary::seeds, is_canary: true },
    Target { name: "checkpoint", run: checkpoint::run, seeds: checkpoint::seeds, is_canary: false },
    Target { name: "compaction", run: compaction::run, seeds: compaction::seeds, is_canary: false },
    Target { name: "consensus_log", run: consensus_log::run, seeds: consensus_log::seeds, is_canary: false },
    Target { name: "framing", run: framing::run, seeds: framing::seeds, is_canary: false },
    Target { name: "identity", run: identity::run, seeds: identity::seeds, is_canary: false },
    Target { name: "journal_recovery", run: journal_recovery::run, seeds: journal_recovery::seeds, is_canary: false },
    Target { name: "kafka_bodies", run: kafka_bodies::run, seeds: kafka_bodies::seeds, is_canary: false },
    Target { name: "leader_epochs", run: leader_epochs::run, seeds: leader_epochs::seeds, is_canary: false },
    Target { name: "metadata_journal", run: metadata_journal::run, seeds: metadata_journal::seeds, is_canary: false },
    Target { name: "offset_index", run: offset_index::run, seeds: offset_index::seeds, is_canary: false },
    Target { name: "produce_messages", run: produce_messages::run, seeds: produce_messages::seeds, is_canary: false },
    Target { name: "producer_state", run: producer_state::run, seeds: producer_state::seeds, is_canary: false },
    Target { name: "records", run: records::run, seeds: records::seeds, is_canary: false },
    Target { name: "replication_frames", run: replication_frames::run, seeds: replication_frames::seeds, is_canary: false },
    Target { name: "segment_recovery", run: segment_recovery::run, seeds: segment_recovery::seeds, is_canary: false },
    Target { name: "superblock", run: superblock::run, seeds: superblock::seeds, is_canary: false },
    Target { name: "table_checkpoint", run: table_checkpoint::run, seeds: table_checkpoint::seeds, is_canary: false },
    Target { name: "tls_handshake", run: tls_handshake::run, seeds: tls_handshake::seeds, is_canary: false },
    Target { name: "websocket", run: framing::run_websocket, seeds: framing::seeds_websocket, is_canary: false },
];

/// Entry point for libFuzzer. Panics if no target has this name.
pub fn run(name: &str, bytes: &[u8]) {
    let target = TARGETS.iter().find(|target| target.name == name).expect("a fuzz target with this name exists");
    (target.run)(bytes);
}

fn seed(name: &str, bytes: Vec<u8>) -> Seed {
    (name.to_owned(), bytes)
}

#[cfg(test)]
mod tests;
