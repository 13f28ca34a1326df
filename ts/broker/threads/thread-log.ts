import type { Clock } from '@millrace/common/clock';
import { isLevelEnabled, type LogLevel } from '../../model/config/log-level.js';
import type { DebugLog } from '../../model/ports.js';

export interface LogLine {
  readonly level: 'debug' | 'info' | 'error';
  readonly fields: Readonly<Record<string, unknown>>;
  readonly text: string;
  readonly onceKey?: string | undefined;
}

/** Maximum lines per second. Further lines are only counted, so that a connection flood cannot flood the log too. */
const linesMax = { debug: 500, info: 20, error: 20 } as const;

/** A data thread's logger. It forwards lines to the cluster thread, which writes the whole log. */
export class ThreadLog implements DebugLog {
  readonly #clock: Clock;
  readonly #send: (line: LogLine) => void;
  #level: LogLevel = 'info';
  #second = 0;
  /** The lines with a `onceKey` that were sent in this second. Their repeats do not count against the limit. */
  readonly #sentOnce = new Map<string, string>();
  readonly #counts = { debug: 0, info: 0, error: 0 };
  /** The texts of this second. The first line of each may exceed the limit, so that a flood of one event does not hide others. */
  readonly #texts = new Set<string>();

  constructor(clock: Clock, send: (line: LogLine) => void) {
    this.#clock = clock;
    this.#send = send;
  }

  setLevel(level: LogLevel): void {
    this.#level = level;
  }

  debug(fields: LogLine['fields'], text: string): void {
    this.#write('debug', fields, text);
  }

  info(fields: LogLine['fields'], text: string, onceKey?: string): void {
    this.#write('info', fields, text, onceKey);
  }

  error(fields: LogLine['fields'], text: string): void {
    this.#write('error', fields, text);
  }

  #write(level: LogLine['level'], fields: LogLine['fields'], text: string, onceKey?: string): void {
    if (!isLevelEnabled(this.#level, level)) return;
    const second = Math.floor(this.#clock.monotonicMs() / 1000);
    if (second !== this.#second) this.#startSecond(second);
    if (onceKey !== undefined && this.#sentOnce.get(onceKey) === text) return;
    const isFirst = !this.#texts.has(text) && this.#texts.size < linesMax.info;
    if (isFirst) this.#texts.add(text);
    const isExtra = isFirst && this.#counts[level] >= linesMax[level];
    if (!isExtra && ++this.#counts[level] > linesMax[level]) return;
    if (onceKey !== undefined) this.#sentOnce.set(onceKey, text);
    this.#send({ level, fields, text, onceKey });
  }

  #startSecond(second: number): void {
    this.#second = second;
    this.#texts.clear();
    this.#sentOnce.clear();
    for (const level of ['debug', 'info', 'error'] as const) {
      const omitted = this.#counts[level] - linesMax[level];
      this.#counts[level] = 0;
      if (omitted > 0) this.#send({ level, fields: { omitted }, text: 'log lines dropped: rate limit exceeded' });
    }
  }
}
