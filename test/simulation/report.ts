// What a run leaves behind: its timeline, its violations, and how often it has reached each rare branch.

import { SafetyChecker } from '../support/control-plane/safety.js';
import { rareBranches } from './branches.mjs';
import { kernel } from './runtime/kernel.js';
import { scheduler } from './runtime/scheduler.js';
import { UnknownProducers } from './unknown-producers.js';

export interface Violation {
  readonly kind: string;
  readonly description: string;
}

/** One lost write is usually reported for many records. */
const violationsMax = 10;

export class Report {
  readonly violations: Violation[] = [];
  readonly branches: Record<string, number> = {};
  readonly controlPlane = new SafetyChecker((kind, description) => this.onViolation(kind, description));
  readonly unknownProducers = new UnknownProducers();
  /** When the run last started or ended a fault, or passed a check. */
  progressMs = 0;
  readonly #notedMs = new Map<string, number>();
  readonly #print: ((line: string) => void) | undefined;

  /** `print` receives the lines of the timeline. */
  constructor(print: ((line: string) => void) | undefined) {
    this.#print = print;
  }

  hasJustNoted(text: string): boolean {
    return scheduler.nowMs < (this.#notedMs.get(text) ?? Number.NEGATIVE_INFINITY) + 100;
  }

  note(source: string, text: string): void {
    scheduler.trace(kernel.crc32c(Buffer.from(text)));
    if (source === 'CHECK' || source === 'FAULT') this.progressMs = scheduler.nowMs;
    this.#notedMs.set(text, scheduler.nowMs);
    for (const [name, pattern] of Object.entries(rareBranches))
      if (pattern.test(text)) this.branches[name] = (this.branches[name] ?? 0) + 1;
    this.#print?.(`${(scheduler.nowMs / 1000).toFixed(3).padStart(8)}  ${source.padEnd(9)} ${text}`);
  }

  readonly onViolation = (kind: string, description: string): void => {
    if (this.violations.length >= violationsMax) return;
    this.violations.push({ kind, description });
    this.note('VIOLATION', `${kind}: ${description}`);
  };
}
