import { offset } from '@millrace/protocol/offset';
import { batchOf } from '@millrace/protocol/records/build';
import { BatchHeader, recordsOf } from '@millrace/protocol/records/header';
import { iterateRecords } from '@millrace/protocol/records/iterate';
import { describe, expect, test } from 'vitest';
import { deadLetterTopicConfigs } from '../../../../ts/gateway/share/dead-letters.js';
import { reviewIntervalMs } from '../../../../ts/gateway/share/share-partition.js';
import type { GroupConfig } from '../../../../ts/model/config/group-config.js';
import { recordWork } from '../../../../ts/native/codec.js';
import { storeValues } from '../../../support/gateway/transactional-batches.js';
import { groupId, World } from './world.js';

const topic = 'dlq.t';
const text = (bytes: Uint8Array | null) => bytes && Buffer.from(bytes).toString();

/** A world whose group copies records to a dead-letter topic. The member `one` holds the given records. */
async function worldWith(values: readonly string[], config: Partial<GroupConfig> = {}, hasTopic = true): Promise<World> {
  const world = await World.start({ deadLetterTopic: topic, deadLettersCopyRecords: true, ...config });
  if (hasTopic) addTopic(world);
  for (const value of values) storeValues(world.leader.shard, 0, [{ key: Buffer.from('key'), value: Buffer.from(value) }]);
  if (values.length > 0) await world.fetch('one', { recordsMax: 5000 });
  return world;
}

const addTopic = (world: World) => world.leader.cluster.add(topic, 1, 'fsync', deadLetterTopicConfigs);

function lettersIn({ leader }: World) {
  return leader.shard.partition(1).batches.flatMap(({ bytes }) => {
    const header = BatchHeader.parse(bytes);
    if (!header.ok) throw new Error(header.error);
    return Array.from(iterateRecords(header.value, recordsOf(bytes, header.value)), (record) => {
      if (!record.ok) throw new Error(record.error);
      const { key, value, headers } = record.value;
      return { key: text(key), value: text(value), headers: headers.map(({ name, value }) => [text(name), text(value)]) };
    });
  });
}

const valuesIn = (world: World) => lettersIn(world).map(({ value }) => value);

async function storedOffset(world: World) {
  const described = await world.ask('describeShareOffsets', { groupId });
  return described?.ok ? described.value[0] : undefined;
}

