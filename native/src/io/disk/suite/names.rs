//! Tests of path operations: open, mkdir, rename, unlink, list and lock.

use super::fixture::{Fixture, call, contents, open, write};
use super::over_all;
use crate::io::{AlignedBuffer, Blocking, DirEntry, Io, IoError, IoResult, Op, OpenMode};
use std::path::Path;

over_all!(
    open_modes_create_files_or_fail,
    missing_or_existing_names_return_errors,
    a_rename_replaces_a_file_and_moves_a_directory,
    an_unlinked_file_is_readable_while_open,
    directories_can_be_synced_but_not_read,
    list_returns_sorted_names_and_sizes,
    locks_are_exclusive_per_path,
    a_path_with_a_zero_byte_is_rejected,
);

fn try_open(io: &mut dyn Io, path: &Path, mode: OpenMode) -> Result<(), IoError> {
    let file = Blocking::new(io).open(path, mode)?;
    Blocking::new(io).close(file)
}

fn make_dir(io: &mut dyn Io, path: &Path) -> IoResult<u64> {
    call(io, Op::MakeDir { path: path.to_owned() })
}

fn put(io: &mut dyn Io, path: &Path, bytes: &[u8]) {
    let file = open(io, path, OpenMode::CreateNew);
    write(io, file, 0, bytes);
    Blocking::new(io).close(file).expect("closes");
}

fn open_modes_create_files_or_fail(fixture: &Fixture) {
    let mut io = fixture.io();
    let io = &mut *io;
    let (file, directory) = (fixture.path("f"), fixture.path("d"));
    assert_eq!(try_open(io, &file, OpenMode::Read), Err(IoError::NOT_FOUND));
    assert_eq!(try_open(io, &file, OpenMode::Directory), Err(IoError::NOT_FOUND));
    assert_eq!(try_open(io, &file, OpenMode::CreateNew), Ok(()));
    assert_eq!(try_open(io, &file, OpenMode::CreateNew), Err(IoError::EXISTS));
    for mode in [OpenMode::Read, OpenMode::Write, OpenMode::Direct] {
        assert_eq!(try_open(io, &file, mode), Ok(()), "{mode:?}");
    }
    assert_eq!(try_open(io, &file, OpenMode::Directory), Err(IoError(libc::ENOTDIR)));
    assert_eq!(try_open(io, &fixture.path("f/below"), OpenMode::Write), Err(IoError(libc::ENOTDIR)));
    assert_eq!(try_open(io, &fixture.path("none/f"), OpenMode::Write), Err(IoError::NOT_FOUND));
    assert_eq!(make_dir(io, &directory), Ok(0));
    assert_eq!(try_open(io, &directory, OpenMode::Directory), Ok(()));
    assert_eq!(try_open(io, &directory, OpenMode::Write), Err(IoError(libc::EISDIR)));
    for mode in [OpenMode::Write, OpenMode::Direct] {
        let path = fixture.path(&format!("new-{mode:?}"));
        assert_eq!(try_open(io, &path, mode), Ok(()), "{mode:?}");
        assert_eq!(io.file_size(&path), Ok(Some(0)));
    }
}

fn missing_or_existing_names_return_errors(fixture: &Fixture) {
    let mut io = fixture.io();
    let io = &mut *io;
    let (file, directory, missing) = (fixture.path("f"), fixture.path("d"), fixture.path("none"));
    put(io, &file, b"x");
    assert_eq!(make_dir(io, &directory), Ok(0));
    put(io, &directory.join("inside"), b"y");
    assert_eq!(make_dir(io, &directory), Err(IoError::EXISTS));
    assert_eq!(make_dir(io, &missing.join("d")), Err(IoError::NOT_FOUND));
    assert_eq!(call(io, Op::Unlink { path: missing.clone() }), Err(IoError::NOT_FOUND));
    assert_eq!(call(io, Op::Unlink { path: directory.clone() }), Err(IoError(libc::EISDIR)));
    assert_eq!(call(io, Op::RemoveDir { path: missing.clone() }), Err(IoError::NOT_FOUND));
    assert_eq!(call(io, Op::RemoveDir { path: file.clone() }), Err(IoError(libc::ENOTDIR)));
    assert_eq!(call(io, Op::RemoveDir { path: directory.clone() }), Err(IoError::NOT_EMPTY));
    assert_eq!(call(io, Op::Rename { from: missing.clone(), to: file.clone() }), Err(IoError::NOT_FOUND));
    assert_eq!(contents(io, &file), Some(b"x".to_vec()));
    assert_eq!(call(io, Op::Unlink { path: directory.join("inside") }), Ok(0));
    assert_eq!(call(io, Op::RemoveDir { path: directory.clone() }), Ok(0));
    assert_eq!(call(io, Op::Unlink { path: file.clone() }), Ok(0));
    assert_eq!(io.list(&fixture.root), Ok(vec![]));
}

