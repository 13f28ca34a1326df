import { spawn } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, expect, onTestFinished, test } from 'vitest';
import { freePort } from '../support/cli/command-wrapper.js';
import { removeDirectoriesAfterwards } from '../support/directory.js';
import { killAll } from '../support/node-process.mjs';
import { installedExporter, openGoClient } from './go-clients.js';
import { createTopic, kcat, newNode } from './kafka-clients.js';

// Consumer lag monitors use an old Sarama version to list all groups, their committed offsets and the partitions' end offsets.

removeDirectoriesAfterwards();
afterAll(killAll);

/** Polls until a series with this prefix exists, and returns its value. */
async function metricAt(url: string, series: string): Promise<number> {
  for (;;) {
    const text = await fetch(url).then(
      (response) => response.text(),
      () => '',
    );
    const line = text.split('\n').find((each) => each.startsWith(series));
    if (line !== undefined) return Number(line.slice(line.lastIndexOf(' ') + 1));
    await sleep(200);
  }
}

test('kafka_exporter and the node report the same consumer group lag', async () => {
  const node = await newNode([]);
  await createTopic(node.gateway, 'orders');
  const client = await openGoClient('franz', node.kafka);
  const records = Array.from({ length: 100 }, (_, index) => ({ timestamp: 1, key: null, value: `${index}`, headers: [] }));
  await client.call('produce', { topic: 'orders', partition: 0, records });
  await kcat(node.kafka, ['-X', 'auto.offset.reset=earliest', '-G', 'late', '-c', '40', 'orders']);
  const port = await freePort();
  const address = `127.0.0.1:${port}`;
  const exporter = spawn(await installedExporter(), [`--kafka.server=${node.kafka}`, `--web.listen-address=${address}`]);
  onTestFinished(() => void exporter.kill());
  const exporterUrl = `http://${address}/metrics`;
  expect(await metricAt(exporterUrl, 'kafka_brokers ')).toBe(1);
  expect(await metricAt(exporterUrl, 'kafka_topic_partition_current_offset{partition="0",topic="orders"}')).toBe(100);
  const lag = await metricAt(exporterUrl, 'kafka_consumergroup_uncommitted_offsets_sum{consumergroup="late",topic="orders"}');
  expect([lag, await metricAt(`${node.url}/metrics`, 'millrace_group_lag_records{')]).toEqual([60, 60]);
});
