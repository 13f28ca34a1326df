// Starts the schema registry on its worker thread. It keeps the state in step with the topic `__schemas`, and wraps the handlers
// of registry.ts so that they are counted, and return a rejection as a value that can cross threads.

import type { MetricsWriter } from '@millrace/common/metrics/buffer';
import { failed, ok } from '@millrace/common/result';
import { InvalidSchemaError } from '@millrace/protocol/schemas/source';
import { type RegistryApi, type RegistryMethods, registryErrorCodes, schemasTopic } from '../../model/schema-registry.js';
import type { ServiceContext } from '../service.js';
import { StateTopic } from '../state-topic.js';
import { RegistryError } from './errors.js';
import { registryLimits } from './limits.js';
import type { RegistryRecord } from './records.js';
import { createRegistry } from './registry.js';
import { RegistryState } from './state.js';
import { WorkQueue } from './work-queue.js';

export function startRegistry(context: ServiceContext): RegistryApi {
  const { metrics } = context;
  const state = new RegistryState();
  const gauges = (['subjects', 'schemas', 'size'] as const).map((key) => ({ key, gauge: metrics.gauge(key) }));
  const log = new StateTopic<RegistryRecord>(context, schemasTopic, (_, record, previous) => {
    state.apply(record, previous);
    for (const { key, gauge } of gauges) gauge.set(state.usage[key]);
  });
  metrics.gauge('capacity').set(registryLimits.capacity);
  const steps = metrics.counter('steps');
  return apiOf(createRegistry(state, log, new WorkQueue((count) => steps.add(count))), metrics);
}

const countedErrors = ['incompatibleSchema', 'invalidSchema', 'tooManyRequests'] as const;

function apiOf(methods: RegistryMethods, metrics: MetricsWriter): RegistryApi {
  const calls = metrics.counter('calls');
  async function resultOf(call: () => Promise<unknown>) {
    calls.add();
    try {
      return ok(await call());
    } catch (error) {
      if (!(error instanceof RegistryError || error instanceof InvalidSchemaError)) throw error;
      const { code, message } = error;
      for (const name of countedErrors) if (registryErrorCodes[name] === code) metrics.counter(name).add();
      return failed({ code, message });
    }
  }
  const entries = Object.entries(methods).map(([name, method]) => [
    name,
    (...args: unknown[]) => resultOf(() => method(...args)),
  ]);
  return Object.fromEntries(entries);
}
