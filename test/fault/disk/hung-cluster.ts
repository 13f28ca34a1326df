import { symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { connect } from '@millrace/client';
import { expect, onTestFinished } from 'vitest';
import { ProcessCluster } from '../../support/cluster-process.mjs';
import { newDirectory } from '../../support/directory.js';
import { FaultyDisk } from '../../support/faulty-disk.mjs';
import { killAll } from '../../support/node-process.mjs';

/** Shorter than the request timeout of any Kafka client, so a client that is left waiting for the hung node fails the test. */
export const patience = { timeout: 25_000, interval: 100 };

/** Three nodes, the first few of which keep their data and their log on a disk of their own. Node 1 is the controller. */
export async function startOnFaultyDisks(disksCount: number, options: readonly string[] = []) {
  const cluster = await ProcessCluster.plan(await newDirectory(), { options: ['--journal', '8MiB', ...options] });
  const disks = Array.from({ length: disksCount }, () => new FaultyDisk(512));
  onTestFinished(async () => {
    killAll();
    for (const disk of disks) await disk.remove();
  });
  for (const [index, disk] of disks.entries()) symlinkSync(disk.path, cluster.dataOf(index + 1));
  const logOf = (nodeId: number) => (nodeId <= disksCount ? { logFile: join(cluster.dataOf(nodeId), 'node.log') } : {});
  await Promise.all(cluster.nodeIds.map((nodeId) => cluster.start(nodeId, logOf(nodeId))));
  const observer = await connect(cluster.node(3).gateway);
  onTestFinished(() => observer.destroy());
  const partitionOf = async (topic: string) => (await observer.admin.describeTopic(topic)).partitions[0];
  return {
    cluster,
    disks,
    observer,
    /** Creates a topic of one partition that this node leads. */
    async topicLedBy(nodeId: number, configs: Readonly<Record<string, string>> = {}): Promise<string> {
      for (let attempt = 0; ; attempt++) {
        const topic = `led-by-${nodeId}-${attempt}`;
        await observer.admin.createTopic(topic, { partitions: 1, configs });
        if ((await partitionOf(topic))?.leaderId === nodeId) return topic;
      }
    },
    awaitFullIsr: (topic: string) => expect.poll(async () => (await partitionOf(topic))?.inSyncReplicas.length, patience).toBe(3),
  };
}
