import type { Socket } from 'node:net';
import { setImmediate } from 'node:timers/promises';
import { failed, ok } from '@millrace/common/result';
import { expect, test } from 'vitest';
import type { ClusterNode } from '../model/cluster.js';
import type { PeerShard } from '../native/replication.js';
import type { dialPeer } from '../rpc/peer/dial.js';
import { LeaderDialer } from './leader-dialer.js';

type DialResult = Awaited<ReturnType<typeof dialPeer>>;

function clusterWith(leaderBrokerEpoch: number) {
  const node = (nodeId: number, brokerEpoch: number): ClusterNode => {
    const addresses = { peer: `node-${nodeId}:9093`, gateway: '', kafka: [] };
    const versions = { version: '', metadataVersions: { min: 1, max: 1 } };
    return { nodeId, brokerEpoch, state: 'active', rack: undefined, shardsCount: 2, ...versions, ...addresses };
  };
  return { clusterId: 'cluster', nodeId: 1, nodes: [node(1, 10), node(2, leaderBrokerEpoch)] };
}

/** A dialer on node 1 that needs a link to shard 1 of node 2, whose broker epoch is 20. */
function setUp() {
  const dials: { readonly request: Parameters<typeof dialPeer>; readonly finish: (result: DialResult) => void }[] = [];
  const pauses = new Map<() => void, number>();
  const state = { missing: [{ nodeId: 2, shard: 1 }] as PeerShard[], adoptedEpochs: [] as number[], destroyedCount: 0 };
  const dialer = new LeaderDialer({
    shard: 0,
    clock: {
      monotonicMs: () => 100_000,
      wallMs: () => 0,
      after: (delayMs, callback) => {
        pauses.set(callback, delayMs);
        return () => pauses.delete(callback);
      },
    },
    log: { debug: () => undefined, info: () => undefined },
    dial: (...request) => new Promise((finish) => dials.push({ request, finish })),
    missingLinks: () => state.missing,
    adopt: (_socket, _leader, brokerEpoch) => {
      state.adoptedEpochs.push(brokerEpoch);
      state.missing = [];
      return undefined;
    },
  });
  dialer.setCluster(clusterWith(20));
  /** Finishes a dial with a welcome from this run of node 2, or with a refusal. */
  const finish = async (index: number, brokerEpoch?: number) => {
    const socket = { destroy: () => state.destroyedCount++ } as unknown as Socket;
    const from = { clusterId: 'cluster', nodeId: 2, brokerEpoch: brokerEpoch ?? 0 };
    const refusal = failed({ code: 'refused', message: 'connection refused' });
    dials[index]?.finish(brokerEpoch === undefined ? refusal : ok({ socket, welcome: { version: 1, from } }));
    await setImmediate();
  };
  const endPauses = () => {
    const ended = [...pauses];
    pauses.clear();
    for (const [callback] of ended) callback();
    return ended.map(([, delayMs]) => delayMs);
  };
  return { dialer, dials, state, finish, endPauses };
}

test('a missing link is dialled once, however often it is reported, and adopted', async () => {
  const { dialer, dials, state, finish, endPauses } = setUp();
  dialer.dialMissing();
  await finish(0, 20);
  endPauses();
  const from = { clusterId: 'cluster', nodeId: 1, brokerEpoch: 10 };
  const hello = { from, to: 2, plane: { kind: 'replication', shard: 1, fromShard: 0 } };
  expect(dials.map(({ request }) => request)).toEqual([['node-2:9093', hello]]);
  expect(state.adoptedEpochs).toEqual([20]);
});

test('failed dials are repeated after pauses that double up to a limit', async () => {
  const { finish, endPauses } = setUp();
  const pausesMs: number[] = [];
  for (let index = 0; index < 7; index++) {
    await finish(index);
    pausesMs.push(...endPauses());
  }
  expect(pausesMs).toEqual([20, 40, 80, 160, 320, 500, 500]);
});

test('a connection to a run of the leader that is not registered yet is closed', async () => {
  const { state, finish } = setUp();
  await finish(0, 21);
  expect(state).toMatchObject({ adoptedEpochs: [], destroyedCount: 1 });
});

test('a restarted leader is dialled at once, and the dial to its earlier run is abandoned', async () => {
  const { dialer, state, finish } = setUp();
  dialer.setCluster(clusterWith(21));
  await finish(1, 21);
  await finish(0, 20);
  expect(state).toMatchObject({ adoptedEpochs: [21], destroyedCount: 1 });
});

test('a closed dialer adopts nothing and leaves no timer', async () => {
  const { dialer, dials, state, finish, endPauses } = setUp();
  dialer.close();
  await finish(0, 20);
  expect([dials.length, endPauses(), state.adoptedEpochs, state.destroyedCount]).toEqual([1, [], [], 1]);
});