fn a_rename_replaces_a_file_and_moves_a_directory(fixture: &Fixture) {
    let mut io = fixture.io();
    let io = &mut *io;
    put(io, &fixture.path("a"), b"new");
    put(io, &fixture.path("b"), b"old");
    assert_eq!(call(io, Op::Rename { from: fixture.path("a"), to: fixture.path("b") }), Ok(0));
    assert_eq!(contents(io, &fixture.path("b")), Some(b"new".to_vec()));
    assert_eq!(contents(io, &fixture.path("a")), None);
    assert_eq!(make_dir(io, &fixture.path("d")), Ok(0));
    put(io, &fixture.path("d/inside"), b"z");
    assert_eq!(call(io, Op::Rename { from: fixture.path("d"), to: fixture.path("e") }), Ok(0));
    assert_eq!(contents(io, &fixture.path("e/inside")), Some(b"z".to_vec()));
    assert_eq!(io.list(&fixture.path("d")), Err(IoError::NOT_FOUND));
}

fn an_unlinked_file_is_readable_while_open(fixture: &Fixture) {
    let mut io = fixture.io();
    let io = &mut *io;
    let file = open(io, &fixture.path("f"), OpenMode::Write);
    write(io, file, 0, b"still here");
    assert_eq!(call(io, Op::Unlink { path: fixture.path("f") }), Ok(0));
    assert_eq!(io.file_size(&fixture.path("f")), Ok(None));
    let target = AlignedBuffer::new(100);
    assert_eq!(Blocking::new(io).read(file, 0, target.io_slice(0, 100)), Ok(10));
    assert_eq!(target.bytes()[..10], *b"still here");
    put(io, &fixture.path("f"), b"another");
    assert_eq!(Blocking::new(io).read(file, 0, target.io_slice(0, 100)), Ok(10));
}

fn directories_can_be_synced_but_not_read(fixture: &Fixture) {
    let mut io = fixture.io();
    let io = &mut *io;
    assert_eq!(Blocking::new(io).sync_directory(&fixture.root), Ok(()));
    let target = AlignedBuffer::new(100);
    for mode in [OpenMode::Directory, OpenMode::Read] {
        let directory = open(io, &fixture.root, mode);
        let read = Op::Read { file: directory, position: 0, target: target.io_slice(0, 100) };
        assert_eq!(call(io, read), Err(IoError(libc::EISDIR)));
        let write = Op::Write { file: directory, position: 0, slices: vec![target.io_slice(0, 100)], is_durable: false };
        assert_eq!(call(io, write), Err(IoError::BAD_FILE));
    }
}

fn list_returns_sorted_names_and_sizes(fixture: &Fixture) {
    let mut io = fixture.io();
    let io = &mut *io;
    assert_eq!(make_dir(io, &fixture.path("m")), Ok(0));
    put(io, &fixture.path("z"), &[1; 300]);
    put(io, &fixture.path("a"), &[]);
    put(io, &fixture.path("m/hidden-below"), &[]);
    let entry = |name: &str, is_dir, size| DirEntry { name: name.to_owned(), is_dir, size, extra_allocated: 0, created_ms: None };
    let listed = io.list(&fixture.root).expect("a directory");
    // Ignore creation times: not every file system records them, and the test does not share a clock with the disk.
    let listed: Vec<DirEntry> = listed.into_iter().map(|found| DirEntry { created_ms: None, ..found }).collect();
    assert_eq!(listed, vec![entry("a", false, 0), entry("m", true, 0), entry("z", false, 300)]);
    assert_eq!(io.list(&fixture.path("none")), Err(IoError::NOT_FOUND));
    assert_eq!(io.list(&fixture.path("z")), Err(IoError(libc::ENOTDIR)));
    assert_eq!(io.file_size(&fixture.path("z")), Ok(Some(300)));
    assert_eq!(io.file_size(&fixture.path("none")), Ok(None));
    assert_eq!(io.file_size(&fixture.path("m")), Err(IoError(libc::EISDIR)));
}

fn locks_are_exclusive_per_path(fixture: &Fixture) {
    let (mut first, mut second) = (fixture.io(), fixture.io());
    let path = fixture.path("lock");
    assert_eq!(first.lock(&path), Ok(()));
    assert_eq!(second.lock(&path), Err(IoError::WOULD_BLOCK));
    assert_eq!(second.lock(&fixture.path("other")), Ok(()));
    drop(first);
    assert_eq!(second.lock(&path), Ok(()));
    assert_eq!(second.lock(&fixture.path("none/lock")), Err(IoError::NOT_FOUND));
}

fn a_path_with_a_zero_byte_is_rejected(fixture: &Fixture) {
    let mut io = fixture.io();
    let io = &mut *io;
    let path = fixture.path("a\0b");
    assert_eq!(try_open(io, &path, OpenMode::Write), Err(IoError::INVALID));
    assert_eq!(make_dir(io, &path), Err(IoError::INVALID));
    assert_eq!(call(io, Op::Rename { from: fixture.path("a"), to: path.clone() }), Err(IoError::INVALID));
    assert_eq!(call(io, Op::Unlink { path }), Err(IoError::INVALID));
    assert_eq!(io.list(&fixture.root), Ok(vec![]));
}
