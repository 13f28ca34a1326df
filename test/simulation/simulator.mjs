// Runs plans in a child process, which a panic in native code or an endless loop may cost its life.
import { fork } from 'node:child_process';
import { rmSync } from 'node:fs';
import { buildAddon, buildBundle } from './build.mjs';
import { simplerPlans } from './plan.mjs';

/** @typedef {import('./plan.mjs').Plan} Plan */
/** @typedef {import('./run.js').Outcome & { cpuMs: number }} Outcome */

/** A run takes seconds. This limit only ends one whose code loops without returning to the scheduler. */
const runMsMax = 900_000;
/** A run allocates many short-lived objects, and helper threads for collecting them only add CPU time. */
const v8Flags = ['--min-semi-space-size=32', '--max-semi-space-size=32', '--single-threaded-gc'];
const nothingCounted = { digest: 0, simulatedMs: 0, eventsCount: 0, cpuMs: 0, branches: {} };

export class Simulator {
  #bundle;
  /** @type {import('node:child_process').ChildProcess | undefined} */
  #child;

  /** @param {string} bundle */
  constructor(bundle) {
    this.#bundle = bundle;
  }

  /** @param {readonly import('./build.mjs').Edit[]} [edits] Changes to the simulated TypeScript, for a mutant. */
  static async build(edits = []) {
    const [, bundle] = await Promise.all([buildAddon(), buildBundle(edits)]);
    return new Simulator(bundle);
  }

  /** @param {Plan} plan @param {{ printsTimeline?: boolean }} [options] @returns {Promise<Outcome>} */
  run(plan, { printsTimeline = false } = {}) {
    // Source maps cost a second at the first exception, so only a replay has them.
    if (printsTimeline) this.restart();
    const execArgv = [...process.execArgv, ...v8Flags, ...(printsTimeline ? ['--enable-source-maps'] : [])];
    this.#child ??= fork(this.#bundle, { execArgv, stdio: ['ignore', 'pipe', 'pipe', 'ipc'] });
    const child = this.#child;
    let errors = '';
    child.stdout?.removeAllListeners('data').on('data', (chunk) => process.stdout.write(chunk));
    child.stderr?.removeAllListeners('data').on('data', (chunk) => (errors += chunk));
    const timer = setTimeout(() => child.kill('SIGKILL'), runMsMax);
    child.send({ plan, printsTimeline });
    return new Promise((resolve) => {
      child.removeAllListeners('close').once('close', (code, signal) => {
        this.#child = undefined;
        const violations = [{ kind: 'crash', description: `the simulator ended with ${code ?? signal}: ${errors.trim()}` }];
        const counts = { records: 0, commits: 0, transactions: 0 };
        resolve({ ...nothingCounted, violations, counts, episodesCount: plan.episodes.length });
      });
      child.once('message', (outcome) => resolve(/** @type {Outcome} */ (outcome)));
    }).finally(() => clearTimeout(timer));
  }

  /**
   * Simplifies a failing plan for as long as it still ends in the same kind of violation.
   * @param {Plan} plan @param {Outcome} outcome @param {number} runsMax
   */
  async shrink(plan, outcome, runsMax) {
    const kind = outcome.violations[0]?.kind;
    let [smallest, runsLeft] = [{ ...plan, episodes: plan.episodes.slice(0, outcome.episodesCount + 1) }, runsMax];
    // A step that has failed once is not tried again, so that one pass is enough.
    for (let step = 0; runsLeft > 0; runsLeft--) {
      const candidate = [...simplerPlans(smallest)][step];
      if (candidate === undefined) break;
      if ((await this.run(candidate)).violations[0]?.kind === kind)
        smallest = { ...candidate, episodes: [...candidate.episodes] };
      else step += 1;
    }
    return smallest;
  }

  /** Makes the next run use a new process. */
  restart() {
    this.#child?.removeAllListeners('close').disconnect();
    this.#child = undefined;
  }

  close() {
    this.restart();
    for (const file of [this.#bundle, `${this.#bundle}.map`]) rmSync(file);
  }
}
