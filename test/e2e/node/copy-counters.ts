// Produces batches of a known size, and reads a node's copy counters.

import { produce } from '@millrace/protocol/kafka/schema/00-produce';
import { BatchPlan } from '@millrace/protocol/records/build';
import { crc32c } from '@millrace/protocol/records/crc32c';
import type { KafkaSocket } from '../../support/kafka/socket.js';
import { currentMetricsOf, totalOf } from '../../support/metrics.js';

export const count = 20;
const valueSize = 10_000;

export function batchOf(number: number, size = valueSize): Uint8Array {
  const plan = new BatchPlan([{ timestamp: number, key: null, value: new Uint8Array(size) }]);
  const batch = new Uint8Array(plan.size);
  plan.write(batch, crc32c);
  return batch;
}

export async function totalsOf(url: string): Promise<(name: string, label?: string) => number> {
  const metrics = await currentMetricsOf(url);
  return (name, label) => totalOf(`millrace_${name}`, metrics, label);
}

export async function produceTo(socket: KafkaSocket, topic: string, batches: readonly Uint8Array[]): Promise<void> {
  for (const records of batches) {
    const topicData = [{ name: topic, partitionData: [{ index: 0, records }] }];
    await socket.request(produce, 9, { acks: -1, timeoutMs: 10_000, topicData });
  }
}
