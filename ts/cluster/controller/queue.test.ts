import { failed, ok } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import { expect, test } from 'vitest';
import { TestCluster } from '../commands/cluster.fixture.js';
import { decodeRecords, type MetadataRecord } from '../metadata/records/record.js';
import { type Command, CommandQueue } from './queue.js';

// This release has one metadata version, so the test makes up a kind of record that needs the next.
const metadataVersionOf = ({ type }: MetadataRecord) => (type === 'group-configs-set' ? 2 : 1);

const sinceVersion2: MetadataRecord = { type: 'group-configs-set', groupId: 'g', configs: { a: 'b' } };

/** Each decision takes `decisionMs`. */
function newQueue(decisionMs: number) {
  const outcomes: string[] = [];
  let nowMs = 0;
  const clock = { monotonicMs: () => nowMs };
  const queue = new CommandQueue({
    capacity: 100,
    clock,
    metadataVersionOf,
    onException: (name) => outcomes.push(`${name} threw`),
  });
  const add = (name: string, decide: Command<number>['decide']) =>
    queue.add({
      name,
      decide: (image) => {
        nowMs += decisionMs;
        return decide(image);
      },
      accept: () => outcomes.push(`${name} ok`),
      reject: ({ error }) => outcomes.push(`${name} ${error}`),
    });
  return { queue, add, outcomes };
}

function submit(max: number, records: readonly MetadataRecord[]) {
  const { image } = new TestCluster(2, () => ({ metadataVersions: { min: 1, max } }));
  const queue = newQueue(0).queue;
  const failures: Failure[] = [];
  queue.add({
    name: 'test',
    decide: () => ok({ records, response: 0 }),
    accept: () => 0,
    reject: (failure) => failures.push(failure),
  });
  return { isWritten: queue.takeBatch(image).content.length > 0, failures };
}

test('a record that a node of the cluster could not read is never written, whichever command produces it', () => {
  expect(submit(1, [sinceVersion2])).toMatchObject({
    isWritten: false,
    failures: [{ error: 'unsupported-version', message: expect.stringMatching(/needs metadata version 2.*uses 1/) }],
  });
  expect(submit(2, [sinceVersion2])).toEqual({ isWritten: true, failures: [] });
  expect(submit(1, [{ type: 'metadata-version-set', version: 2 }, sinceVersion2]).isWritten).toBe(true);
});

test.each([{ a: 'x\ud800' }, { a: `${'x'.repeat(100)}\ud800` }, { '\ud800': 'x' }])(
  'the configs %j are an invalid request, because UTF-8 cannot hold them',
  (configs) => {
    const outcome = submit(2, [{ ...sinceVersion2, configs }]);
    expect(outcome).toMatchObject({ isWritten: false, failures: [{ error: 'invalid-request' }] });
  },
);

const writing =
  (...records: MetadataRecord[]) =>
  () =>
    ok({ records, response: 0 });

test.each<[string, Command<number>['decide']]>([
  ['throws', () => JSON.parse('')],
  ['contradicts the image', writing({ ...sinceVersion2, groupId: 'half' }, { type: 'metadata-version-set', version: 0 })],
  ['writes a record that cannot be read', writing({ type: 'producer-ids-taken', nodeId: 1, end: 2 ** 60 })],
])('a command that %s fails alone, and leaves nothing in the log or the image', (_, decide) => {
  const { image } = new TestCluster(2, () => ({ metadataVersions: { min: 1, max: 2 } }));
  const { queue, add, outcomes } = newQueue(0);
  add('before', writing(sinceVersion2));
  add('bad', decide);
  add('after', ({ groupConfigs }) => (groupConfigs.has('half') ? failed({ error: 'internal' }) : writing()()));
  const batches = [queue.takeBatch(image), queue.takeBatch(image)];
  for (const batch of batches) batch.accept();
  expect(outcomes).toEqual(['bad threw', 'bad internal', 'before ok', 'after ok']);
  expect(decodeRecords(Buffer.concat(batches.map(({ content }) => content)))).toEqual(ok([sinceVersion2]));
});

test('slow commands give up the thread, also if they fail', () => {
  const { queue, add, outcomes } = newQueue(6);
  for (let count = 0; count < 50; count++) add('slow', () => failed({ error: 'invalid-config' }));
  queue.takeBatch(new TestCluster(1).image);
  expect(outcomes).toHaveLength(2);
});
