// Decides which file each cursor continues in, and which files are new. A cursor (cursor.ts) is a read position in one version of
// a log, which it recognizes by its bytes. directory.ts calls this at each scan, and applies the result.
//
// logrotate's copytruncate copies app.log to app.log.1 and then truncates app.log, possibly in the middle of a scan. So the order
// of a scan's two steps matters:
//
// 1. `findUnfinishedCopies` checks whether app.log still begins with the contents of app.log.1. If so, app.log.1 is ignored.
// 2. Each cursor looks for its file. If app.log no longer has the bytes that the cursor read, the cursor moves to app.log.1.
//
// In the other order, a truncation between the steps would leave the cursor on app.log, and app.log.1 would no longer be
// recognized as a copy. It would look like a new file, and all its lines would be sent again.

import { Cursor } from './cursor.js';
import { isRotated, type ListedFile } from './listing.js';
import { type OpenFile, tailSize } from './open-file.js';

export interface Candidate extends ListedFile {
  readonly file: OpenFile;
}

type Rule = (cursor: Cursor, candidate: Candidate) => boolean | Promise<boolean>;

const isSameLog = (cursor: Cursor, candidate: Candidate) => candidate.logName === cursor.offset.name;

/** Matches the file that the cursor was reading, even if that file has been renamed. */
const isSameFile: Rule = (cursor, candidate) => candidate.inode === cursor.offset.inode && cursor.matches(candidate.file);

/**
 * Matches a copy of the cursor's file. A file under the log's own name, such as app.log, counts only if the cursor has read at
 * least `tailSize` bytes, because a new log may begin with the same few lines as the old one.
 */
const isCopy: Rule = (cursor, candidate) =>
  isSameLog(cursor, candidate) && (isRotated(candidate) || cursor.offset.position >= tailSize) && cursor.matches(candidate.file);

export async function matchCursors(
  cursors: readonly Cursor[],
  candidates: readonly Candidate[],
): Promise<ReadonlyMap<Candidate, Cursor>> {
  const unfinishedCopies = await findUnfinishedCopies(candidates);
  // This is asked only of a cursor that `isSameFile` has not matched. If its inode still has the log's name, but other contents,
  // then the file was truncated.
  const wasTruncated = (cursor: Cursor) => candidates.some((each) => each.inode === cursor.offset.inode && !isRotated(each));
  // The cursor may have read lines that were written between the copying and the truncation, so the copy ends before its
  // position. It then moves to the end of the copy.
  const isShorterCopy: Rule = (cursor, candidate) =>
    isSameLog(cursor, candidate) && isRotated(candidate) && wasTruncated(cursor) && cursor.matchesShorterCopy(candidate.file);

  const matches = new Map<Candidate, Cursor>();
  const unmatched = new Set(cursors);
  for (const rule of [isSameFile, isCopy, isShorterCopy]) {
    for (const cursor of unmatched) {
      const found = await findFirst(candidates, (candidate) => !matches.has(candidate) && rule(cursor, candidate));
      if (found === undefined) continue;
      matches.set(found, cursor);
      unmatched.delete(cursor);
    }
  }
  for (const candidate of candidates) {
    if (matches.has(candidate) || unfinishedCopies.has(candidate) || candidate.logName === undefined) continue;
    const cursor = await Cursor.atStartOf(candidate.file, candidate.logName);
    if (cursor !== undefined) matches.set(candidate, cursor);
  }
  return matches;
}

/** The rotated files whose contents are still in the file that they are copied from. */
async function findUnfinishedCopies(candidates: readonly Candidate[]): Promise<ReadonlySet<Candidate>> {
  const copies = new Set<Candidate>();
  for (const rotated of candidates.filter(isRotated)) {
    const original = candidates.find(({ name }) => name === rotated.logName);
    if (original !== undefined && (await rotated.file.isPrefixOf(original.file))) copies.add(rotated);
  }
  return copies;
}

async function findFirst<Item>(
  items: readonly Item[],
  test: (item: Item) => boolean | Promise<boolean>,
): Promise<Item | undefined> {
  for (const item of items) {
    const result = test(item);
    if (result !== false && (await result)) return item;
  }
  return undefined;
}
