//! An A/B file: a small record written alternately to two checksummed files, so that a torn write leaves the other copy
//! intact.
//!
//! ```text
//! magic u32 · format u16 · zero u16 · generation u64 · size u32 · payload · CRC of all before u32
//! ```

use crate::io::disk::task::Files;
use crate::io::{IoResult, OpenMode};
use crate::protocol::records::crc32c::crc32c;
use crate::storage::types::fields::{FieldReader, FieldWriter};
use std::path::{Path, PathBuf};

/// The format of the whole data directory (`storage/format.rs`). Raise it whenever any file in the directory changes its
/// layout. Development builds have used the lower numbers, so the count never starts again.
pub const FORMAT: u16 = 6;

/// The paths of the two copies, and which one is written next.
#[derive(Clone, Debug)]
pub struct AbFile {
    magic: u32,
    paths: [PathBuf; 2],
    /// Which copies could not be read. Such a file is replaced instead of overwritten, because a partial write to a bad
    /// block fails.
    are_unreadable: [bool; 2],
    /// Generation of the newest copy, or 0 if there is none. Odd generations are stored in the second file.
    pub generation: u64,
}

/// One copy with a valid checksum.
#[derive(Debug)]
pub struct ValidCopy {
    pub generation: u64,
    pub payload: Vec<u8>,
}

/// The result of reading both copies.
#[derive(Debug, Default)]
pub struct Copies {
    /// The valid copies, newest first.
    pub valid: Vec<ValidCopy>,
    /// Number of files that are unreadable, or non-empty but invalid.
    pub damaged: usize,
    /// Set if a copy has another format.
    pub unsupported_format: Option<u16>,
}

impl AbFile {
    #[must_use]
    pub fn new(magic: u32, directory: &Path, name: &str) -> Self {
        let paths = ["a", "b"].map(|copy| directory.join(format!("{name}.{copy}")));
        Self { magic, paths, are_unreadable: [false; 2], generation: 0 }
    }

    #[must_use]
    pub fn paths(&self) -> &[PathBuf; 2] {
        &self.paths
    }

    /// Reads both copies and continues from the newest generation.
    pub async fn read(&mut self, files: &Files) -> IoResult<Copies> {
        let mut copies = Copies::default();
        for (path, is_unreadable) in self.paths.iter().zip(&mut self.are_unreadable) {
            let bytes = match files.read_file(path).await {
                Ok(Some(bytes)) => bytes,
                Ok(None) => continue,
                // Treat it as damaged and rely on the other copy. Keep the file until it is next written, since the error
                // may be transient.
                Err(error) if error.is_unreadable() => {
                    *is_unreadable = true;
                    copies.damaged += 1;
                    continue;
                }
                Err(error) => return Err(error),
            };
            // A killed process may have left the file and its directory entry only in the page cache. Sync both before the
            // caller acts on the contents.
            files.sync_path(path, OpenMode::Write).await?;
            match decode(self.magic, &bytes) {
                Some((FORMAT, copy)) => copies.valid.push(copy),
                Some((format, _)) => copies.unsupported_format = Some(format),
                None if bytes.is_empty() => {}
                None => copies.damaged += 1,
            }
        }
        files.sync_directory(self.paths[0].parent().expect("an A/B file must have a parent directory")).await?;
        copies.valid.sort_by_key(|copy| std::cmp::Reverse(copy.generation));
        self.generation = copies.valid.first().map_or(0, |copy| copy.generation);
        Ok(copies)
    }

    fn next_copy(&self) -> usize {
        ((self.generation + 1) % 2) as usize
    }

    /// The path and contents of the next generation. Call `advance` once that write is durable.
    #[must_use]
    pub fn next(&self, payload: &[u8]) -> (PathBuf, Vec<u8>) {
        let generation = self.generation + 1;
        let mut fields = FieldWriter { bytes: Vec::with_capacity(payload.len() + 24) };
        fields.u32(self.magic);
        fields.u16(FORMAT);
        fields.u16(0);
        fields.u64(generation);
        fields.sized(payload);
        let crc = crc32c(&fields.bytes);
        fields.u32(crc);
        (self.paths[self.next_copy()].clone(), fields.bytes)
    }

