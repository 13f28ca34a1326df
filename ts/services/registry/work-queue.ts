// Keeps one client's expensive schemas from blocking the schema registry, which has a single thread. A request that parses or
// compares schemas is split into *jobs*, such as one comparison with one earlier version. Each job runs synchronously, and has a
// `SchemaBudget` that counts its work in *steps* (about one for each character) and throws beyond `stepsMax`.

import { setImmediate } from 'node:timers/promises';
import { addToCount } from '@millrace/common/collections';
import { invalidSchema, SchemaBudget, stepsMax } from '@millrace/protocol/schemas/source';
import { FairQueue } from '../../security/fair-queue.js';
import { RegistryError } from './errors.js';

/** Runs one piece of a request's work when it is the client's turn. */
export type RunJob = <T>(job: (budget: SchemaBudget) => T) => Promise<T>;

/** The limit for all jobs of one request. A transitive compatibility check has a job for each earlier version and direction. */
const stepsPerRequestMax = 40 * stepsMax;
/** Small requests count as this large, so the limits below also allow at most 256 requests for each client and 768 in all. */
const requestSizeMin = 64 << 10;
const sizePerClientMax = 16 << 20;
const sizeMax = 48 << 20;

/**
 * Shares the registry's thread between the requests that parse schemas. Clients take turns job by job, and the event loop runs
 * between any two jobs, so a lookup that parses nothing waits only for the job that is running.
 */
export class WorkQueue {
  /** Each admitted request has at most one job waiting, so the queue needs no limit of its own and drops nothing. */
  readonly #jobs = new FairQueue(1, Number.POSITIVE_INFINITY);
  readonly #sizeByClient = new Map<string, number>();
  readonly #onSteps: (steps: number) => void;
  #size = 0;

  constructor(onSteps: (steps: number) => void) {
    this.#onSteps = onSteps;
  }

  async admit<T>(client: string, requestSize: number, handle: (run: RunJob) => Promise<T>): Promise<T> {
    const size = Math.max(requestSize, requestSizeMin);
    try {
      if (this.#account(client, size) > sizePerClientMax || this.#size > sizeMax)
        throw new RegistryError('tooManyRequests', 'Too many schemas are waiting to be checked; retry later');
      return await handle(this.#runnerFor(client));
    } finally {
      this.#account(client, -size);
    }
  }

  /** Adds `change` to the bytes that are waiting, and returns the client's new total. */
  #account(client: string, change: number): number {
    this.#size += change;
    return addToCount(this.#sizeByClient, client, change);
  }

  #runnerFor(client: string): RunJob {
    let spent = 0;
    return <T>(job: (budget: SchemaBudget) => T) =>
      this.#jobs.run(client, async () => {
        if (spent > stepsPerRequestMax)
          throw invalidSchema(
            'it is too complex to check against every version; delete old versions, or use a level that is not transitive',
          );
        await setImmediate();
        const budget = new SchemaBudget();
        try {
          return job(budget);
        } finally {
          spent += budget.spent;
          this.#onSteps(budget.spent);
        }
      }) as Promise<T>;
  }
}
