import { durationText } from '@millrace/common/quantities';
import type { Terminal } from '../command.js';

const refreshIntervalMs = 250;
/** Commands that finish sooner than this show no progress. */
const initialDelayMs = 1_000;
export const clearLine = '\r\u001b[K';

export interface ProgressSnapshot {
  readonly count: number;
  /** Fraction completed, from 0 to 1. Undefined if the total is unknown. */
  readonly part?: number | undefined;
}

const barWidth = 20;

/** Formats the progress line: percentage, count, rate and estimated time remaining. */
export function progressText({ count, part }: ProgressSnapshot, elapsedMs: number, unit: string): string {
  const rate = elapsedMs > 0 ? Math.round((count * 1000) / elapsedMs) : 0;
  const summary = `${count.toLocaleString('en')} ${unit}, ${rate.toLocaleString('en')}/s`;
  if (part === undefined || part <= 0) return summary;
  const bounded = Math.min(1, part);
  const left = durationText((elapsedMs * (1 - bounded)) / bounded);
  const filled = Math.floor(bounded * barWidth);
  const bar = `[${'#'.repeat(filled)}${' '.repeat(barWidth - filled)}]`;
  return `${bar} ${Math.floor(bounded * 100)} %, ${summary}, ${left} left`;
}

/**
 * Shows a command's progress on stderr if that is a terminal and the command runs for more than a second. It is disabled if
 * the command prints its output to the same terminal.
 */
export class Progress {
  readonly #terminal: Terminal;
  readonly #getSnapshot: () => ProgressSnapshot;
  readonly #unit: string;
  readonly #timer: NodeJS.Timeout | undefined;
  readonly #startMs = performance.now();
  #isShown = false;

  constructor(terminal: Terminal, getSnapshot: () => ProgressSnapshot, { unit = 'records', prints = false } = {}) {
    this.#unit = unit;
    this.#terminal = terminal;
    this.#getSnapshot = getSnapshot;
    if (!terminal.isStderrTty || (prints && terminal.isStdoutTty)) return;
    this.#timer = setInterval(() => this.#show(), refreshIntervalMs);
    this.#timer.unref();
  }

  #show(): void {
    const elapsedMs = performance.now() - this.#startMs;
    if (elapsedMs < initialDelayMs) return;
    this.#isShown = true;
    this.#terminal.error(`${clearLine}${progressText(this.#getSnapshot(), elapsedMs, this.#unit)}`);
  }

  /** Stops updating and clears the progress line. */
  end(): void {
    clearInterval(this.#timer);
    this.clear();
  }

  /** Clears the progress line until the next update, so that a message can be printed. */
  clear(): void {
    if (this.#isShown) this.#terminal.error(clearLine);
    this.#isShown = false;
  }
}

/** Shows the progress for as long as `work` runs. */
export function withProgress<T>(
  terminal: Terminal,
  unit: string,
  getSnapshot: () => ProgressSnapshot,
  work: (progress: Progress) => Promise<T>,
): Promise<T> {
  const progress = new Progress(terminal, getSnapshot, { unit });
  return work(progress).finally(() => progress.end());
}
