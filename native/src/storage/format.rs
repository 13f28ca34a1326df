//! Refuses a data directory whose on-disk format version is not the one that this release reads, with a message that says what to
//! do. The node calls `check_format` at startup, and so do the tools that inspect a directory. It runs before the directory is
//! locked, and it only reads, so a refused directory stays exactly as it was.
//!
//! Two files tell the version. The *superblock* identifies the data directory, and is stored as two copies that are written
//! alternately (`AbFile`). The *metadata journal* holds the node's copy of the cluster's metadata, and has a version of its own.

use super::OpenError;
use crate::io::Io;
use crate::io::disk::task::block_on;
use crate::storage::journal::ab_file::{AbFile, FORMAT, format_of};
use crate::storage::journal::metadata::{self, MetadataError, journal_path};
use crate::storage::journal::superblock::{SUPERBLOCK_MAGIC, SUPERBLOCK_NAME};
use crate::storage::log::segment::DataPaths;
use std::path::{Path, PathBuf};

/// Checks the format of both copies of the superblock. If there is none, it checks the metadata journal, because a node's first
/// start writes that before the superblock. Files that are missing, unreadable or damaged pass, and are left to recovery.
///
/// # Errors
/// The directory has an older or a newer format.
pub fn check_format(io: &mut dyn Io, data: &Path) -> Result<(), OpenError> {
    let mut read = |path: PathBuf| block_on(io, |files| async move { files.read_file(&path).await }).ok().flatten();
    let copies = AbFile::new(SUPERBLOCK_MAGIC, data, SUPERBLOCK_NAME).paths().clone();
    let formats: Vec<u16> = copies.into_iter().filter_map(|path| format_of(SUPERBLOCK_MAGIC, &read(path)?)).collect();
    if let Some(&found) = formats.iter().find(|format| **format != FORMAT) {
        return Err(OpenError::UnsupportedFormat(describe_format("the data directory", found, FORMAT)));
    }
    if !formats.is_empty() {
        return Ok(());
    }
    match read(journal_path(&DataPaths::new(data).metadata())).map(|bytes| metadata::recover(&bytes)) {
        Some(Err(MetadataError::UnsupportedFormat(found))) => Err(OpenError::UnsupportedFormat(describe_metadata_format(found))),
        _ => Ok(()),
    }
}

/// The error message for a metadata journal of the format `found`.
#[must_use]
pub fn describe_metadata_format(found: u16) -> String {
    describe_format("the metadata journal", found, metadata::FORMAT)
}

/// The error message for `what`, such as "the data directory", whose format is `found` and not `supported`.
pub(super) fn describe_format(what: &str, found: u16, supported: u16) -> String {
    let advice = if found < supported {
        "An earlier development build wrote it, and it cannot be converted. Move the directory aside, or choose an empty one \
         with --data. To keep the records, serve them with that build and copy them with millrace mirror"
    } else {
        "A newer release wrote it; use that release"
    };
    format!("{what} has format {found}, but this release reads only format {supported}. {advice}")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::io::disk::sim::{SimDisk, SimIo};
    use crate::protocol::records::crc32c::crc32c;
    use crate::storage::journal::metadata::MetadataJournal;

    /// Writes a file whose format follows its magic, and whose checksum follows the first `covered` bytes.
    fn put_with_format(disk: &SimDisk, path: &Path, mut bytes: Vec<u8>, covered: usize, format: u16) {
        bytes[4..6].copy_from_slice(&format.to_le_bytes());
        let crc = crc32c(&bytes[..covered]);
        bytes[covered..covered + 4].copy_from_slice(&crc.to_le_bytes());
        disk.put_file(path, &bytes);
    }

    fn refusal(disk: &SimDisk) -> String {
        match check_format(&mut SimIo::new(disk), Path::new("/data")) {
            Ok(()) => String::new(),
            Err(error) => format!("{error:?}"),
        }
    }

    #[test]
    fn a_superblock_of_an_older_or_newer_format_is_refused() {
        let disk = SimDisk::seeded(0);
        assert_eq!(refusal(&disk), "");
        let (path, bytes) = AbFile::new(SUPERBLOCK_MAGIC, Path::new("/data"), SUPERBLOCK_NAME).next(b"payload");
        let refusal_of = |format| {
            put_with_format(&disk, &path, bytes.clone(), bytes.len() - 4, format);
            refusal(&disk)
        };
        assert!((1..FORMAT).all(|format| refusal_of(format).contains("An earlier development build")));
        assert_eq!(refusal_of(FORMAT), "");
        assert!(refusal_of(FORMAT + 1).contains("A newer release"));
    }

    #[test]
    fn without_a_superblock_the_metadata_journal_decides() {
        let disk = SimDisk::seeded(0);
        disk.put_dir(Path::new("/data"));
        let directory = Path::new("/data/metadata");
        block_on(&mut SimIo::new(&disk), |files| async move {
            MetadataJournal::open(&files, directory, true).await.expect("a fresh directory");
        });
        assert_eq!(refusal(&disk), "");
        let path = journal_path(directory);
        put_with_format(&disk, &path, disk.file(&path).expect("the journal"), 44, metadata::FORMAT - 1);
        assert!(refusal(&disk).contains("An earlier development build"));
    }
}
