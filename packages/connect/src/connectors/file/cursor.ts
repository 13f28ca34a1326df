// A cursor is the file source's read position in one version of a log file. directory.ts keeps one for each version.
//
// Neither a name nor an inode identifies a version: rotation renames app.log to app.log.1, or copies it there and truncates the
// original (copytruncate). So a cursor stores two hashes: the "head" covers the first line, up to 256 bytes, and the "tail"
// covers the 1,024 bytes before the position. A cursor at byte 5,000 matches a file that has the same first line and the same
// bytes from 3,976 to 5,000, whatever that file is called.

import { randomBytes } from 'node:crypto';
import { type Line, newlineByte, splitLines } from './lines.js';
import { hashOf, type OpenFile, tailSize } from './open-file.js';

/** A cursor as it is stored in the offsets topic. */
export type FileOffset = {
  /** The name under which the file was written. */
  readonly name: string;
  readonly inode: string;
  readonly position: number;
  /** The size and the hash of the file's first line, or of the part of it that had been written when the file was found. */
  readonly headSize: number;
  readonly head: string;
  /** The hash of the bytes before `position`. */
  readonly tail: string;
};

const headSizeMax = 256;
const chunkSize = 256 * 1024;
/** How long a rotated file must stay unchanged before its last line counts as complete without a newline. */
const quietMs = 5_000;

/** A position in one file's contents. It recognizes them by their bytes, because rotation changes names and reuses inodes. */
export class Cursor {
  readonly id: string;
  offset: FileOffset;
  /** The file that the cursor reads. It is undefined while no file has these contents. */
  file: OpenFile | undefined;
  isRotated = false;
  /** When the contents were last listed in their directory, or last had new lines. */
  seenAtMs = performance.now();

  constructor(id: string, offset: FileOffset) {
    this.id = id;
    this.offset = offset;
  }

  /** Creates a cursor at the start of a file. Returns undefined for an empty file, which has no bytes to recognize it by. */
  static async atStartOf(file: OpenFile, name: string): Promise<Cursor | undefined> {
    const start = await file.read(0, headSizeMax);
    if (start.length === 0) return undefined;
    const head = start.subarray(0, start.indexOf(newlineByte) + 1 || start.length);
    const offset = {
      name,
      inode: file.inode,
      position: 0,
      headSize: head.length,
      head: hashOf(head),
      tail: hashOf(new Uint8Array()),
    };
    return new Cursor(randomBytes(8).toString('hex'), offset);
  }

  async matches(file: OpenFile): Promise<boolean> {
    return hashOf(await file.tail(this.offset.position)) === this.offset.tail && (await this.#matchesHead(file));
  }

  /**
   * Whether `file` is a copy of these contents that ends before the cursor. With copytruncate, that happens if the cursor has
   * read lines that were written between the copying and the truncation.
   */
  async matchesShorterCopy(file: OpenFile): Promise<boolean> {
    return (await file.stat()).size < this.offset.position && (await this.#matchesHead(file));
  }

  /** Continues in a file with the same contents. */
  async moveTo(file: OpenFile, isRotated: boolean): Promise<void> {
    this.file = file;
    this.isRotated = isRotated;
    if (file.inode === this.offset.inode) return;
    const { size } = await file.stat();
    const atEnd = isRotated && size < this.offset.position && { position: size, tail: hashOf(await file.tail(size)) };
    this.offset = { ...this.offset, inode: file.inode, ...atEnd };
  }

  /** Returns the next lines, `end` if there are none yet, or `replaced` if the file now has other contents. */
  async read(lineSizeMax: number): Promise<readonly Line[] | 'end' | 'replaced'> {
    const { file, offset } = this;
    if (file === undefined) return 'end';
    const { size: fileSize, mtimeMs } = await file.stat();
    if (fileSize <= offset.position) return fileSize === offset.position ? 'end' : 'replaced';

    // One read covers both the known bytes and the new ones, so a truncation cannot come between the check and the read.
    const knownSize = Math.min(offset.position, tailSize);
    const end = Math.min(fileSize, offset.position + Math.max(chunkSize, lineSizeMax + 2));
    const bytes = await file.read(offset.position - knownSize, end);
    if (hashOf(bytes.subarray(0, knownSize)) !== offset.tail || !(await this.#matchesHead(file))) return 'replaced';

    const isFinal = this.isRotated && end === fileSize && Date.now() - mtimeMs > quietMs;
    const { lines, size } = splitLines(bytes.subarray(knownSize), lineSizeMax, isFinal);
    if (size === 0) return 'end';
    this.offset = {
      ...offset,
      position: offset.position + size,
      tail: hashOf(bytes.subarray(0, knownSize + size).subarray(-tailSize)),
    };
    this.seenAtMs = performance.now();
    return lines;
  }

  async #matchesHead(file: OpenFile): Promise<boolean> {
    return hashOf(await file.read(0, this.offset.headSize)) === this.offset.head;
  }
}
