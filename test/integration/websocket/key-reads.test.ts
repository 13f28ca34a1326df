// How clients share the threads of the key indexes, on a clock that the tests move. Every step takes 4 ms.

import { setImmediate as nextIteration } from 'node:timers/promises';
import { ok } from '@millrace/common/result';
import { expect, test } from 'vitest';
import { KeyReads, type KeyReadsPorts } from '../../../ts/gateway/partitions/key-reads.js';
import type { RoutedPartition } from '../../../ts/gateway/partitions/routing.js';
import { ShardCalls } from '../../../ts/gateway/partitions/shard-calls.js';
import { ConnectionQuota } from '../../../ts/gateway/quotas/connection-quota.js';
import { QuotaEnforcer } from '../../../ts/gateway/quotas/quota-enforcer.js';
import { nodeQueue, RequestQueue } from '../../../ts/gateway/requests/queue.js';
import type { KeyQuery, ShardPort } from '../../../ts/model/ports.js';
import { SecurityReplica } from '../../../ts/model/security/tables.js';
import { ManualClock, MemoryCluster } from '../../support/gateway/memory-cluster.js';
import { quietScheduler } from '../../support/gateway/quiet-scheduler.js';

const stepMs = 4;
const noop = () => undefined;
/** The shard's fake index never finishes a pass for this query. */
const endless = { isLatest: true } as KeyQuery;
const short = {} as KeyQuery;

function newNode() {
  const clock = new ManualClock();
  const scheduler = quietScheduler({ cluster: new MemoryCluster(), clock });
  const enforcer = new QuotaEnforcer(
    { windowMs: 1000, windowsCount: 11, hasVisitors: true },
    { security: new SecurityReplica(), clock, count: { throttled: noop, rejected: noop } },
  );
  const inFlight: (() => void)[] = [];
  const steps: string[] = [];
  const select: ShardPort['select'] = (_, { sender = '', isLatest }, done) => {
    inFlight.push(() => {
      steps.push(sender.split('\n').at(-1) ?? '');
      done(
        ok({
          isUnfinished: isLatest,
          isIsolated: false,
          purgedBelow: 0,
          replacedBelow: 0,
          indexStart: 0,
          indexEnd: 1,
          durationMs: stepMs,
        }),
      );
    });
    return 'accepted';
  };
  const calls = new ShardCalls({ select } as ShardPort, { sizeMax: 0, countMax: 10 });
  const partitions = Array.from({ length: 48 }, (_, partition) => ({ partition, leader: 1, shard: 0, handle: partition }));
  const topic = { name: 't', keyIndex: 'on', partitions };
  const logged: unknown[] = [];
  const log = { debug: noop, info: ({ subject }: { readonly subject?: unknown }) => logged.push(subject) };
  const reads = new KeyReads({ routing: { view: { topicById: () => topic } }, clock, log } as unknown as KeyReadsPorts);

  const clientOf = (queue: RequestQueue, onClose: () => void = noop) => ({
    read(query: KeyQuery, partition = 0, method: 'select' | 'step' = 'select') {
      const outcome: string[] = [];
      const routed = { topic, route: partitions[partition], calls } as unknown as RoutedPartition;
      queue.run(() => reads[method](routed, query, (result) => outcome.push(result.ok ? 'ok' : result.error.error)));
      return outcome;
    },
    close() {
      queue.close();
      onClose();
    },
  });
  const connect = (subject?: string) => {
    const principal = { name: 'User:app', host: '192.0.2.1', subject, visitor: subject === undefined ? undefined : {} };
    const quota = new ConnectionQuota(enforcer, undefined);
    quota.identify(principal, '');
    const source = {
      protocol: 'websocket' as const,
      principal,
      get meter() {
        return quota.meter;
      },
      decode: () => ({ elementsCount: 0, start: noop }),
      abort: noop,
    };
    return clientOf(new RequestQueue(scheduler, source), () => quota.close());
  };
  /** Lets one index thread run for the time of this many steps. */
  const run = async (count: number, beforeStep: () => void = noop) => {
    for (let left = count; left > 0; left--) {
      await nextIteration();
      beforeStep();
      clock.advance(stepMs);
      inFlight.shift()?.();
    }
    await nextIteration();
  };
  return { connect, node: clientOf(nodeQueue(scheduler)), run, steps, logged, partitions };
}

/** The steps that 1 % for each visitor and the spare 25 % allow in this time, with their bursts of 10 s. */
const allowedSteps = (seconds: number, visitorsCount = 1) => ((10 + seconds) * (250 + 10 * visitorsCount)) / stepMs;

test.for([1, 5])('%i visitors with endless passes on all connections get their quota, and the log names one', async (count) => {
  const { connect, run, steps, logged } = newNode();
  for (let index = 0; index < 16 * count; index++) {
    const connection = connect(`hostile${index % count}`);
    for (let partition = 0; partition < 48; partition++) connection.read(endless, partition);
  }
  await run(20_000 / stepMs);
  expect(steps.length).toBeLessThan(1.01 * allowedSteps(20, count));
  expect(steps.length).toBeGreaterThan(0.9 * allowedSteps(20, count));
  expect(logged[0]).toMatch(/^hostile/);
  const outcome = connect('honest').read(short);
  await run(2 * count + 1);
  expect(outcome).toEqual(['ok']);
  expect(logged).not.toContain('honest');
});

test('a visitor that closes its connection during each step pays for it, and its waiting steps are dropped', async () => {
  const { connect, run, steps } = newNode();
  let connection = connect('hostile');
  await run(20_000 / stepMs, () => {
    connection.close();
    connection = connect('hostile');
    for (let count = 0; count < 4; count++) connection.read(endless);
  });
  expect(steps.length).toBeLessThan(1.01 * allowedSteps(20));
  expect(steps.length).toBeGreaterThan(0.9 * allowedSteps(20));
});

test('a select waits for the quota, and a single step fails instead', async () => {
  const { connect, run } = newNode();
  const [first, second] = [connect('ann'), connect('ann')];
  first.read(endless);
  await run(1500);
  first.close();
  const [stepped, selected] = [second.read(short, 0, 'step'), second.read(short)];
  await run(1);
  expect([stepped, selected]).toEqual([['overloaded'], []]);
  await run(500);
  expect(selected).toEqual(['ok']);
});

test("the node's own reads and a user's wait for a few steps, however many steps others have queued", async () => {
  const { connect, node, run, steps } = newNode();
  for (let index = 0; index < 500; index++) connect(`visitor${index}`).read(endless);
  const [user, outcomes] = [connect(), [] as string[][]];
  for (let index = 0; index < 500; index++) user.read(endless);
  await run(10);
  steps.length = 0;
  for (let partition = 0; partition < 4; partition++) outcomes.push(node.read(short, partition));
  await run(40);
  expect(outcomes.flat()).toEqual(['ok', 'ok', 'ok', 'ok']);
  expect(steps.filter((sender) => sender.startsWith('visitor')).length).toBeGreaterThan(15);
});

test('a read that has waited does not use a handle that the shard may have reused', async () => {
  const { connect, run, partitions } = newNode();
  const outcome = connect('ann').read(endless);
  await run(2);
  partitions[0] = { partition: 0, leader: 2, shard: 0, handle: -1 };
  await run(2);
  expect(outcome).toEqual(['not-leader']);
});
