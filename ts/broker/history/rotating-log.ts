// A list of the newest entries, in memory and in two files. Entries are appended to NAME, which replaces NAME.old once it has
// `capacity` lines. The files therefore hold at least the list, and at most twice as much.
//
// A line is the CRC-32 of an entry's JSON, a space and that JSON. Each write starts with a line break, so that a torn line
// damages no later one. Nothing is synced: the files survive the death of the process, and a power cut may cost their last lines.

import { appendFile, readFile, rename, stat } from 'node:fs/promises';
import { setImmediate as nextIteration } from 'node:timers/promises';
import { crc32 } from 'node:zlib';
import { slicesOf } from '@millrace/common/collections';
import { tryParseJson } from '@millrace/common/json';
import { matches, type Schema } from '../../rpc/schema.js';

export interface LogLimits {
  readonly capacity: number;
  /** The most bytes in a line. A larger entry is kept only in memory. */
  readonly lineSizeMax: number;
}

/** The lines that are encoded or decoded in one iteration of the event loop. */
const linesPerIteration = 32;

export class RotatingLog<Entry> {
  readonly #path: string;
  readonly #schema: Schema<Entry>;
  readonly #limits: LogLimits;
  #entries: Entry[] = [];
  /** The newest entries, which are not in a file yet. */
  readonly #unsaved: Entry[] = [];
  /** The lines in the current file, including damaged ones. */
  #linesCount = 0;

  constructor(path: string, schema: Schema<Entry>, limits: LogLimits) {
    this.#path = path;
    this.#schema = schema;
    this.#limits = limits;
  }

  /** The entries in the order in which they were added. */
  get entries(): readonly Entry[] {
    return this.#entries;
  }

  /** Whether older entries may have been dropped. */
  get isFull(): boolean {
    return this.#entries.length >= this.#limits.capacity;
  }

  get hasUnsaved(): boolean {
    return this.#unsaved.length > 0;
  }

  add(entry: Entry): void {
    for (const list of [this.#entries, this.#unsaved]) if (list.push(entry) > this.#limits.capacity) list.shift();
  }

  /** Puts the files' entries before those that were added meanwhile. Returns the number of lines that it could not use. */
  async load(): Promise<number> {
    const old = await this.#readLines(`${this.#path}.old`);
    const current = await this.#readLines(this.#path);
    this.#linesCount = current?.length ?? this.#limits.capacity;
    const lines = [...(old ?? ['']), ...(current ?? [''])].slice(-this.#limits.capacity);
    const loaded: Entry[] = [];
    for (const slice of slicesOf(lines, linesPerIteration)) {
      for (const line of slice) {
        const json = line.slice(line.indexOf(' ') + 1);
        const entry = line.startsWith(`${crc32(json)} `) ? tryParseJson(json) : undefined;
        if (entry !== undefined && matches(this.#schema, entry)) loaded.push(entry);
      }
      await nextIteration();
    }
    this.#entries = [...loaded, ...this.#entries].slice(-this.#limits.capacity);
    return lines.length - loaded.length;
  }

  /** Returns `undefined` for a file that cannot be read, or that this class cannot have written. */
  async #readLines(path: string): Promise<readonly string[] | undefined> {
    const { capacity, lineSizeMax } = this.#limits;
    try {
      const status = await stat(path);
      if (!status.isFile() || status.size > capacity * lineSizeMax) return undefined;
      return (await readFile(path, 'utf8')).split('\n', 2 * capacity).filter((line) => line !== '');
    } catch (error) {
      return (error as NodeJS.ErrnoException).code === 'ENOENT' ? [] : undefined;
    }
  }

  /** Writes some of the unsaved entries. If it throws, they stay unsaved. Calls must not overlap, and must follow `load`. */
  async saveSome(): Promise<void> {
    const { capacity, lineSizeMax } = this.#limits;
    if (this.#linesCount >= capacity) {
      await rename(this.#path, `${this.#path}.old`).catch((error) =>
        error.code === 'ENOENT' ? undefined : Promise.reject(error),
      );
      this.#linesCount = 0;
    }
    const entries = this.#unsaved.slice(0, Math.min(linesPerIteration, capacity - this.#linesCount));
    const lines = entries
      .map((entry) => JSON.stringify(entry))
      .map((json) => `\n${crc32(json)} ${json}`)
      .filter((line) => Buffer.byteLength(line) <= lineSizeMax);
    await appendFile(this.#path, lines.join(''), { mode: 0o600 });
    this.#linesCount += lines.length;
    // While the write was running, `add` may have dropped some of these entries.
    while (entries.includes(this.#unsaved[0] as Entry)) this.#unsaved.shift();
  }
}
