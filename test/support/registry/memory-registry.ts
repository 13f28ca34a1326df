import { setImmediate } from 'node:timers/promises';
import type { SchemaContent, SchemaRequest } from '../../../ts/model/schema-registry.js';
import type { RegistryLog, RegistryRecord, Update } from '../../../ts/services/registry/records.js';
import { createRegistry } from '../../../ts/services/registry/registry.js';
import { RegistryState } from '../../../ts/services/registry/state.js';
import { WorkQueue } from '../../../ts/services/registry/work-queue.js';

/** A registry whose log is a map. An update is decided two passes of the event loop later, so other jobs run meanwhile. */
export class MemoryRegistry implements RegistryLog {
  readonly records = new Map<string, RegistryRecord>();
  readonly state = new RegistryState();
  /** The steps that each job has spent. */
  readonly jobs: number[] = [];
  readonly methods = createRegistry(this.state, this, new WorkQueue((steps) => this.jobs.push(steps)));
  readonly sync = async () => undefined;
  readonly ensureTopic = this.sync;

  async update<Outcome>(decide: () => Update<Outcome>): Promise<Outcome> {
    await setImmediate();
    await setImmediate();
    const { changes, result } = decide();
    for (const [key, record] of changes) {
      this.state.apply(record ?? undefined, this.records.get(key));
      if (record === null) this.records.delete(key);
      else this.records.set(key, record);
    }
    return result;
  }

  async register(subject: string, content: Partial<SchemaContent>, client = 'test') {
    const request: SchemaRequest = {
      ...readOptions,
      client,
      subject,
      normalize: false,
      content: { schemaType: 'AVRO', schema: '', ...content },
    };
    return (await this.methods.register(request)).schema;
  }
}

export const readOptions = { client: 'test', visibility: 'live', isSerialized: false } as const;