describe('dead letters', () => {
  test("a rejected record and one at its delivery limit get Kafka's headers, and only then are finished", async () => {
    const world = await worldWith(['a', 'b', 'c'], { shareDeliveryCountLimit: 2 });
    await world.acknowledge('one', 0, 0, 'reject');
    await world.acknowledge('one', 1, 1, 'accept');
    await world.acknowledge('one', 2, 2, 'release');
    expect(await world.fetch('one')).toEqual(['c/2']);
    await world.advance(world.config.shareRecordLockDurationMs + 100);
    const headers = (at: string, count: string, message: string) =>
      Object.entries({ topic: 't', partition: '0', offset: at, group: groupId, 'delivery.count': count, message }).map(
        ([name, value]) => [`__dlq.errors.${name}`, value],
      );
    expect(lettersIn(world)).toEqual([
      { key: 'key', value: 'a', headers: headers('0', '1', 'Offset rejected by client.') },
      { key: 'key', value: 'c', headers: headers('2', '2', 'Offset delivery count exceeded the threshold.') },
    ]);
    expect([(await storedOffset(world))?.startOffset, world.leader.events.skippedTotals]).toEqual([3, []]);
  });

  test('by default they have no key and value', async () => {
    const world = await worldWith(['a', 'b'], { deadLettersCopyRecords: false });
    await world.acknowledge('one', 0, 1, 'reject');
    expect(lettersIn(world)).toMatchObject(Array(2).fill({ key: null, value: null }));
  });

  test('none is written before the archiving state is durable', async () => {
    const world = await worldWith(['a']);
    world.isDiskHeld = true;
    expect([await world.acknowledge('one', 0, 0, 'reject'), valuesIn(world)]).toEqual([undefined, []]);
    world.isDiskHeld = false;
    await world.settle();
    expect(valuesIn(world)).toEqual(['a']);
  });

  test("a leader delivers nothing until its metadata has the dead-letter topic that the member's node knows of", async () => {
    const world = await worldWith([], { deadLetterTopic: undefined });
    world.leader.cluster.groupConfigs.apply([{ groupId, configs: { 'errors.deadletterqueue.topic.name': topic } }]);
    storeValues(world.leader.shard, 0, ['a']);
    expect(await world.fetch('one')).toEqual([]);
    world.config = { ...world.config, deadLetterTopic: topic };
    expect(await world.fetch('one')).toEqual(['a/1']);
  });

  test('a failed write is logged and retried without any member, while later records are delivered', async () => {
    const world = await worldWith(['a']);
    world.leader.shard.appendFailure = { error: 'not-enough-replicas' };
    expect(await world.acknowledge('one', 0, 0, 'reject')).toBe('ok');
    storeValues(world.leader.shard, 0, ['b']);
    expect(await world.fetch('one')).toEqual(['b/1']);
    await world.acknowledge('one', 1, 1, 'accept');
    await world.advance(5 * reviewIntervalMs, 5000);
    expect(await storedOffset(world)).toMatchObject({ startOffset: 0, archivingCount: 1 });
    expect(world.logged[0]).toMatchObject({ group: groupId, deadLetterTopic: topic, error: 'not-enough-replicas' });
    world.leader.shard.appendFailure = undefined;
    await world.advance(5100);
    expect([valuesIn(world), (await storedOffset(world))?.startOffset]).toEqual([['a'], 2]);
  });

  test('a new leader writes them instead of delivering their records, and the former leader stops', async () => {
    const world = await worldWith(['a'], {}, false);
    const former = world.leader;
    await world.acknowledge('one', 0, 0, 'reject');
    world.elect();
    addTopic(world);
    expect(await world.fetch('two')).toEqual([]);
    former.cluster.add(topic, 1, 'fsync', deadLetterTopicConfigs);
    await world.advance(5100);
    expect([valuesIn(world), former.shard.partition(1).batches]).toEqual([['a'], []]);
  });

  test.each([
    ['lacks the prefix', 'orders', deadLetterTopicConfigs, "must start with 'dlq.'"],
    ['is not enabled', topic, {}, 'does not accept dead letters'],
  ])('none is written to a topic that %s', async (_name, deadLetterTopic, configs, reason) => {
    const world = await worldWith(['a'], { deadLetterTopic }, false);
    world.leader.cluster.add(deadLetterTopic, 1, 'fsync', configs);
    await world.acknowledge('one', 0, 0, 'reject');
    expect([valuesIn(world), world.logged]).toMatchObject([[], [{ reason: expect.stringContaining(reason) }]]);
  });

  test('none is written to the topic of its own record, where it would be delivered and fail again', async () => {
    const world = await worldWith(['a'], { deadLetterTopic: 't', deadLetterTopicPrefix: '' }, false);
    await world.acknowledge('one', 0, 0, 'reject');
    expect(world.logged).toMatchObject([{ reason: expect.stringContaining('cannot read its own dead-letter topic') }]);
  });

  test.each([true, false])('a missing topic is created only if the broker setting allows it: %s', async (isAllowed) => {
    const world = await worldWith(['a'], { createsDeadLetterTopic: isAllowed }, false);
    await world.acknowledge('one', 0, 0, 'reject');
    expect(valuesIn(world)).toEqual(isAllowed ? ['a'] : []);
  });

  test('a record that is too large, deleted, compacted away or damaged gets only headers', async () => {
    const world = await worldWith(['deleted', 'compacted', 'damaged', 'x'.repeat(800), 'intact']);
    const log = world.leader.shard.partition(0);
    log.batches.splice(0, 2);
    log.logStart = 1;
    log.batches[0]?.bytes.fill(1, -3);
    await world.acknowledge('one', 0, 4, 'reject');
    expect(valuesIn(world)).toEqual([null, null, null, null, 'intact']);
  });

  test('the records of a compressed batch are copied once each, in as many batches as they need', async () => {
    const world = await worldWith([]);
    const values = Array.from({ length: 40 }, (_, index) => `job ${index}`);
    const batch = batchOf(values.map((value) => ({ timestamp: 0, key: null, value: Buffer.from(value) })));
    const compressed = recordWork.recompress(batch, { id: 4, level: 3 });
    world.leader.shard.store(0, values.length, compressed.ok ? compressed.value : new Uint8Array(0));
    world.startFetch('one');
    await world.settle();
    world.startAcknowledge('one', 0, 9, 'reject');
    await world.acknowledge('one', 15, 39, 'reject');
    expect(valuesIn(world)).toEqual([...values.slice(0, 10), ...values.slice(15)]);
    expect(world.leader.shard.partition(1).batches.length).toBeGreaterThan(5);
  });

  test('without a dead-letter topic, records are counted and logged, also those that were waiting for one', async () => {
    const world = await worldWith(['a', 'b', 'c'], {}, false);
    await world.acknowledge('one', 0, 0, 'reject');
    world.config = { ...world.config, deadLetterTopic: undefined };
    await world.advance(200);
    await world.acknowledge('one', 1, 2, 'reject');
    expect(world.leader.events.skippedTotals).toEqual([{ group: groupId, topic: 't', reason: 'rejected', count: 3 }]);
    expect(world.logged.slice(1)).toMatchObject([{ group: groupId, topic: 't', partition: 0, offset: 0 }]);
    expect((await storedOffset(world))?.startOffset).toBe(3);
  });
});

