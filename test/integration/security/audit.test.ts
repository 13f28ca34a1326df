import type { Failure } from '@millrace/protocol/errors';
import { actions } from '@millrace/protocol/security/actions';
import { expect, test } from 'vitest';
import { AuditWriter, auditLimits } from '../../../ts/gateway/audit/audit-writer.js';
import type { AuditEvent } from '../../../ts/model/security/audit.js';
import { ManualClock } from '../../support/gateway/memory-cluster.js';

const requester = (name: string) => ({ principal: { name, host: '10.0.0.1' }, protocol: 'kafka', request: 'Produce' }) as const;
const denial = (name: string, topic = 't'): AuditEvent => ({
  type: 'denial',
  requester: requester(name),
  action: actions.produce(topic),
});
const change = (details: object): AuditEvent => ({ type: 'change', requester: requester('User:admin'), change: 'test', details });

function newWriter() {
  const clock = new ManualClock();
  const state = { failure: undefined as Failure | undefined, written: 0, dropped: 0 };
  const partitions: Record<string, unknown>[][] = [[], [], []];
  const writer = new AuditWriter({
    nodeId: 1,
    gateway: 0,
    batchSizeMax: 1 << 20,
    clock,
    log: { info: () => undefined },
    count: {
      written: (_, count) => void Object.assign(state, { written: state.written + count }),
      dropped: (_, count) => void Object.assign(state, { dropped: state.dropped + count }),
    },
    append: async (partition, records) => {
      if (state.failure === undefined)
        partitions[partition]?.push(...records.map((each) => JSON.parse(Buffer.from(each).toString())));
      return state.failure;
    },
  });
  const run = async (rounds = 100) => {
    for (let round = 0; round < rounds && writer.isBusy; round++) {
      clock.advance(1000);
      await new Promise(setImmediate);
    }
  };
  return { writer, state, partitions, run };
}

test("one client's flood of denials is cut off and counted, and hides no event of another", async () => {
  const { writer, state, partitions, run } = newWriter();
  const kept = auditLimits.rejections.perSourceMax;
  for (let index = 0; index < 10_000; index++) writer.record(denial('User:mallory'));
  writer.record(denial('User:ann'));
  writer.record(change({}));
  await run();
  expect(partitions[2]?.slice(kept)).toMatchObject([{ principal: 'User:ann' }, { type: 'dropped', count: 10_000 - kept }]);
  expect(partitions[0]).toMatchObject([{ type: 'change', principal: 'User:admin', host: '10.0.0.1', node: 1 }]);
  expect([state.written, state.dropped, writer.isBusy]).toEqual([kept + 2, 10_000 - kept, false]);
});

test('issuing tokens, which needs no permission, cannot flood the changes', async () => {
  const { writer, state, partitions, run } = newWriter();
  for (let index = 0; index < 1000; index++)
    writer.record({ type: 'change', requester: requester('User:ann'), change: 'issue-token', details: {} });
  await run();
  expect([partitions[0], state.written]).toEqual([[], auditLimits.logins.perSourceMax]);
});

test('a flood from many clients is bounded too', async () => {
  const { writer, state, run } = newWriter();
  for (let index = 0; index < 1000; index++) writer.record(denial(`User:${index}`));
  await run();
  expect(state.written).toBe(auditLimits.rejections.perSecondMax);
});

test('while the topic cannot be written the queue stays bounded, and afterwards its events are stored in order', async () => {
  const { writer, state, partitions, run } = newWriter();
  state.failure = { error: 'not-enough-replicas' };
  const padding = Array.from({ length: 15 }, () => 'x'.repeat(500));
  for (let index = 0; index < 1500; index++) writer.record(change({ index, padding }));
  await run(3);
  state.failure = undefined;
  await run();
  const stored = partitions[0]?.filter(({ type }) => type === 'change');
  expect(stored).toMatchObject(Array.from({ length: state.written }, (_, index) => ({ details: { index } })));
  expect(state.written * 7500).toBeLessThan(auditLimits.changes.queuedSizeMax);
  expect(partitions[0]?.filter(({ type }) => type === 'dropped')).toMatchObject([{ count: 1500 - state.written }]);
});

test('a batch that can never be stored is dropped and does not block later ones', async () => {
  const { writer, state, partitions, run } = newWriter();
  state.failure = { error: 'batch-too-large' };
  writer.record(change({ index: 0 }));
  await run(1);
  state.failure = undefined;
  writer.record(change({ index: 1 }));
  await run();
  expect(partitions[0]).toMatchObject([{ details: { index: 1 } }, { type: 'dropped', count: 1 }]);
});

test('long names and large details are shortened', async () => {
  const { writer, partitions, run } = newWriter();
  writer.record(denial('User:ann', 'x'.repeat(1 << 20)));
  writer.record(change({ many: Array(10_000).fill('value') }));
  await run();
  expect(partitions.flat().map((record) => JSON.stringify(record).length < 2000)).toEqual([true, true]);
});
