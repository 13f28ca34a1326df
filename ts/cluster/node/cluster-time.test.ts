import { type ClockStatus, clockProblems } from '@millrace/protocol/admin/cluster-status';
import { expect, test } from 'vitest';
import { ClusterTime, type NodeTime, type TimePeer } from './cluster-time.js';

const epochMs = 1_700_000_000_000;
const month = 30 * 86_400_000;

interface TestNode {
  errorMs: number;
  links: TimePeer[];
  time: ClusterTime;
  found?: NodeTime;
  status?: ClockStatus;
}

/** Nodes with IDs from 0 whose clocks are wrong by these amounts. None is running yet. */
function clusterOf(errors: readonly number[], skewMaxMs = 10_000) {
  let nowMs = 0;
  let timers: { readonly dueMs: number; readonly callback: () => void }[] = [];
  const world = { roundTripMs: 0 };
  const after = (delayMs: number, callback: () => void) => {
    timers.push({ dueMs: nowMs + delayMs, callback });
    return () => undefined;
  };
  const nodes = errors.map((errorMs, nodeId) => {
    const node = { errorMs, links: [] } as unknown as TestNode;
    const systemMs = () => epochMs + nowMs + node.errorMs;
    node.time = new ClusterTime(
      { skewMaxMs, systemMs, onTime: (found, status) => Object.assign(node, { found, status }) },
      {
        nodeId,
        clock: { monotonicMs: () => nowMs, after },
        links: () => node.links,
        nodesCount: () => errors.length,
        isAlone: () => errors.length === 1,
      },
    );
    return node;
  });
  const at = (nodeId: number) => nodes[nodeId] as TestNode;
  const advance = (ms: number, stepMs = 1_000) => {
    for (const endMs = nowMs + ms; ; nowMs += stepMs) {
      for (
        let due = timers.filter(({ dueMs }) => dueMs <= nowMs);
        due.length > 0;
        due = timers.filter(({ dueMs }) => dueMs <= nowMs)
      ) {
        timers = timers.filter((timer) => !due.includes(timer));
        for (const { callback } of due) callback();
      }
      if (nowMs >= endMs) return;
    }
  };
  const linkTo = (nodeId: number): TimePeer => ({
    peer: { nodeId },
    request: (_name, _body, done) => {
      const body = at(nodeId).time.tell();
      after(world.roundTripMs, () => done(body as never));
      return true;
    },
  });
  const running: number[] = [];
  const start = (...nodeIds: readonly number[]) => {
    for (const nodeId of nodeIds) {
      at(nodeId).time.start();
      for (const other of running) {
        at(nodeId).links.push(linkTo(other));
        at(other).links.push(linkTo(nodeId));
      }
      running.push(nodeId);
      for (const each of running) at(each).time.onLinksChanged();
      advance(0);
    }
  };
  const cutOff = (nodeId: number) => {
    for (const node of nodes) node.links = node === at(nodeId) ? [] : node.links.filter(({ peer }) => peer.nodeId !== nodeId);
  };
  /** By how much each node's expiry time is wrong. */
  const expiryErrors = () =>
    nodes.map(({ found }) => (found && nowMs < found.confirmedUntilMs ? found.offsetMs - epochMs : 'none'));
  const skewedOn = (nodeId: number) => at(nodeId).status?.skewed.map((node) => node.nodeId);
  return { world, at, advance, start, cutOff, expiryErrors, skewedOn };
}

test.each([month, -month])('a node that starts %d ms off never expires by its own clock, and all name it', (errorMs) => {
  const { at, advance, start, expiryErrors, skewedOn } = clusterOf([errorMs, 0, 0]);
  start(0, 1);
  advance(120_000);
  expect(expiryErrors()).toEqual(['none', 'none', 'none']);
  start(2);
  expect(expiryErrors()).toEqual([0, 0, 0]);
  advance(120_000);
  expect(expiryErrors()).toEqual([0, 0, 0]);
  expect([0, 1, 2].map(skewedOn)).toEqual([[0], [0], [0]]);
  expect(clockProblems(at(1).status as ClockStatus).join()).toContain('the clock of node 0 is 30 days 0 h');
  at(0).errorMs = 0;
  advance(2_000);
  expect([0, 1, 2].map(skewedOn)).toEqual([[], [], []]);
});

test.each([2, 3])('a clock that jumps in a cluster of %d changes no time, even once its node is cut off', (size) => {
  const { at, advance, start, cutOff, expiryErrors, skewedOn } = clusterOf(Array(size).fill(0));
  start(...Array(size).keys());
  at(0).errorMs = month;
  advance(120_000);
  cutOff(0);
  advance(120_000);
  expect([expiryErrors(), skewedOn(0)]).toEqual([Array(size).fill(0), [0]]);
});

test('a node without a majority takes the time from one that has had a majority', () => {
  const { start, cutOff, expiryErrors } = clusterOf([0, 0, -month]);
  start(0, 1);
  cutOff(1);
  start(2);
  cutOff(1);
  expect(expiryErrors()).toEqual([0, 0, 0]);
});

test('two wrong clocks of five that agree with each other are no majority', () => {
  const { advance, start, expiryErrors } = clusterOf([month, month, 0, 0, 0]);
  start(0, 1, 2, 3);
  advance(120_000);
  expect(new Set(expiryErrors())).toEqual(new Set(['none']));
  start(4);
  expect(expiryErrors()).toEqual([0, 0, 0, 0, 0]);
});

test.each([1, 3])('a jump of all %d clocks takes effect only after a minute', (size) => {
  const { at, advance, start, expiryErrors } = clusterOf(Array(size).fill(0));
  start(...Array(size).keys());
  for (let nodeId = 0; nodeId < size; nodeId++) at(nodeId).errorMs = month;
  advance(55_000);
  expect(expiryErrors()).toEqual(Array(size).fill(0));
  advance(10_000);
  expect(expiryErrors()).toEqual(Array(size).fill(month));
});

test('a jump of the monotonic clock ends the confirmation', () => {
  const { advance, start, cutOff, expiryErrors } = clusterOf([0, 0]);
  start(0, 1);
  cutOff(0);
  advance(month, month);
  expect(expiryErrors()).toEqual(['none', 'none']);
});

test('slow responses confirm nothing', () => {
  const { world, advance, start, expiryErrors } = clusterOf([0, 0], 1_000);
  world.roundTripMs = 2_000;
  start(0, 1);
  advance(30_000);
  expect(expiryErrors()).toEqual(['none', 'none']);
});

test('with the comparison turned off, a node trusts its own clock', () => {
  const { start, expiryErrors, skewedOn } = clusterOf([month, 0, 0], 0);
  start(0, 1, 2);
  expect([expiryErrors(), skewedOn(0)]).toEqual([[month, 0, 0], []]);
});
