import { renameSync, writeFileSync } from 'node:fs';

/**
 * A wall clock that can be set wrong, for processes that are started with its `env`. It uses libfaketime, and leaves the
 * monotonic clock alone.
 *
 * ```
 * const clock = new FaultyClock(join(directory, 'clock'), 30 * 86_400_000);
 * await cluster.start(1, { env: clock.env });
 * clock.set(0);
 * ```
 */
export class FaultyClock {
  #file;

  /** @param {string} file Where to keep the offset. @param {number} [offsetMs] */
  constructor(file, offsetMs = 0) {
    this.#file = file;
    this.set(offsetMs);
  }

  /** @returns {Readonly<Record<string, string>>} */
  get env() {
    return {
      // The dynamic linker expands $LIB.
      LD_PRELOAD: '/usr/$LIB/faketime/libfaketimeMT.so.1',
      FAKETIME_TIMESTAMP_FILE: this.#file,
      FAKETIME_CACHE_DURATION: '1',
      FAKETIME_DONT_FAKE_MONOTONIC: '1',
      // With this workaround, timed waits on the monotonic clock return at once and their threads spin.
      FAKETIME_FORCE_MONOTONIC_FIX: '0',
      NO_FAKE_STAT: '1',
    };
  }

  /**
   * Sets the clock ahead of the real time, or behind it. A running process follows within two seconds.
   * @param {number} offsetMs
   */
  set(offsetMs) {
    writeFileSync(`${this.#file}.new`, `${offsetMs < 0 ? '' : '+'}${offsetMs / 1000}\n`);
    renameSync(`${this.#file}.new`, this.#file);
  }
}
