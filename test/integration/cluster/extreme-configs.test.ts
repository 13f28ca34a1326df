import { join } from 'node:path';
import { checkTopicConfigs, longMax } from '@millrace/protocol/topic-config';
import { expect, test } from 'vitest';
import { settingsOf } from '../../../ts/model/config/topic-settings.js';
import { DataDirectory, LogStore } from '../../../ts/native/log.js';
import { ensureTopic } from '../../support/catalog.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { lead } from '../../support/roles.mjs';
import { batchOf, clock, EventRecorder, opened, tickUntil } from '../../support/store.js';

// Any client can set these values, so the store must handle everything that the config table accepts.

removeDirectoriesAfterwards();

const longMaxText = String(longMax);
const intMax = '2147483647';

test.each([
  { 'segment.bytes': '14' },
  { 'segment.bytes': intMax, 'segment.ms': longMaxText },
  { 'segment.ms': '1' },
  { 'index.interval.bytes': '0' },
  { 'index.interval.bytes': intMax },
  { 'retention.ms': '0', 'segment.bytes': '14' },
  { 'retention.ms': longMaxText, 'retention.bytes': longMaxText },
  { 'retention.bytes': '0', 'segment.bytes': '14' },
  { 'flush.messages': longMaxText, 'segment.bytes': '14' },
  { 'cleanup.policy': 'compact', 'message.timestamp.type': 'LogAppendTime' },
])('the store works with %j', async (requested) => {
  const data = join(await newDirectory(), 'data');
  const configs = checkTopicConfigs(requested);
  expect(configs.ok).toBe(true);
  const open = () => opened(DataDirectory.open({ data, shards: 1, journalSize: 1 << 20, batchSizeMax: 1 << 20, clock }));
  const directory = open();
  const settings = settingsOf(configs.ok ? configs.value : {}, {});
  const topic = ensureTopic(directory, 't', 1, settings);
  const store = opened(LogStore.open(directory.id, 0, clock));
  const events = new EventRecorder();
  const [handle = -1] = opened(store.createPartitions(0, [{ topic: topic.id, index: 0, config: settings }]));
  lead(store, handle);
  for (let number = 0; number < 20; number++) {
    store.appendLarge(handle, number + 1, batchOf([`value ${number}`], Date.now()));
    tickUntil(store, events, () => events.acks.length + events.rejections.length === number + 1);
  }
  expect(events.rejections).toEqual([]);
  expect(store.close(events)).toBeUndefined();
  directory.close();
  const again = open();
  expect(again.topics()).toEqual([topic]);
  const recovered = opened(LogStore.open(again.id, 0, clock));
  expect(recovered.binding.partitions()[0]).toMatchObject({ end: 20, isDamaged: false });
  recovered.release();
  again.close();
});

test('a topic with max.message.bytes=0 rejects every batch', async () => {
  const data = join(await newDirectory(), 'data');
  const directory = opened(DataDirectory.open({ data, shards: 1, journalSize: 1 << 20, batchSizeMax: 1 << 20, clock }));
  const topic = ensureTopic(directory, 't', 1, settingsOf({ 'max.message.bytes': '0' }, {}));
  const store = opened(LogStore.open(directory.id, 0, clock));
  const events = new EventRecorder();
  const [handle = -1] = opened(store.createPartitions(0, [{ topic: topic.id, index: 0, config: topic.settings }]));
  lead(store, handle);
  store.appendLarge(handle, 1, batchOf(['x']));
  tickUntil(store, events, () => events.rejections.length === 1);
  expect(events.rejections[0]?.code).toBe('too-large');
  store.release();
  directory.close();
});
