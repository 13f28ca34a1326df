import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import type { ClusterClient } from '../cluster-client.js';
import type { Commit } from '../commits.js';
import { takeCut } from './cut.js';

/** Decides a commit at any time that a wrong clock may show, or writes one of the outstanding markers. */
type Step = { readonly decidedMs: number } | { readonly marker: number };

const names = ['__consumer_offsets', 'debits', 'credits'];

/** Logs of commit markers, which take some steps before each request. */
class ModelCluster {
  readonly logs = new Map(names.map((name) => [name, [] as Commit[]]));
  readonly #outstanding: { readonly name: string; readonly commit: Commit }[] = [];
  readonly #script: (readonly Step[])[];
  readonly #hidesCommits: boolean;
  #count = 0;

  constructor(script: readonly (readonly Step[])[], hidesCommits: boolean) {
    this.#script = [...script];
    this.#hidesCommits = hidesCommits;
  }

  call(attempt: (admin: object) => Promise<unknown>): Promise<unknown> {
    return attempt({ listTopics: async () => names.map((name) => ({ name, topicId: name })) }).catch(() => this.call(attempt));
  }

  async listOffsets(name: string) {
    this.#advance();
    return [this.logs.get(name)?.length];
  }

  async requestOnce() {
    this.#advance();
    return { commits: this.#hidesCommits ? [] : this.#outstanding.map(({ commit }) => commit.id) };
  }

  #advance(): void {
    for (const step of this.#script.shift() ?? [{ marker: 0 }]) {
      if ('marker' in step) {
        const [next] = this.#outstanding.splice(step.marker % this.#outstanding.length, 1);
        if (next !== undefined) this.logs.get(next.name)?.push(next.commit);
      } else {
        const commit = { id: String(this.#count++), decidedMs: step.decidedMs };
        this.#outstanding.push(...names.map((name) => ({ name, commit })));
      }
    }
  }
}

async function isWhole(model: ModelCluster): Promise<boolean> {
  const cut = await takeCut(model as unknown as ClusterClient);
  const logs = [...model.logs].map(([topicId, commits]) => ({ topicId, partition: 0, commits }));
  for (const log of logs) {
    for (const [offset, commit] of log.commits.slice(0, cut.offsetOf(log, 'horizon')).entries()) cut.observe(log, offset, commit);
  }
  const restored = logs.map((log) => {
    const ids = log.commits.slice(0, cut.offsetOf(log, 'end')).map(({ id }) => id);
    return ids.filter((id) => !cut.excludedCommits.includes(id)).sort();
  });
  return new Set(restored.map(String)).size === 1;
}

const marker = { arbitrary: fc.record({ marker: fc.nat(20) }), weight: 3 };
const scripts = fc.array(fc.array(fc.oneof(fc.record({ decidedMs: fc.nat(100) }), marker), { maxLength: 6 }), { minLength: 20 });
const neverTears = (hidesCommits: boolean) => fc.property(scripts, (script) => isWhole(new ModelCluster(script, hidesCommits)));

test('no order of markers and no clock tears a transaction', async () => {
  await fc.assert(neverTears(false), { numRuns: 500 });
});

test('without the waits for pending commits, the same check finds a torn transaction', async () => {
  await expect(fc.assert(neverTears(true), { numRuns: 500, seed: 1, endOnFailure: true })).rejects.toThrow('Property failed');
});
