import { setImmediate } from 'node:timers/promises';
import { expect, test } from 'vitest';
import type { MirrorPorts } from '../ports.js';
import type { CopiedPartition } from '../store.js';
import { MirrorCopier } from './mirror-copier.js';

test('a partition that returns to a broker does not wait for a request that the broker has lost', async () => {
  let [nowMs, leader] = [0, { broker: 'a', leaderEpoch: 0 }];
  const connections: { readonly broker: string; isClosed: boolean }[] = [];
  const source = {
    preferNextBroker: () => undefined,
    metadata: async () => ({ topics: new Map([['t', { partitionsCount: 1, leaders: new Map([[0, leader]]) }]]) }),
    // As after a power cut, a connection neither responds nor ends.
    connect(broker: string) {
      const close = () => Object.assign(connection, { isClosed: true });
      const connection = { broker, isClosed: false, request: () => new Promise(() => undefined), close };
      connections.push(connection);
      return connection;
    },
  };
  const copier = new MirrorCopier({
    source,
    clock: { monotonicMs: () => nowMs },
    mirror: { mode: 'aggregate' },
    store: { partition: () => ({}) },
    cluster: { view: { topic: () => undefined } },
    client: { producer: () => ({ initTransactions: () => undefined }) },
    positions: { catchUp: () => undefined, get: () => ({ offset: 0 }) },
  } as unknown as MirrorPorts);
  const target = { topic: 't', partition: 0, copy: { topic: 't' } } as CopiedPartition;

  for (const [leaderEpoch, broker] of ['a', 'b', 'a'].entries()) {
    leader = { broker, leaderEpoch };
    for (let count = 0; count < 2; count++, nowMs += 2000) {
      copier.tick([target]);
      await setImmediate();
    }
  }
  expect(connections.map(({ broker, isClosed }) => `${broker} ${isClosed ? 'closed' : 'open'}`)).toEqual([
    'a closed',
    'b closed',
    'a open',
  ]);
});
