//! The write-ahead journal: journal writes, checkpoints, the superblock and recovery scans (durability.md).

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
