//! Fuzzes the journal scanner that recovery uses, with arbitrary bytes as the journal file.

use super::{Seed, seed};
use crate::io::disk::sim::{SimDisk, SimIo};
use crate::io::disk::task::{Files, block_on};
use crate::io::{BLOCK_SIZE, OpenMode};
use crate::protocol::records::batch::BatchHeader;
use crate::protocol::records::build::BatchBuilder;
use crate::protocol::records::crc32c::crc32c;
use crate::storage::journal::direct_append::DirectAppend;
use crate::storage::journal::entry::{ENTRY_SIZE, Entry, EntryKind};
use crate::storage::journal::header::{
    ENTRIES_PER_BLOCK, Incarnation, JournalWriteHeader, PREFIX_SIZE, encode_header, entries_end, header_block_count, seal_block,
};
use crate::storage::journal::scan::{ScanError, ScanStart, Scanner};
use crate::storage::journal::space::JOURNAL_START;
use crate::storage::types::{FilePosition, Offset, PartitionId, Sequence, TopicId};
use std::path::Path;

/// Position of a header block's entry count.
const ENTRY_COUNT_AT: usize = PREFIX_SIZE - 10;
const INCARNATION: Incarnation = Incarnation { number: 3, nonce: [7; 16] };

pub fn run(bytes: &[u8]) {
    let mut file = bytes.to_vec();
    file.resize(bytes.len().next_multiple_of(BLOCK_SIZE), 0);
    assert_eq!(scan(&file), scan(&file));
    fix_checksums(&mut file);
    assert_eq!(scan(&file), scan(&file));
}

/// The number and position of each journal write found, and whether recovery would accept the end of the journal.
type ScanResult = (Vec<(u64, u64)>, Result<(), ScanError>);

fn scan(file: &[u8]) -> ScanResult {
    let disk = SimDisk::seeded(0);
    let path = Path::new("/d/journal");
    disk.put_file(path, file);
    let file_size = file.len() as u64;
    block_on(&mut SimIo::new(&disk), |files| async move {
        let file = files.open(path, OpenMode::Direct).await.expect("the journal file exists");
        let start =
            ScanStart { file, file_size, incarnation: INCARNATION, position: JOURNAL_START, number: 1, search_size: 1 << 20 };
        let result = scan_from(&files, start).await;
        files.close(file).await.expect("the journal file is open");
        result
    })
}

async fn scan_from(files: &Files, start: ScanStart) -> ScanResult {
    let mut scanner = Scanner::new(files.clone(), start);
    let mut writes = Vec::new();
    while let Some(write) = scanner.next().await.expect("a disk without faults") {
        let header = write.header;
        assert_eq!((header.number, header.incarnation), (1 + writes.len() as u64, INCARNATION));
        assert!(header.position + header.size <= start.file_size);
        for entry in write.entries.iter().filter(|entry| entry.kind == EntryKind::Batch) {
            let batch = match write.descriptor(entry).filter(|_| entry.is_direct_append) {
                Some((note, _)) => note.header,
                None => BatchHeader::parse(write.payload(entry)).expect("a whole batch"),
            };
            assert_eq!((batch.base_offset as u64, batch.crc), (entry.offset.0, entry.batch_crc));
        }
        writes.push((header.number, header.position));
    }
    assert_eq!(scanner.end().1, 1 + writes.len() as u64);
    let end = scanner.check_end().await;
    scanner.close().await;
    (writes, end)
}

/// Recomputes the checksums of every block that starts with the header magic, and of every entry in it.
fn fix_checksums(file: &mut [u8]) {
    let mut magic = vec![0; BLOCK_SIZE];
    encode_header(&header(1, 0, BLOCK_SIZE as u64, 0), &[], &mut magic);
    for block in file.as_chunks_mut::<BLOCK_SIZE>().0.iter_mut().filter(|block| block[..4] == magic[..4]) {
        let count = usize::from(u16::from_le_bytes([block[ENTRY_COUNT_AT], block[ENTRY_COUNT_AT + 1]]));
        for entry in block[PREFIX_SIZE..].as_chunks_mut::<ENTRY_SIZE>().0.iter_mut().take(count.min(ENTRIES_PER_BLOCK)) {
            let crc = crc32c(&entry[..ENTRY_SIZE - 4]);
            entry[ENTRY_SIZE - 4..].copy_from_slice(&crc.to_le_bytes());
        }
        seal_block(block);
    }
}

