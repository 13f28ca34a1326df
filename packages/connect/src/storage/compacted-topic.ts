// Connect workers keep their configurations, source offsets and statuses in three compacted topics. This file opens one of them,
// and keeps the latest value of each key in memory, in a table of the SDK that follows the topic.

import { setTimeout } from 'node:timers/promises';
import { type Client, type Isolation, json, type Table } from '@millrace/client';
import { unlessAborted } from '@millrace/common/async';

/** Small segments let compaction keep the topic short, which every worker reads when it starts. */
const topicConfigs = { 'cleanup.policy': 'compact', 'segment.bytes': String(8 * 1024 * 1024), 'segment.ms': '3600000' };
const pollIntervalMs = 20;

/** One of the workers' compacted topics, with one partition and JSON values. */
export class CompactedTopic<Value> {
  readonly name: string;
  readonly table: Table<string, Value>;
  readonly #client: Client;

  private constructor(client: Client, name: string) {
    this.name = name;
    this.table = client.table(name, { valueDeserializer: json.deserialize<Value> });
    this.#client = client;
  }

  static async open<Value>(client: Client, name: string, onError: (error: unknown) => void): Promise<CompactedTopic<Value>> {
    await client.admin.ensureTopic(name, { partitions: 1, configs: topicConfigs });
    const { configs } = await client.admin.describeTopic(name);
    if (configs.some((config) => config.name === 'cleanup.policy' && config.value !== 'compact'))
      throw new Error(`retention would delete the workers' state in the topic ${name}; set its cleanup.policy to compact`);
    const topic = new CompactedTopic<Value>(client, name);
    await topic.table.ready();
    topic.table.on('error', onError);
    return topic;
  }

  record(key: string, value: Value | null) {
    return { topic: this.name, partition: 0, key, value: json.serialize(value) };
  }

  /**
   * Resolves once the table has every transaction that committed before this call. `table.ready` alone stops at the oldest open
   * transaction, which may belong to another task and precede a record that has already been committed.
   */
  async readToEnd(signal: AbortSignal): Promise<void> {
    const end = await this.#endOffset('read_uncommitted', signal);
    while ((await this.#endOffset('read_committed', signal)) < end) await setTimeout(pollIntervalMs, undefined, { signal });
    await unlessAborted(this.table.ready(), signal);
  }

  async #endOffset(isolation: Isolation, signal: AbortSignal): Promise<number> {
    for (;;) {
      const [listed] = await unlessAborted(this.#client.admin.listOffsets(this.name, 'end', [0], { isolation }), signal);
      if (listed !== undefined && listed.error === undefined) return listed.offset;
      if (listed?.error?.retriable === false) throw listed.error;
      await setTimeout(10 * pollIntervalMs, undefined, { signal });
    }
  }
}
