import { symlinkSync } from 'node:fs';
import { type Client, connect, text } from '@millrace/client';
import { expect, onTestFinished } from 'vitest';
import { ProcessCluster } from '../../support/cluster-process.mjs';
import { newDirectory } from '../../support/directory.js';
import { FaultyDisk } from '../../support/faulty-disk.mjs';
import { killAll } from '../../support/node-process.mjs';
import { onPath, type RequestPath } from '../../support/request-path.js';

export const patience = { timeout: 60_000, interval: 200 };

/**
 * A checkpoint that finds no space releases the store's reserve of 8 MiB. That must be less than the 5 % of free space at which a
 * node accepts writes, or a filled disk may never be reported as full.
 */
const diskSizeMiB = 200;

/** Three nodes, each on a small disk of its own, and a client. They end with the test. */
export class SmallCluster {
  readonly processes: ProcessCluster;
  readonly disks: readonly FaultyDisk[];
  readonly client: Client;

  private constructor(processes: ProcessCluster, disks: readonly FaultyDisk[], client: Client) {
    this.processes = processes;
    this.disks = disks;
    this.client = client;
  }

  static async start(options: readonly string[] = [], path: RequestPath = 'fast'): Promise<SmallCluster> {
    const processes = await ProcessCluster.plan(await newDirectory(), { options: ['--journal', '8MiB', ...options] });
    const disks = processes.nodeIds.map(() => new FaultyDisk(diskSizeMiB));
    let client: Client | undefined;
    onTestFinished(async () => {
      await client?.destroy();
      killAll();
      for (const disk of disks) await disk.remove();
    });
    for (const [index, disk] of disks.entries()) symlinkSync(disk.path, processes.dataOf(index + 1));
    await Promise.all(processes.nodeIds.map((nodeId) => processes.start(nodeId, onPath(path))));
    client = await connect(processes.gateways);
    return new SmallCluster(processes, disks, client);
  }

  get kafka(): string {
    return this.processes.kafkaAddresses.join();
  }

  /** What each node says about its readiness. */
  async #readiness(): Promise<string[]> {
    const responses = await Promise.all(this.processes.gateways.map((gateway) => fetch(`http://${gateway}/readyz`)));
    return Promise.all(responses.map((response) => response.text()));
  }

  async fullCount(): Promise<number> {
    return (await this.#readiness()).filter((reason) => reason.includes('free up disk space')).length;
  }

  /** Fills every disk to the last byte, as another program would. */
  async fill(): Promise<void> {
    for (const disk of this.disks) disk.fill();
    await expect.poll(() => this.#readiness(), patience).toEqual(Array(3).fill(expect.stringContaining('free up disk space')));
  }

  async empty(): Promise<void> {
    for (const disk of this.disks) disk.empty();
    await expect.poll(() => this.fullCount(), patience).toBe(0);
  }

  /** Writes the values to the partitions of a topic in turn. */
  async write(topic: string, partitionsCount: number, values: readonly string[]): Promise<void> {
    const producer = this.client.producer();
    await Promise.all(values.map((value, index) => producer.send({ topic, partition: index % partitionsCount, value })));
    await producer.close();
  }

  /** Reads `count` committed records as a member of a new group, and waits until the group has committed them. */
  async drain(group: string, topic: string, count: number): Promise<readonly unknown[]> {
    const values: unknown[] = [];
    const consumer = this.client.consumer({ topics: [topic], group, from: 'beginning', valueDeserializer: text.deserialize });
    const running = consumer.run({ eachMessage: ({ value }) => values.push(value) });
    await expect.poll(() => values.length, patience).toBeGreaterThanOrEqual(count);
    await Promise.all([consumer.close(), running]);
    expect(await this.committedCount(group)).toBeGreaterThanOrEqual(count);
    return values.sort();
  }

  async committedCount(group: string): Promise<number> {
    const topics = [...(await this.client.admin.fetchOffsets(group)).values()];
    return topics.flatMap((partitions) => [...partitions.values()]).reduce((sum, { offset }) => sum + offset, 0);
  }
}

export const numbered = (count: number) => Array.from({ length: count }, (_, index) => String(index).padStart(6, '0'));
