import { readdir } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import type { Clock } from '@millrace/common/clock';
import { type DroppedFile, droppedFolder, parseDroppedName } from '@millrace/protocol/admin/scrub';

const listIntervalMs = 2000;

/**
 * Watches DATA/dropped. The folder is the only record of its files, so their alert survives a restart and ends when the
 * operator has deleted them.
 */
export class DroppedFiles {
  readonly #folder: string;
  readonly #clock: Clock;
  readonly #onListed: (files: readonly DroppedFile[], added: readonly DroppedFile[]) => void;
  #files: readonly DroppedFile[] = [];
  #cancelTimer: (() => void) | undefined;
  #isStopped = false;

  constructor(data: string, clock: Clock, onListed: (files: readonly DroppedFile[], added: readonly DroppedFile[]) => void) {
    this.#folder = resolve(data, droppedFolder);
    this.#clock = clock;
    this.#onListed = onListed;
  }

  /** Their topics are ids. */
  get files(): readonly DroppedFile[] {
    return this.#files;
  }

  /** Lists the folder now, and then periodically. After an error, the last listing stays valid. */
  async watch(): Promise<void> {
    const names = await readdir(this.#folder).catch(({ code }) => (code === 'ENOENT' ? [] : undefined));
    if (this.#isStopped) return;
    if (names !== undefined) this.#update(names);
    this.#cancelTimer = this.#clock.after(listIntervalMs, () => void this.watch());
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancelTimer?.();
  }

  #update(names: readonly string[]): void {
    const known = new Set(this.#files.map(({ path }) => path));
    this.#files = names.flatMap((name) => {
      const range = parseDroppedName(name);
      return range === undefined ? [] : [{ ...range, path: join(this.#folder, name) }];
    });
    const added = this.#files.filter(({ path }) => !known.has(path));
    this.#onListed(this.#files, added);
  }
}
