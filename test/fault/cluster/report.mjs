import { appendFileSync } from 'node:fs';
import { join } from 'node:path';
import { monotonicMs } from './built.mjs';

/** One loss causes thousands of violations, so only the first few of each kind are shown. */
const shownPerKindMax = 5;

/** Prints the progress of a run, and counts its faults and violations for the summary. */
export class Report {
  #file;
  #startMs = monotonicMs();
  /** @type {Map<string, number>} */
  #faults = new Map();
  /** @type {Map<string, number>} */
  #violations = new Map();
  /** @type {Map<string, number>} */
  #longestGapsMs = new Map();
  /** The longest gap of any client, for each fault of a disk or a clock. @type {Map<string, number>} */
  #longestGapsByFaultMs = new Map();

  /** @param {string} directory */
  constructor(directory) {
    this.#file = join(directory, 'campaign.log');
  }

  get isClean() {
    return this.#violations.size === 0;
  }

  /** The file also gets the clocks of the node logs and of the history. @param {string} text */
  print(text) {
    console.log(`${secondsOf(monotonicMs() - this.#startMs).padStart(9)}  ${text}`);
    appendFileSync(this.#file, `${Date.now()} ${monotonicMs()} ${text}\n`);
  }

  /** @param {string} kind */
  countFault(kind) {
    increment(this.#faults, kind);
  }

  /** @type {import('./history.mjs').OnViolation} */
  onViolation = (kind, description) => {
    if (increment(this.#violations, kind) <= shownPerKindMax) this.print(`VIOLATION ${kind}: ${description}`);
  };

  /**
   * Remembers the gaps for the summary, and returns them as text.
   * @param {ReadonlyMap<string, number>} gapsMs @param {string} [kind] The fault that caused them, if there was only one.
   */
  noteGaps(gapsMs, kind) {
    for (const [client, ms] of gapsMs) {
      raise(this.#longestGapsMs, client, ms);
      if (kind !== undefined) raise(this.#longestGapsByFaultMs, kind, ms);
    }
    return listOf(gapsMs, secondsOf);
  }

  /** @param {import('./history.mjs').History} history */
  printSummary({ acksCount, readsCount, commitsCount }) {
    console.log(`faults: ${listOf(this.#faults, String)}`);
    console.log(`records: ${acksCount} acknowledged, ${readsCount} read, ${commitsCount} offsets committed`);
    console.log(`longest acknowledgement gap: ${listOf(this.#longestGapsMs, secondsOf)}`);
    console.log(`longest gap by disk or clock fault: ${listOf(this.#longestGapsByFaultMs, secondsOf)}`);
    console.log(`violations: ${listOf(this.#violations, String)}`);
  }
}

/** @param {number} ms */
export function secondsOf(ms) {
  return `${(ms / 1000).toFixed(2)} s`;
}

/** @param {Map<string, number>} maxima @param {string} key @param {number} value */
function raise(maxima, key, value) {
  maxima.set(key, Math.max(value, maxima.get(key) ?? 0));
}

/** @param {Map<string, number>} counts @param {string} key */
function increment(counts, key) {
  const count = (counts.get(key) ?? 0) + 1;
  counts.set(key, count);
  return count;
}

/** @param {ReadonlyMap<string, number>} values @param {(value: number) => string} format */
function listOf(values, format) {
  return values.size === 0 ? 'none' : [...values].map(([name, value]) => `${name} ${format(value)}`).join(', ');
}
