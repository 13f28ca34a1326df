// Follows the log files of one directory for the file source (source.ts), so that rotation neither loses nor repeats lines.
//
// A "log" is a name such as app.log together with its rotated versions, such as app.log.1. A "cursor" (cursor.ts) is the read
// position in one version, which it recognizes by its bytes. Each poll lists the directory, moves every cursor to the file that
// now has its contents (matching.ts), and reads the new lines. A newer version of a log is read only once the older ones have
// been read to their end, so that the lines stay in order.

import { join } from 'node:path';
import type { SourceContext, SourceOffset } from '../../api/source.js';
import type { NamePattern } from '../../config/patterns.js';
import { Cursor, type FileOffset } from './cursor.js';
import type { Line } from './lines.js';
import { ignoreMissing, isRotated, type ListedFile, listFiles } from './listing.js';
import { type Candidate, matchCursors } from './matching.js';
import { OpenFile } from './open-file.js';

export interface Chunk {
  /** The path under which the lines were written. */
  readonly path: string;
  readonly lines: readonly Line[];
  readonly offsets: readonly SourceOffset[];
}

type Context = SourceContext<{ readonly 'max.line.bytes': number; readonly 'max.files': number }>;

/** How long a file that has left the directory stays open after its last line, because its writer may still have it open too. */
const closeAfterMs = 30_000;
/** How long the offset of a missing file is kept, in case the file returns. */
const forgetAfterMs = 600_000;
/** How often files are read even though their sizes and times look unchanged. */
const recheckIntervalMs = 2_000;
/** The most chunks that are read from one file before the next file is read, so that a busy log does not starve the others. */
const chunksPerVisit = 32;

/** Follows the logs in one directory. Each file's contents have one cursor, which is one source partition. */
export class DirectoryFollower {
  readonly #directory: string;
  readonly #context: Context;
  /** The open files, by inode. */
  readonly #files = new Map<string, OpenFile>();
  /** The offset that was last yielded for each cursor. */
  readonly #yielded = new Map<Cursor, FileOffset>();
  /** The cursors in reading order: the oldest contents of each log come first. */
  #cursors: readonly Cursor[];
  #idle: { readonly listing: string; readonly untilMs: number } | undefined;
  #hasScanned = false;

