import { ok } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import { expect, test } from 'vitest';
import type { ClusterCommands } from '../../cluster/node/admin-commands.js';
import type { Routing } from '../partitions/routing.js';
import { MissingTopics } from './missing-topics.js';

const routing = { topic: () => undefined, view: { autoCreateTopics: true } } as unknown as Routing;

test('creates many topics a few at a time, leaving controller capacity for others', async () => {
  let [inFlight, inFlightMax, ready] = [0, 0, 0];
  const createTopic = async () => {
    inFlight += 1;
    inFlightMax = Math.max(inFlight, inFlightMax);
    await undefined;
    inFlight -= 1;
    return ok(undefined);
  };
  const missing = new MissingTopics(routing, { createTopic } as unknown as ClusterCommands, 100);
  for (let count = 0; count < 1_000; count++) missing.ensure(`t${count}`, () => (ready += 1));
  await new Promise(setImmediate);
  expect([inFlightMax, ready]).toEqual([64, 1_000]);
});

test('bounds the bytes waiting across all topics, and releases them once the topics exist', async () => {
  const commands = { createTopic: async () => ok(undefined) } as unknown as ClusterCommands;
  const missing = new MissingTopics(routing, commands, 100);
  const completed: [string, Failure | undefined][] = [];
  const ensure = (name: string, size: number) => missing.ensure(name, (failure) => completed.push([name, failure]), size);
  expect([ensure('a', 60), ensure('b', 60), ensure('a', 40), ensure('c', 1)]).toEqual([
    undefined,
    { error: 'overloaded' },
    undefined,
    { error: 'overloaded' },
  ]);
  await new Promise(setImmediate);
  expect(completed).toEqual([
    ['a', undefined],
    ['a', undefined],
  ]);
  expect(ensure('b', 100)).toBeUndefined();
});
