import { Client, type ConnectOptions, type Runtime } from '@millrace/client/internal/core/client';
import { codecLoaders } from '@millrace/client/internal/core/compression/loaders';
import type { InstrumentationEvents } from '@millrace/client/internal/core/observer';
import { nodeRuntime } from '@millrace/client/internal/node/runtime';
import { type Clock, systemClock } from '@millrace/common/clock';
import { onTestFinished } from 'vitest';
import type { ModelServer } from './model-server.js';

export function sleep(delayMs: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, delayMs));
}

export interface ModelClient {
  readonly client: Client;
  readonly observed: (readonly [keyof InstrumentationEvents, unknown])[];
  wake(): void;
}

/** Creates a real SDK client connected to a model server. Only the socket is faked. */
export async function connectToModel(
  server: ModelServer,
  options: ConnectOptions = {},
  clock: Clock = systemClock,
  codecs = codecLoaders,
): Promise<ModelClient> {
  const observed: [keyof InstrumentationEvents, unknown][] = [];
  let wake: () => void = () => undefined;
  const runtime: Runtime = {
    name: 'test',
    dial: server.dial,
    clock,
    random: Math.random,
    codecs,
    messages: nodeRuntime.messages,
    observe: (name, detail) => observed.push([name, detail]),
    onWake: (callback) => {
      wake = callback;
      return () => undefined;
    },
  };
  const client = new Client('model:1', { reconnect: { initialMs: 2, maxMs: 10 }, ...options }, runtime);
  // Ignore whatever the test left unsettled.
  onTestFinished(() => Promise.race([client.close().catch(() => undefined), sleep(500)]));
  await client.waitUntilConnected(5000);
  return { client, observed, wake: () => wake() };
}

/** Polls until the condition holds. The test runner's timeout ends a wait that never does. */
export async function until(condition: () => boolean): Promise<void> {
  while (!condition()) await sleep(1);
}
