// Compares the replicas' segment files at the end of a run.

import { readFileSync } from 'node:fs';
import type { TopicDetails } from '@millrace/client';
import { BatchHeader, hasValidCrc } from '@millrace/protocol/records/header';
import { segmentBatches, segmentFiles } from '../support/bit-rot.mjs';
import { table } from '../support/transactions/workload.mjs';
import type { SimulatedNode } from './nodes.js';
import type { Report } from './report.js';
import { onDisk } from './runtime/files.js';
import { kernel } from './runtime/kernel.js';

/**
 * Checks the files of the stopped nodes from each partition's log start on. Every batch must be intact. The replicas must be
 * equal byte for byte, unless the topic is compacted: each replica runs its own cleaner. As in Kafka, a deletion that a change of
 * leader has interrupted may have reached only some replicas, so the records that it asked for are not compared.
 */
export function compareReplicas(
  topic: TopicDetails,
  nodes: readonly SimulatedNode[],
  report: Report,
  deletedBelow: (name: string) => number,
): void {
  const isCompacted = topic.name.startsWith('__') || topic.name === table.topic;
  for (const { partition, replicas } of topic.partitions) {
    const name = `${topic.name}-${partition}`;
    const { logStartOffset: logStart = 0, highWatermark = 1 } = topic.usage.find((usage) => usage.partition === partition) ?? {};
    const logs = nodes
      .filter(({ id }) => replicas.includes(id))
      .map(({ id, disk, directories }) => {
        const files = () => directories.flatMap(segmentFiles).filter((file) => file.includes(`/${topic.topicId}-${partition}/`));
        const batches = onDisk(disk, () => files().flatMap(readBatches)).filter((batch) => {
          const header = BatchHeader.parse(batch);
          if (header.ok && header.value.lastOffset < logStart) return false;
          if (!header.ok || !hasValidCrc(batch, header.value, kernel.crc32c))
            report.onViolation('damaged-replica', `${name}: node ${id} has a damaged batch at ${batch.readBigInt64BE()}`);
          return !header.ok || header.value.lastOffset >= deletedBelow(name);
        });
        return { id, bytes: Buffer.concat(batches) };
      });
    const hasRecords = highWatermark > Math.max(logStart, deletedBelow(name));
    if (!isCompacted && logs.some(({ bytes }) => (hasRecords && bytes.length === 0) || !bytes.equals(logs[0]?.bytes ?? bytes)))
      report.onViolation(
        'replicas-differ',
        `${name}: ${logs.map(({ id, bytes }) => `node ${id} has ${bytes.length} bytes from offset ${bytes.length > 0 ? bytes.readBigInt64BE() : logStart}`)}; the log starts at ${logStart}`,
      );
  }
}

function readBatches(file: string): Buffer[] {
  const bytes = readFileSync(file);
  return segmentBatches(file).map(({ position, size }) => bytes.subarray(position, position + size));
}
