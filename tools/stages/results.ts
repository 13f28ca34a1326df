// Records the result of each step of a long run, so that `--resume` can continue it. A step is a stage, a campaign's target or a mutant.

import { randomInt } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { dist } from '#paths';
import type { Cost } from './spawn-stage.js';
import { isGreen, oneFlaky, type Tally } from './tally.js';

export interface Result extends Partial<Cost> {
  /** Identifies everything that the result depends on (fingerprints.ts). */
  readonly fingerprint: string;
  readonly tally: Tally;
}

interface Run {
  readonly seed: string;
  readonly steps: Record<string, Result>;
}

export const resultsFolderOf = (script: string): string => join(dist, 'test-results', script);

export class Results {
  readonly file: string;
  readonly #folder: string;
  readonly #run: Run;

  /** Opens the run that is recorded in `folder`, or begins a new one in its place. */
  constructor(folder: string, continues: boolean, seed?: string) {
    if (!continues) rmSync(folder, { recursive: true, force: true });
    mkdirSync(folder, { recursive: true });
    this.#folder = folder;
    this.file = join(folder, 'results.json');
    const earlier: Partial<Run> = existsSync(this.file) ? JSON.parse(readFileSync(this.file, 'utf8')) : {};
    this.#run = { seed: seed ?? earlier.seed ?? String(randomInt(2 ** 31)), steps: earlier.steps ?? {} };
  }

  /** The seed of a campaign: the given one, that of the run that it continues, or a new one. */
  get seed(): string {
    return this.#run.seed;
  }

  /** Returns the recorded result, unless the step has to run again. A flaky result stands, because passing once more would prove nothing. */
  standing(name: string, fingerprint: string): Result | undefined {
    const result = this.#run.steps[name];
    return result?.fingerprint === fingerprint && result.tally.failed === 0 ? result : undefined;
  }

  /** Stores a result, and returns it. It becomes flaky if the step has passed after failing with the same fingerprint. */
  record(name: string, result: Result): Result {
    const earlier = this.#run.steps[name];
    const isFlaky = isGreen(result.tally) && earlier?.fingerprint === result.fingerprint && !isGreen(earlier.tally);
    const stored = isFlaky ? { ...result, tally: oneFlaky } : result;
    this.#run.steps[name] = stored;
    const draft = `${this.file}.${process.pid}`;
    writeFileSync(draft, JSON.stringify(this.#run, undefined, 2));
    renameSync(draft, this.file);
    return stored;
  }

  /** The file for the output of a step's last failure. */
  logOf(name: string): string {
    return join(this.#folder, `${name.replaceAll('/', '-')}.log`);
  }
}
