import { setMaxListeners } from 'node:events';
import type { GlobalStore, GlobalTableSpec } from '../contract.js';
import { storeKeyOf } from '../state/table.js';
import type { Context } from './context.js';
import { Restorer } from './restorer.js';

// A global table is a topic of which every instance of the application keeps a full local copy, so that any task can look up any
// key. Each has a `Restorer`, which reads all its partitions into a local database and then keeps following them.

const intervalMs = 200;

export const databaseNameOf = ({ name }: GlobalTableSpec) => `global-${name}`;

/** This instance's copies of the global tables. */
export class GlobalTables {
  readonly #restorers = new Map<GlobalTableSpec, Restorer>();

  constructor(context: Context, signal: AbortSignal, listener: { wake(): void; onFailed(error: unknown): void }) {
    setMaxListeners(0, signal);
    for (const spec of context.plan.globalTables) {
      const { name: table, topic, prepare } = spec;
      const feeds = Array.from({ length: context.topics.partitionCount(topic) }, (_, partition) => ({
        table,
        topic,
        partition,
        prepare,
      }));
      const restorer = new Restorer(context, databaseNameOf(spec), feeds, signal);
      restorer.follow(intervalMs, listener.wake).catch(listener.onFailed);
      this.#restorers.set(spec, restorer);
    }
  }

  /** No record may be processed before this is true. */
  get areLoaded(): boolean {
    for (const { isComplete } of this.#restorers.values()) if (!isComplete) return false;
    return true;
  }

  store(spec: GlobalTableSpec): GlobalStore {
    const table = (this.#restorers.get(spec) as Restorer).database.table(spec.name);
    return { get: (key) => table.get(storeKeyOf(key)) };
  }
}
