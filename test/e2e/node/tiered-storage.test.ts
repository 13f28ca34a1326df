import { type Client, connect } from '@millrace/client';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { commandsAt } from '../../support/cli/command.js';
import { runInProcess } from '../../support/cli/in-process.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { eventually } from '../../support/kafka/cluster.js';
import { metricsOf, totalOf } from '../../support/metrics.js';
import { killAll, type RunningNode, startNode } from '../../support/node-process.mjs';

// A node whose bucket is unreachable. test/conformance/tiered-*.test.ts use a real S3 server.

const tiered = { 'remote.storage.enable': 'true', 'segment.bytes': '100', 'local.retention.bytes': '0' };
let node: RunningNode;
let client: Client;

removeDirectoriesAfterwards();
beforeAll(async () => {
  vi.stubEnv('AWS_ACCESS_KEY_ID', 'key').stubEnv('AWS_SECRET_ACCESS_KEY', 'secret');
  const bucket = ['--remote-storage', 's3://bucket', '--remote-storage-endpoint', 'http://127.0.0.1:1'];
  node = await startNode(await newDirectory(), [...bucket, '--remote-log-manager-task-interval-ms', '20']);
  client = await connect(node.gateway);
});
afterAll(async () => {
  vi.unstubAllEnvs();
  await client?.destroy();
  killAll();
});

test('a tiered topic cannot be compacted, keep more locally than in all, or stop being tiered', async () => {
  const compacted = { ...tiered, 'cleanup.policy': 'compact' };
  await expect(client.admin.createTopic('rules', { configs: compacted })).rejects.toThrow('unsupported for compacted topics');
  await client.admin.createTopic('rules', { configs: tiered });
  const alter = (key: string, value: string | null) => client.admin.alterTopicConfigs('rules', { [key]: value });
  await expect(alter('cleanup.policy', 'compact,delete')).rejects.toThrow('unsupported for compacted topics');
  await expect(alter('local.retention.ms', '-1')).rejects.toThrow('must not exceed retention.ms');
  for (const value of ['false', null])
    await expect(alter('remote.storage.enable', value)).rejects.toThrow('cannot be turned off');
});

test('without the bucket, records stay on disk and the node says why, while DeleteRecords and retention still work', async () => {
  const topic = 'waiting';
  const usage = async () => (await client.admin.describeTopic(topic)).usage[0];
  await client.admin.createTopic(topic, { partitions: 1, configs: tiered });
  const producer = client.producer();
  for (const value of 'abcde') await producer.send({ topic, value });
  await eventually(async () => {
    expect(node.log.join('\n')).toMatch(/tiered storage could not upload a segment.*cannot reach http:\/\/127.0.0.1:1/);
    const metrics = await metricsOf(node.url);
    expect(totalOf('millrace_tier_errors_total', metrics, 'unreachable')).toBeGreaterThan(0);
    expect(totalOf('millrace_tier_upload_lag_bytes', metrics)).toBe(4 * 69);
  });
  expect(await usage()).toMatchObject({ logStartOffset: 0, segments: 5 });
  expect(await commandsAt(node.gateway, [], runInProcess).out(['topic', 'describe', topic])).toMatch(
    /local size +local start +remote size +upload lag\n.* 345 B +0 +0 B +276 B\n/,
  );
  await client.admin.deleteRecords(topic, 0, 2);
  expect(await usage()).toMatchObject({ logStartOffset: 2 });
  await expect(client.admin.deleteRecords(topic, 0, 6)).rejects.toMatchObject({ code: 'offset-out-of-range' });
  await client.admin.alterTopicConfigs(topic, { 'retention.bytes': '1' });
  await eventually(async () => expect(await usage()).toMatchObject({ logStartOffset: 4 }));
});
