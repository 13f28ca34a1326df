// DATA/scrub.json keeps the scrub's position and the unrepaired damage across restarts. It is only a hint, and is not synced:
// without it the next scrub starts from the beginning and finds the damage again.

import { readFileSync } from 'node:fs';
import { rename, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Clock } from '@millrace/common/clock';
import { array, count, optional, parseJson, partitionName, text, typed } from '../../rpc/schema.js';
import type { Suspect } from '../../shard/repair.js';
import type { ScrubPosition } from './scrubber.js';

export interface ScrubState extends ScrubPosition {
  readonly suspects: readonly Suspect[];
}

const scrubState = typed<ScrubState>({
  completedAt: optional(count),
  after: optional(text),
  suspects: array(typed({ ...partitionName, offset: count })),
});

/** Changes are collected for this long, because a scrub may pass hundreds of replicas in a second. */
const writeDelayMs = 10_000;

export class ScrubStateFile {
  readonly #path: string;
  readonly #clock: Clock;
  readonly #current: () => ScrubState;
  #cancelTimer: (() => void) | undefined;
  #writing: Promise<void> = Promise.resolve();

  constructor(data: string, clock: Clock, current: () => ScrubState) {
    this.#path = join(data, 'scrub.json');
    this.#clock = clock;
    this.#current = current;
  }

  /** A file that is missing or damaged counts as empty. */
  read(): ScrubState {
    try {
      return parseJson(scrubState, readFileSync(this.#path)) ?? { suspects: [] };
    } catch {
      return { suspects: [] };
    }
  }

  changed(): void {
    this.#cancelTimer ??= this.#clock.after(writeDelayMs, () => void this.flush());
  }

  /** Writes the file now if it is out of date. A failure, as on a full disk, is ignored. */
  flush(): Promise<void> {
    const cancel = this.#cancelTimer;
    if (cancel === undefined) return this.#writing;
    cancel();
    const write = async () => {
      this.#cancelTimer = undefined;
      await writeFile(`${this.#path}.new`, `${JSON.stringify(this.#current())}\n`);
      await rename(`${this.#path}.new`, this.#path);
    };
    this.#writing = this.#writing.then(write).catch(() => undefined);
    return this.#writing;
  }
}
