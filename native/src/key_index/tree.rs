//! An immutable B+ tree in a file. It maps keys to values. A value starts with a varint, its rank, and the entries of one key
//! are in descending order of rank. A run uses offsets as ranks, so one seek finds "the postings of `a` below offset 500".
//!
//! ```text
//!   block:   entries, of about `block_size` bytes together
//!   entry:   bytes shared with the previous key · size of the rest · the rest · size of the value · value
//! ```
//! Sizes are varints.
//!
//! An inner block has one entry for each child: the child's last key and rank, and a `Pointer`. Writing and reading both hold
//! one block of each level, whatever the size of the tree.

use super::files::{DAMAGED, Disk, FileReader, FileWriter};
use crate::io::IoResult;
use crate::protocol::records::crc32c::crc32c;
use crate::protocol::records::varint::{take_varint, take_varlong, write_varint};
use std::ops::Range;

/// A place in a tree: before the first entry of the key that has a rank below this one, or else before the next key.
#[derive(Clone, Copy)]
pub struct Target<'key> {
    pub key: &'key [u8],
    pub rank_below: u64,
}

impl Target<'_> {
    pub const START: Self = Self { key: &[], rank_below: u64::MAX };

    pub fn is_after(self, key: &[u8], value: &[u8]) -> bool {
        let order = self.key.cmp(key);
        order.is_gt() || (order.is_eq() && rank_of(value) as u64 >= self.rank_below)
    }
}

fn rank_of(mut value: &[u8]) -> i64 {
    take_varlong(&mut value).unwrap_or(0)
}

#[derive(Clone, Copy)]
pub struct Pointer {
    pub position: u64,
    pub size: u32,
    pub crc: u32,
}

impl Pointer {
    fn encode(self, rank: i64) -> Vec<u8> {
        let mut bytes = Vec::new();
        let fields = [rank, self.position as i64, self.size.into(), self.crc.into()];
        fields.into_iter().for_each(|field| write_varint(&mut bytes, field));
        bytes
    }

    fn decode(mut bytes: &[u8]) -> IoResult<Self> {
        let mut field = || take_varlong(&mut bytes).map_err(|_| DAMAGED);
        let _rank = field()?;
        Ok(Self { position: field()? as u64, size: field()? as u32, crc: field()? as u32 })
    }
}

#[derive(Clone, Copy)]
pub struct Root {
    pub pointer: Pointer,
    /// The number of levels above the leaves.
    pub height: u8,
}

#[derive(Default)]
struct OpenBlock {
    bytes: Vec<u8>,
    last_key: Vec<u8>,
    last_rank: i64,
    count: usize,
}

pub struct TreeWriter {
    file: FileWriter,
    block_size: usize,
    /// From the leaves upwards.
    levels: Vec<OpenBlock>,
}

impl TreeWriter {
    pub fn new(file: FileWriter, block_size: usize) -> Self {
        Self { file, block_size, levels: vec![OpenBlock::default()] }
    }

    /// The keys must not descend.
    pub fn add(&mut self, disk: &mut Disk, key: &[u8], value: &[u8]) -> IoResult<()> {
        self.add_to(disk, 0, key, value)
    }

    fn add_to(&mut self, disk: &mut Disk, level: usize, key: &[u8], value: &[u8]) -> IoResult<()> {
        if level == self.levels.len() {
            self.levels.push(OpenBlock::default());
        }
        if self.levels[level].count >= 2 && self.levels[level].bytes.len() + value.len() >= self.block_size {
            self.end_block(disk, level)?;
        }
        let OpenBlock { bytes, last_key, last_rank, count } = &mut self.levels[level];
        debug_assert!(**last_key <= *key, "keys must be added in order");
        let shared_size = shared_size(last_key, key);
        write_varint(bytes, shared_size as i64);
        for field in [&key[shared_size..], value] {
            write_varint(bytes, field.len() as i64);
            bytes.extend_from_slice(field);
        }
        last_key.truncate(shared_size);
        last_key.extend_from_slice(&key[shared_size..]);
        *last_rank = rank_of(value);
        *count += 1;
        Ok(())
    }

