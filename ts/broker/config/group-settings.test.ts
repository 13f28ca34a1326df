import type { TopicId } from '@millrace/protocol/ids';
import { offsetsTopic } from '@millrace/protocol/internal-topics';
import { expect, test } from 'vitest';
import { TestCluster } from '../../cluster/commands/cluster.fixture.js';
import { createInternalTopic } from '../../cluster/commands/create-topic.js';
import { readBrokerConfig } from '../../model/config/broker-config-reader.js';
import { offsetsTopicSettings } from './group-settings.js';

test('creates the offsets topic even when default.replication.factor exceeds the number of nodes', () => {
  const config = readBrokerConfig({ options: { 'default.replication.factor': '3' } });
  if (!config.ok) throw new Error(config.error);
  const request = { ...offsetsTopicSettings(config.value), name: offsetsTopic, topicId: '1'.repeat(32) as TopicId };
  const defaults = { partitions: 1, replicationFactor: 3, partitionsMax: 100 };
  expect(createInternalTopic(new TestCluster(1).image, request, defaults)).toMatchObject({ ok: true });
});
