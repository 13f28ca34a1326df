//! The write-ahead journal of a shard, which makes the batches of many partitions durable with one sync.
//!
//! `writer` appends to it, and `scan` reads it back during recovery. A `checkpoint` record says where that replay starts, and the
//! `superblock` lists the journals of a data directory. `metadata` is a separate, smaller journal for the cluster's Raft log.
//! docs/internals/durability.md has the numbered rules that these files cite.

pub mod ab_file;
pub mod checkpoint;
pub mod direct_append;
pub mod entry;
pub mod gather;
pub mod group;
pub mod header;
pub mod metadata;
pub mod scan;
pub mod space;
pub mod superblock;
mod windows;
mod write_memory;
pub mod writer;