fn header(number: u64, position: u64, size: u64, entry_count: u32) -> JournalWriteHeader {
    JournalWriteHeader { incarnation: INCARNATION, position, number, durable: number - 1, size, entry_count }
}

/// Where the first batch of a journal write starts.
#[derive(Clone, Copy)]
enum Layout {
    Blocks,
    Packed,
    /// Like `Packed`, but with a direct append reference in place of each batch.
    DirectAppend,
}

impl Layout {
    fn payload_at(self, entry_count: usize) -> usize {
        match self {
            Self::Blocks => header_block_count(entry_count) * BLOCK_SIZE,
            Self::Packed | Self::DirectAppend => entries_end(entry_count),
        }
    }

    fn payload(self, batch: &[u8]) -> Vec<u8> {
        if !matches!(self, Self::DirectAppend) {
            return batch.to_vec();
        }

        let direct_append =
            DirectAppend { segment: Offset(0), written_from: FilePosition::START, position: FilePosition::START, size: 70 };
        let mut note = vec![0; direct_append.descriptor_size(batch.len())];
        direct_append.encode(batch, &mut note);
        note
    }
}

/// Appends a journal write of one-record batches for a single partition.
fn push_journal_write(file: &mut Vec<u8>, number: u64, first_offset: u64, count: usize, layout: Layout) {
    let id = PartitionId { topic: TopicId([5; 16]), index: 0 };
    let mut write = vec![0; layout.payload_at(count)];
    let mut entries = Vec::new();
    for offset in first_offset..first_offset + count as u64 {
        let batch = BatchBuilder::new().base_offset(offset as i64).leader_epoch(1).value(&[offset as u8; 50]).finish();
        let parsed = BatchHeader::parse(&batch).expect("built");
        entries.push(Entry {
            sequence: Sequence(offset + 1),
            payload_position: write.len() as u32,
            leader_epoch: 1,
            size: parsed.size,
            batch_crc: parsed.crc,
            value: Offset(offset + 1),
            begins_segment: offset == 0,
            is_direct_append: matches!(layout, Layout::DirectAppend),
            ..Entry::control(EntryKind::Batch, id, Offset(offset), Offset(offset))
        });
        write.extend_from_slice(&layout.payload(&batch));
    }
    write.resize(write.len().next_multiple_of(BLOCK_SIZE), 0);
    let header = header(number, file.len() as u64, write.len() as u64, count as u32);
    encode_header(&header, &entries, &mut write[..header_block_count(count) * BLOCK_SIZE]);
    file.extend_from_slice(&write);
}

pub fn seeds() -> Vec<Seed> {
    let writes = |layout: Layout, counts: &[usize]| {
        let mut file = vec![0; JOURNAL_START as usize];
        let mut offset = 0;
        for (index, &count) in counts.iter().enumerate() {
            push_journal_write(&mut file, 1 + index as u64, offset, count, layout);
            offset += count as u64;
        }
        file
    };
    vec![
        seed("empty", writes(Layout::Blocks, &[])),
        seed("three", writes(Layout::Blocks, &[1, 3, 2])),
        seed("two-header-blocks", writes(Layout::Blocks, &[50, 1])),
        seed("witness", writes(Layout::Blocks, &[2, 0])),
        seed("packed", writes(Layout::Packed, &[1, 50, 2, 0])),
        seed("noted", writes(Layout::DirectAppend, &[1, 20, 2, 0])),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seeds_are_valid_journals() {
        let counts: Vec<usize> = seeds().iter().map(|(_, bytes)| scan(bytes).0.len()).collect();
        assert_eq!(counts, [0, 3, 2, 2, 4, 4]);
    }
}