  constructor(directory: string, context: Context) {
    const stored = context.offsets.filter(({ partition }) => partition['directory'] === directory);
    this.#directory = directory;
    this.#context = context;
    this.#cursors = stored.map(({ partition, offset }) => new Cursor(String(partition['id']), offset as FileOffset));
    for (const cursor of this.#cursors) this.#yielded.set(cursor, cursor.offset);
  }

  get openFileCount(): number {
    return this.#files.size;
  }

  /** Whether the last poll found nothing to read. */
  get isIdle(): boolean {
    return this.#idle !== undefined;
  }

  get isEmpty(): boolean {
    return this.#cursors.length === 0 && this.#files.size === 0;
  }

  /** Scans the directory and yields its new lines. `fileCountMax` is this directory's share of `max.files`. */
  async *poll(patterns: readonly NamePattern[], fileCountMax: number): AsyncGenerator<Chunk> {
    const listed = await this.#list(patterns);
    if (listed.length > fileCountMax)
      throw new Error(`more than ${this.#context.config['max.files']} files match; raise max.files or use a narrower pattern`);
    const listing = JSON.stringify(listed);
    if (listing === this.#idle?.listing && performance.now() < this.#idle.untilMs) return;
    this.#idle = undefined;
    if (!(await this.#scan(listed, patterns))) return;
    const offsets = this.#takeChangedOffsets();
    if (offsets.length > 0) yield { path: this.#directory, lines: [], offsets };

    const unfinishedLogs = new Set<string>();
    for (const cursor of this.#cursors) {
      const { name } = cursor.offset;
      if (!unfinishedLogs.has(name) && !(yield* this.#readToEnd(cursor))) unfinishedLogs.add(name);
    }
    if (unfinishedLogs.size > 0) return;
    this.#idle = { listing, untilMs: performance.now() + recheckIntervalMs };
    await this.#releaseUnlisted(listed);
  }

  async close(): Promise<void> {
    await Promise.all([...this.#files.values()].map((file) => file.close()));
  }

  #list(patterns: readonly NamePattern[]): Promise<readonly ListedFile[]> {
    const sought = this.#cursors.filter(({ file }) => file !== undefined || !this.#hasScanned);
    return listFiles(this.#directory, patterns, new Set(sought.map(({ offset }) => offset.inode)));
  }

  /** Moves each cursor to the file with its contents. Returns false, and changes no cursor, if files were rotated meanwhile. */
  async #scan(listed: readonly ListedFile[], patterns: readonly NamePattern[]): Promise<boolean> {
    const candidates: Candidate[] = [];
    for (const entry of listed) {
      const file = await this.#open(entry).catch(ignoreMissing);
      if (file === undefined) return false;
      candidates.push({ ...entry, file });
    }
    const matches = await matchCursors(this.#cursors, candidates);
    if (wasRotated(listed, await this.#list(patterns))) return false;

    for (const [candidate, cursor] of matches) {
      await cursor.moveTo(candidate.file, isRotated(candidate));
      cursor.seenAtMs = performance.now();
    }
    const matched = new Set(candidates.flatMap((candidate) => matches.get(candidate) ?? []));
    const unmatched = this.#cursors.filter((cursor) => !matched.has(cursor));
    for (const cursor of unmatched) await this.#checkUnmatched(cursor);
    const kept = unmatched.filter(({ file, seenAtMs }) => file !== undefined || performance.now() - seenAtMs < forgetAfterMs);
    this.#cursors = [...kept, ...matched];
    this.#hasScanned = true;
    return true;
  }

  async #open({ name, inode }: ListedFile): Promise<OpenFile | undefined> {
    const file =
      this.#files.get(inode) ?? (await OpenFile.open(await this.#context.access.path(join(this.#directory, name)), inode));
    if (file !== undefined) this.#files.set(inode, file);
    return file;
  }

  /** Handles a cursor that matches no listed file. A file that was deleted or moved away is still read through its descriptor. */
  async #checkUnmatched(cursor: Cursor): Promise<void> {
    cursor.isRotated = true;
    if (cursor.file === undefined ? this.#hasScanned : await cursor.matches(cursor.file)) return;
    cursor.file = undefined;
    // The inode has other contents now, so the cursor forgets it. If the same lines are written to that file again, they must
    // count as new, and not as those that the cursor has read.
    if (this.#files.has(cursor.offset.inode)) cursor.offset = { ...cursor.offset, inode: '' };
    const { name, position } = cursor.offset;
    this.#context.log.warn(
      `a version of ${join(this.#directory, name)} was truncated, compressed or deleted; any lines after its byte ${position} were not read`,
    );
  }

  /** Yields the cursor's next chunks of lines, and returns whether it has reached the end of its file. */
  async *#readToEnd(cursor: Cursor): AsyncGenerator<Chunk, boolean> {
    for (let count = 0; count < chunksPerVisit; count++) {
      const lines = await cursor.read(this.#context.config['max.line.bytes']);
      if (typeof lines === 'string') return lines === 'end';
      yield { path: join(this.#directory, cursor.offset.name), lines, offsets: [this.#takeOffset(cursor, cursor.offset)] };
    }
    return false;
  }

  async #releaseUnlisted(listed: readonly ListedFile[]): Promise<void> {
    const recent = this.#cursors.filter(({ seenAtMs }) => performance.now() - seenAtMs < closeAfterMs);
    const needed = new Set([...listed.map(({ inode }) => inode), ...recent.map(({ file }) => file?.inode)]);
    for (const [inode, file] of this.#files) {
      if (needed.has(inode)) continue;
      for (const cursor of this.#cursors.filter((each) => each.file === file)) cursor.file = undefined;
      this.#files.delete(inode);
      await file.close();
    }
  }

  #takeChangedOffsets(): readonly SourceOffset[] {
    const current = new Set(this.#cursors);
    const forgotten = [...this.#yielded.keys()].filter((cursor) => !current.has(cursor));
    const moved = this.#cursors.filter((cursor) => this.#yielded.get(cursor) !== cursor.offset);
    return [
      ...forgotten.map((cursor) => this.#takeOffset(cursor, null)),
      ...moved.map((cursor) => this.#takeOffset(cursor, cursor.offset)),
    ];
  }

  #takeOffset(cursor: Cursor, offset: FileOffset | null): SourceOffset {
    if (offset === null) this.#yielded.delete(cursor);
    else this.#yielded.set(cursor, offset);
    return { partition: { directory: this.#directory, id: cursor.id }, offset };
  }
}

/**
 * Whether files were rotated between two listings. A new log with a new name does not count, so a directory that keeps getting
 * new files still makes progress.
 */
function wasRotated(before: readonly ListedFile[], after: readonly ListedFile[]): boolean {
  const byInode = new Map(before.map((file) => [file.inode, file]));
  return after.some((file) => {
    const earlier = byInode.get(file.inode);
    return earlier === undefined ? isRotated(file) : earlier.name !== file.name || file.size < earlier.size;
  });
}
