//! Validates a file operation (`Op`) before it runs. The io_uring, thread pool and simulated implementations of `Io` share these
//! checks, so a wrong position or alignment fails in the same way on every machine and in the simulator.

use super::file_table::FileTable;
use crate::io::{BLOCK_SIZE, FileId, IOV_MAX, IoError, IoResult, Op, SharedSlice};

/// Validates an operation and returns the file that it acts on, if any. Operations that the kernel accepts on some file
/// systems and rejects on others are always rejected here.
pub(in crate::io) fn file_of<T: Copy>(files: &FileTable<T>, op: &Op) -> IoResult<Option<FileId>> {
    let Some(file) = op.file() else { return Ok(None) };
    let open = files.find(file).ok_or(IoError::BAD_FILE)?;
    if is_well_formed(open.is_direct, op) { Ok(Some(file)) } else { Err(IoError::INVALID) }
}

/// Whether the positions, sizes and alignment of an operation are valid.
pub(in crate::io) fn is_well_formed(is_direct: bool, op: &Op) -> bool {
    match op {
        Op::Read { position, target, .. } => {
            fits_file(*position) && (!is_direct || is_aligned(*position, std::slice::from_ref(target)))
        }
        Op::ReadAhead { read_ahead, .. } => fits_file(read_ahead.range.end) && !is_direct,
        Op::Write { position, slices, .. } => {
            fits_file(*position) && slices.len() <= IOV_MAX && (!is_direct || is_aligned(*position, slices))
        }
        Op::DirectWrite { position, slices, .. } => {
            let size: usize = slices.iter().map(|slice| slice.size()).sum();
            let is_whole = (*position | size as u64).is_multiple_of(BLOCK_SIZE as u64);
            fits_file(*position) && slices.len() <= IOV_MAX && is_whole && !is_direct
        }
        Op::Allocate { position, size, .. } => fits_file(*position) && fits_file(*size) && *size > 0,
        Op::SetSize { size, .. } => fits_file(*size),
        _ => true,
    }
}

/// This also rules out -1, which io_uring interprets as "the current file position".
fn fits_file(position: u64) -> bool {
    i64::try_from(position).is_ok()
}

/// Whether an operation meets the alignment required for a `Direct` file. Some devices accept less, but we enforce the same
/// rule everywhere so that code that works on one machine works on all.
pub(in crate::io) fn is_aligned(position: u64, slices: &[SharedSlice]) -> bool {
    let fits = |slice: &SharedSlice| slice.address().is_multiple_of(BLOCK_SIZE) && slice.size().is_multiple_of(BLOCK_SIZE);
    position.is_multiple_of(BLOCK_SIZE as u64) && slices.iter().all(fits)
}
