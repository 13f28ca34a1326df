// Records the result of each step of a long run, so that `--resume` can continue it. A step is a stage, a campaign's target or a
// mutant. The file has one JSON object per line and is only appended to, so neither a crash nor a second run beside this one
// loses a result.

import { randomInt } from 'node:crypto';
import { appendFileSync, mkdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { tryParseJson } from '@millrace/common/json';
import { dist } from '#paths';
import type { Cost } from './spawn-stage.ts';
import type { Tally } from './tally.ts';

export interface Result extends Partial<Cost> {
  readonly tally: Tally;
  /**
   * How many test files the stage ran. A file is skipped while a tool that it needs is missing, so `--resume` repeats a stage if
   * this number has changed.
   */
  readonly filesCount?: number;
}

interface Line extends Result {
  readonly name: string;
  readonly seed: string;
}

export const resultsFolderOf = (job: string): string => join(dist, 'test-results', job);

export class Results {
  readonly file: string;
  /** The seed of a campaign: the given one, that of the run that it continues, or a new one. */
  readonly seed: string;
  readonly #folder: string;

  /** Opens the run that is recorded in `folder`, or begins a new one in its place. */
  constructor(folder: string, continues: boolean, seed?: string) {
    if (!continues) rmSync(folder, { recursive: true, force: true });
    mkdirSync(folder, { recursive: true });
    this.#folder = folder;
    this.file = join(folder, 'results.jsonl');
    // This ends a line that a crash has cut off.
    appendFileSync(this.file, '\n');
    this.seed = seed ?? this.#read().at(-1)?.seed ?? String(randomInt(2 ** 31));
  }

  /** Returns the step's latest result, if it passed with this seed. */
  passed(name: string): Result | undefined {
    const latest = this.#read().findLast((line) => line.name === name);
    return latest?.tally.failed === 0 && latest.seed === this.seed ? latest : undefined;
  }

  record(name: string, result: Result): void {
    appendFileSync(this.file, `${JSON.stringify({ name, seed: this.seed, ...result })}\n`);
  }

  #read(): readonly Line[] {
    return readFileSync(this.file, 'utf8')
      .split('\n')
      .flatMap((line) => (tryParseJson(line) as Line | undefined) ?? []);
  }

  /** The file for the output of a step. */
  logOf(name: string): string {
    return join(this.#folder, `${name.replaceAll('/', '-')}.log`);
  }
}