    pub fn advance(&mut self) {
        self.generation += 1;
    }

    /// Writes the next generation over the older copy and makes it durable, including its directory entry.
    pub async fn write(&mut self, files: &Files, payload: &[u8]) -> IoResult<()> {
        let (path, bytes) = self.next(payload);
        let copy = self.next_copy();
        if self.are_unreadable[copy] {
            files.remove_file(&path).await?;
        }
        files.write_file(&path, &bytes).await?;
        // Only the first write of each file creates a directory entry.
        if self.generation < 2 || self.are_unreadable[copy] {
            files.sync_directory(path.parent().expect("an A/B file must have a parent directory")).await?;
        }
        self.are_unreadable[copy] = false;
        self.advance();
        Ok(())
    }

    /// Like `write`, but always syncs the directory. Recovery uses it because it cannot know whether the file existed.
    pub async fn write_and_sync_directory(&mut self, files: &Files, payload: &[u8]) -> IoResult<()> {
        self.write(files, payload).await?;
        files.sync_directory(self.paths[0].parent().expect("an A/B file must have a parent directory")).await
    }
}

/// The format of one copy, or `None` if the copy is damaged.
#[must_use]
pub fn format_of(magic: u32, bytes: &[u8]) -> Option<u16> {
    decode(magic, bytes).map(|(format, _)| format)
}

fn decode(magic: u32, bytes: &[u8]) -> Option<(u16, ValidCopy)> {
    let mut fields = FieldReader::new(bytes);
    let found = fields.u32()?;
    let format = fields.u16()?;
    fields.u16()?;
    let copy = ValidCopy { generation: fields.u64()?, payload: fields.sized()?.to_vec() };
    let covered = bytes.len() - fields.left();
    (fields.u32()? == crc32c(&bytes[..covered]) && found == magic).then_some((format, copy))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::io::disk::sim::{FaultPlan, SimDisk, SimIo};
    use crate::io::disk::task::block_on;

    /// Reads an A/B file whose only copy was written in `format`.
    fn read_of_format(format: u16) -> Copies {
        let disk = SimDisk::seeded(0);
        let (path, mut bytes) = AbFile::new(7, Path::new("/d"), "twin").next(b"payload");
        bytes[4..6].copy_from_slice(&format.to_le_bytes());
        let covered = bytes.len() - 4;
        let crc = crc32c(&bytes[..covered]);
        bytes[covered..].copy_from_slice(&crc.to_le_bytes());
        disk.put_file(&path, &bytes);
        block_on(&mut SimIo::new(&disk), |files| async move {
            AbFile::new(7, Path::new("/d"), "twin").read(&files).await.expect("a disk without faults")
        })
    }

    #[test]
    fn an_unreadable_copy_falls_back_to_the_other() {
        let disk = SimDisk::seeded(0);
        let directory = Path::new("/d");
        disk.put_dir(directory);
        let read = || -> IoResult<(usize, usize)> {
            block_on(&mut SimIo::new(&disk), |files| async move {
                let mut ab_file = AbFile::new(7, directory, "twin");
                let copies = ab_file.read(&files).await?;
                ab_file.write(&files, b"payload").await?;
                Ok((copies.valid.len(), copies.damaged))
            })
        };
        assert_eq!([read(), read(), read()], [Ok((0, 0)), Ok((1, 0)), Ok((2, 0))]);
        disk.set_faults(FaultPlan::new().bad_block("twin.a", 0));
        assert_eq!(read(), Ok((1, 1)));
    }

    #[test]
    fn reports_another_format_separately_from_damage() {
        assert_eq!(read_of_format(FORMAT).valid[0].payload, b"payload");
        for format in [FORMAT - 1, FORMAT + 1] {
            let other = read_of_format(format);
            assert_eq!((other.valid.len(), other.damaged, other.unsupported_format), (0, 0, Some(format)));
        }
    }
}
