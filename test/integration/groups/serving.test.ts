import { createMetricsBuffer } from '@millrace/common/metrics/buffer';
import { ok } from '@millrace/common/result';
import { offset } from '@millrace/protocol/offset';
import { expect, test } from 'vitest';
import { coordinatorCounters, coordinatorMetrics } from '../../../ts/coordinator/groups/metrics.js';
import { Replay } from '../../../ts/coordinator/groups/replay.js';
import { Serving } from '../../../ts/coordinator/groups/serving.js';
import { coordinatorDefaults } from '../../../ts/coordinator/groups/settings.js';
import type { CoordinatorLog } from '../../../ts/model/groups/group-ports.js';
import type { GroupRequest, GroupResponse } from '../../../ts/model/groups/group-requests.js';
import { FakeGroupCluster } from '../../support/fake-group-cluster.js';
import { ManualClock } from '../../support/gateway/memory-cluster.js';

const unused = () => {
  throw new Error('unexpected call');
};

function createHarness(isReplicated = false) {
  const clock = new ManualClock();
  let end = 0;
  const log: CoordinatorLog = {
    append: (records, done) => {
      const first = offset(end);
      end += records.length;
      clock.after(0, () => done(ok(first)));
    },
    load: unused,
    close: unused,
  };
  const responses: GroupResponse[] = [];
  const serving = new Serving(
    {
      cluster: new FakeGroupCluster(),
      log,
      isReplicated,
      clock,
      guard: (callback) => callback(),
      settings: { ...coordinatorDefaults, group: { ...coordinatorDefaults.group, initialRebalanceDelayMs: 0 } },
      counters: coordinatorCounters(createMetricsBuffer(coordinatorMetrics)),
      onReply: (_requestId, response) => responses.push(response),
      onNote: () => undefined,
      onFailure: unused,
    },
    new Replay(),
  );
  const send = (request: GroupRequest) => {
    serving.request(responses.length, request, 'member-1');
    clock.advance(50);
    return responses.at(-1);
  };
  return { clock, serving, send, responses };
}

test('after a thread stall, pending heartbeats are processed before members are expired', () => {
  const { clock, send } = createHarness();
  const protocols = [{ name: 'range', metadata: new Uint8Array(1) }];
  const joined = send({
    operation: 'join',
    groupId: 'g',
    memberId: '',
    clientId: 'c',
    clientHost: 'h',
    sessionTimeoutMs: 10_000,
    protocolType: 'consumer',
    protocols,
    requiresKnownMemberId: false,
    canSkipAssignment: false,
  });
  expect(joined).toMatchObject({ ok: true, value: { generationId: 1 } });
  const member = { groupId: 'g', memberId: 'member-1', generationId: 1 };
  expect(send({ operation: 'sync', ...member, assignments: [] })).toMatchObject({ ok: true });
  clock.advance(7_000);
  // When the thread resumes, timers run before sockets are read.
  clock.nowMs += 8_000;
  clock.advance(0);
  expect(send({ operation: 'heartbeat', ...member })).toMatchObject({ ok: true });
  clock.advance(9_000);
  expect(send({ operation: 'heartbeat', ...member })).toMatchObject({ ok: true });
  clock.advance(12_000);
  expect(send({ operation: 'heartbeat', ...member })).toMatchObject({ ok: false });
});

test.each([
  ['a stable offset fetch from a replicated partition waits for an append', true, true, 0],
  ['a fetch that accepts unstable offsets is answered from memory', true, false, 1],
  ['a partition with one replica cannot have another leader, so a stable fetch is answered from memory', false, true, 1],
])('%s', (_name, isReplicated, requiresStable, immediateCount) => {
  const { clock, serving, send, responses } = createHarness(isReplicated);
  const topics = [{ topic: 'orders', partitions: [{ partition: 0, offset: 5, leaderEpoch: -1, metadata: '' }] }];
  expect(
    send({ operation: 'commit', groupId: 'existing', memberId: '', generationId: -1, supportsGroupIdNotFound: true, topics }),
  ).toMatchObject({ ok: true });
  for (const groupId of ['existing', 'missing']) {
    responses.length = 0;
    serving.request(0, { operation: 'fetchOffsets', groupId, topics: undefined, requiresStable }, '');
    expect(responses).toHaveLength(immediateCount);
    clock.advance(50);
    expect(responses).toMatchObject([{ ok: true }]);
  }
});