describe('postponed records', () => {
  const hourMs = 3_600_000;

  test('a delay outlasts its member, the closing of the share partition and a new leader', async () => {
    const world = await worldWith(['a']);
    expect(await world.acknowledge('one', 0, 0, 'release', world.leader, hourMs)).toBe('ok');
    await world.advance(3 * reviewIntervalMs, reviewIntervalMs);
    expect([world.leader.host.count, (await storedOffset(world))?.postponedCount]).toEqual([0, 1]);
    world.elect();
    await world.advance(hourMs - 3 * reviewIntervalMs - 1000);
    const fetch = world.startFetch('two', { waitMs: 5000 });
    await world.advance(900, 100);
    expect(fetch.value).toBeUndefined();
    await world.advance(300, 100);
    expect(fetch.value).toMatchObject([{ result: { value: { ranges: [{ first: 0, deliveryCount: 2 }] } } }]);
  });

  test('a waiting member gets a record when its delay ends', async () => {
    const world = await worldWith(['a']);
    await world.acknowledge('one', 0, 0, 'release', world.leader, 1000);
    const fetch = world.startFetch('one', { waitMs: 5000 });
    await world.advance(1200, 100);
    expect(fetch.value).toHaveLength(1);
  });

  test('a state with thousands of ranges is not rewritten without a pause', async () => {
    const world = await worldWith([], { sharePartitionMaxRecordLocks: 4000 });
    storeValues(world.leader.shard, 0, Array(3000).fill('a'));
    await world.fetch('one', { recordsMax: 3000 });
    const acknowledgements = Array.from({ length: 2999 }, (_, at) => ({
      first: offset(at),
      last: offset(at),
      type: 'release' as const,
      delayMs: at % 2 === 0 ? 500 : 1000,
    }));
    world.leader.shares.acknowledge(
      { groupId, memberId: 'one' },
      [{ topicId: world.leader.topicId, partition: 0, acknowledgements }],
      () => undefined,
    );
    const pending = world.startAcknowledge('one', 2999, 2999, 'accept');
    await world.settle();
    expect(pending.value).toBeUndefined();
    await world.advance(30);
    expect(pending.value).toBe('ok');
  });

  test('only a release can have a delay, of at most a day', async () => {
    const world = await worldWith(['a']);
    expect(await world.acknowledge('one', 0, 0, 'accept', world.leader, 1)).toBe('invalid-request');
    expect(await world.acknowledge('one', 0, 0, 'release', world.leader, 24 * hourMs + 1)).toBe('invalid-request');
  });
});