    fn end_block(&mut self, disk: &mut Disk, level: usize) -> IoResult<()> {
        let (pointer, block) = (self.write(disk, level)?, &mut self.levels[level]);
        let (last_key, value) = (std::mem::take(&mut block.last_key), pointer.encode(block.last_rank));
        block.bytes.clear();
        block.count = 0;
        self.add_to(disk, level + 1, &last_key, &value)
    }

    fn write(&mut self, disk: &mut Disk, level: usize) -> IoResult<Pointer> {
        let bytes = &self.levels[level].bytes;
        Ok(Pointer { position: self.file.append(disk, bytes)?, size: bytes.len() as u32, crc: crc32c(bytes) })
    }

    /// The root is the last block in the file.
    pub fn finish(mut self, disk: &mut Disk) -> IoResult<(Root, FileWriter)> {
        let mut level = 0;
        while level + 1 < self.levels.len() {
            self.end_block(disk, level)?;
            level += 1;
        }
        Ok((Root { pointer: self.write(disk, level)?, height: level as u8 }, self.file))
    }
}

/// The length of the common prefix.
pub fn shared_size(one: &[u8], other: &[u8]) -> usize {
    one.iter().zip(other).take_while(|(one, other)| one == other).count()
}

/// A block, and its current entry.
#[derive(Default)]
struct Block {
    bytes: Vec<u8>,
    key: Vec<u8>,
    value: Range<usize>,
}

impl Block {
    /// Returns false at the end.
    fn advance(&mut self) -> IoResult<bool> {
        let mut rest = &self.bytes[self.value.end..];
        if rest.is_empty() {
            return Ok(false);
        }
        let take_size = |rest: &mut &[u8]| take_varint(rest).map(|size| size as usize).map_err(|_| DAMAGED);
        self.key.truncate(take_size(&mut rest)?);
        let size = take_size(&mut rest)?;
        self.key.extend_from_slice(rest.split_off(..size).ok_or(DAMAGED)?);
        let (size, start) = (take_size(&mut rest)?, self.bytes.len() - rest.len());
        self.value = start..start + rest.get(..size).ok_or(DAMAGED)?.len();
        Ok(true)
    }

    fn value(&self) -> &[u8] {
        &self.bytes[self.value.clone()]
    }
}

/// Moves forwards through the entries. It starts before the first one.
pub struct TreeCursor {
    file: FileReader,
    root: Root,
    /// The blocks from the root downwards. Those from `depth` on are kept only for their memory.
    path: Vec<Block>,
    depth: usize,
}

impl TreeCursor {
    pub fn open(disk: &mut Disk, file: FileReader, root: Root) -> IoResult<Self> {
        let mut cursor = Self { file, root, path: (0..=root.height).map(|_| Block::default()).collect(), depth: 0 };
        cursor.enter(disk, root.pointer)?;
        Ok(cursor)
    }

    pub fn key(&self) -> &[u8] {
        &self.path[usize::from(self.root.height)].key
    }

    pub fn value(&self) -> &[u8] {
        self.path[usize::from(self.root.height)].value()
    }

    /// Moves to the next entry that is not before the target. Returns false if there is none.
    pub fn advance(&mut self, disk: &mut Disk, target: Target) -> IoResult<bool> {
        let is_below = |block: &Block| target.is_after(&block.key, block.value());
        while self.depth > 1 && is_below(&self.path[self.depth - 2]) {
            self.depth -= 1;
        }
        while let Some(block) = self.path[..self.depth].last_mut() {
            if !block.advance()? {
                self.depth -= 1;
            } else if !is_below(block) {
                if self.depth > usize::from(self.root.height) {
                    return Ok(true);
                }
                let child = Pointer::decode(block.value())?;
                self.enter(disk, child)?;
            }
        }
        Ok(false)
    }

    fn enter(&mut self, disk: &mut Disk, pointer: Pointer) -> IoResult<()> {
        let (bytes, block) = (self.file.read(disk, pointer.position, pointer.size as usize)?, &mut self.path[self.depth]);
        if crc32c(bytes) != pointer.crc {
            return Err(DAMAGED);
        }
        bytes.clone_into(&mut block.bytes);
        block.value = 0..0;
        self.depth += 1;
        Ok(())
    }
}
