// Tells the operator about records that a replica had to truncate although they may have been acknowledged, as after an unclean
// election. The store saves them as files in DATA/dropped. This file lists those for the metrics, the log and `millrace cluster
// scrub`.

import { readdir } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import type { Clock } from '@millrace/common/clock';
import { type DroppedFile, droppedFolder, parseDroppedName } from '@millrace/protocol/admin/scrub';

const listIntervalMs = 2000;

/**
 * Watches DATA/dropped on each drive. The folder is the only record of its files, so their alert survives a restart and ends when
 * the operator has deleted them.
 */
export class DroppedFiles {
  readonly #folders: readonly string[];
  /** The last listing of each folder. */
  readonly #names = new Map<string, readonly string[]>();
  readonly #clock: Clock;
  readonly #onListed: (files: readonly DroppedFile[], added: readonly DroppedFile[]) => void;
  #files: readonly DroppedFile[] = [];
  #cancelTimer: (() => void) | undefined;
  #isStopped = false;

  constructor(
    directories: readonly string[],
    clock: Clock,
    onListed: (files: readonly DroppedFile[], added: readonly DroppedFile[]) => void,
  ) {
    this.#folders = directories.map((data) => resolve(data, droppedFolder));
    this.#clock = clock;
    this.#onListed = onListed;
  }

  /** The files of the last listing. The `topic` of each is a topic ID, not a name. */
  get files(): readonly DroppedFile[] {
    return this.#files;
  }

  /** Lists the folders now, and then periodically. After an error, the last listing stays valid. */
  async watch(): Promise<void> {
    for (const folder of this.#folders) {
      const names = await readdir(folder).catch(({ code }) => (code === 'ENOENT' ? [] : undefined));
      if (names !== undefined) this.#names.set(folder, names);
    }
    if (this.#isStopped) return;
    this.#update();
    this.#cancelTimer = this.#clock.after(listIntervalMs, () => void this.watch());
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancelTimer?.();
  }

  #update(): void {
    const known = new Set(this.#files.map(({ path }) => path));
    this.#files = [...this.#names].flatMap(([folder, names]) =>
      names.flatMap((name) => {
        const range = parseDroppedName(name);
        return range === undefined ? [] : [{ ...range, path: join(folder, name) }];
      }),
    );
    const added = this.#files.filter(({ path }) => !known.has(path));
    this.#onListed(this.#files, added);
  }
}
