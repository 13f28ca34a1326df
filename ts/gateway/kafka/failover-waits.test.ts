import { expect, test } from 'vitest';
import { type ClusterNode, noNode } from '../../model/cluster.js';
import type { ClusterView, PartitionRoute } from '../../model/ports.js';
import { FailoverWaits, failoverWaitMsMax, failoverWaitsMax, failoverWindowMs } from './failover-waits.js';

function harness() {
  const timers = new Map<() => void, number>();
  const clock = {
    nowMs: 0,
    monotonicMs: () => clock.nowMs,
    wallMs: () => 0,
    after: (delayMs: number, callback: () => void) => {
      timers.set(callback, clock.nowMs + delayMs);
      return () => void timers.delete(callback);
    },
  };
  const advance = (byMs: number) => {
    clock.nowMs += byMs;
    for (const [callback, atMs] of timers) if (atMs <= clock.nowMs) callback();
  };
  const nodesWith = (fenced?: number) =>
    [1, 2, 3].map((nodeId) => ({ nodeId, state: nodeId === fenced ? 'fenced' : 'active' }) as ClusterNode);
  const cluster = {
    view: { controllerId: 1, nodes: nodesWith(), deadNodes: [] } as unknown as ClusterView,
    notify: (_: []): void => undefined,
    onChange: (callback: (changed: []) => void) => {
      cluster.notify = callback;
    },
  };
  const waits = new FailoverWaits(cluster, clock);
  const change = (fields: Partial<ClusterView>) => {
    cluster.view = { ...cluster.view, ...fields };
    cluster.notify([]);
  };
  const request = (route: { leader: number }) => {
    const response = { count: 0 };
    waits.whenSettled(
      () => [route as PartitionRoute],
      () => void response.count++,
    );
    return response;
  };
  return { timers, advance, nodesWith, change, request };
}

test('holds a response while the controller is unknown, until the view that names one', () => {
  const { timers, change, request } = harness();
  expect(request({ leader: 2 }).count).toBe(1);
  change({ controllerId: noNode });
  const response = request({ leader: 2 });
  change({});
  expect(response.count).toBe(0);
  change({ controllerId: 3 });
  expect([response.count, timers.size]).toEqual([1, 0]);
});

test('holds only the responses about a dead leader, until that partition has a new one', () => {
  const { nodesWith, change, request } = harness();
  change({ deadNodes: [2] });
  const route = { leader: 2 };
  const [affected, unaffected] = [request(route), request({ leader: 3 })];
  expect([affected.count, unaffected.count]).toEqual([0, 1]);
  route.leader = 3;
  change({ nodes: nodesWith(2) });
  expect(affected.count).toBe(1);
});

test('responds when the wait is over, and stops holding responses once an outage has lasted', () => {
  const { advance, nodesWith, change, request } = harness();
  change({ nodes: nodesWith(2) });
  const response = request({ leader: noNode });
  advance(failoverWaitMsMax - 1);
  expect(response.count).toBe(0);
  advance(1);
  expect(response.count).toBe(1);
  advance(failoverWindowMs);
  change({});
  expect(request({ leader: noNode }).count).toBe(1);
});

test('holds a limited number of responses', () => {
  const { change, request } = harness();
  change({ controllerId: noNode });
  const responses = Array.from({ length: failoverWaitsMax + 2 }, () => request({ leader: 1 }));
  expect(responses.filter(({ count }) => count === 0)).toHaveLength(failoverWaitsMax);
});
