// Topics that may lose acknowledged records. Each has one partition, one consumer, and one producer that sends each number once
// with `acks=1`. It uses the Kafka protocol, because the SDK's writes always wait for all in-sync replicas. These promises
// remain:
//
// 1. The log has only records that were sent, each at most once.
// 2. An acknowledged record is either lost, or at its acknowledged offset and before all records that were sent later.
// 3. A consumer that applies its `truncated` events ends with exactly the final log.
// 4. Only an unclean election removes a record that a consumer has read.

import { setTimeout as sleep } from 'node:timers/promises';
import { json } from '@millrace/client';
import * as lowLevel from '@millrace/client/low-level';
import { systemClock } from '@millrace/common/clock';
import { produce } from '@millrace/protocol/kafka/schema/00-produce';
import { BatchPlan } from '@millrace/protocol/records/build';
import { crc32c } from '@millrace/protocol/records/crc32c';
import { leaderOf, SourceCluster } from '../../ts/kafka-client/cluster.js';
import { oneOf } from './plan.mjs';
import { Progress, type Workload, type WorkloadContext } from './workload.js';

const profile = { clientId: 'acks-1', brokerName: 'broker', requestTimeoutMs: 2000 };
const readOptions = { from: 'beginning', valueDeserializer: json.deserialize<number> } as const;
/** With two replicas of which one may commit alone, two overlapping faults are enough for an unclean election. */
const uncleanConfigs = { 'unclean.leader.election.enable': 'true', 'min.insync.replicas': '1' };

export class LossyTopic implements Workload {
  readonly progress = new Progress();
  readonly topics: readonly string[];
  readonly #topic: 'acks-1' | 'unclean';
  readonly #context: WorkloadContext;
  /** Each record that was sent, by its value. It has an offset once it is acknowledged. */
  readonly #sent: { readonly sentMs: number; offset?: number }[] = [];
  /** The consumer's copy of the log. */
  readonly #consumed: number[] = [];
  #hasStopped = false;

  constructor(topic: 'acks-1' | 'unclean', context: WorkloadContext) {
    [this.#topic, this.topics, this.#context] = [topic, [topic], context];
  }

  async start(): Promise<this> {
    const [{ clients, nodes, watch }, isUnclean] = [this.#context, this.#topic === 'unclean'];
    const replicationFactor = Math.min(isUnclean ? 2 : 3, nodes.length);
    await clients[0].admin.createTopic(this.#topic, {
      partitions: 1,
      replicationFactor,
      configs: isUnclean ? uncleanConfigs : {},
    });
    for (const task of [this.#produce(), this.#consume()]) watch(this.#topic, task);
    return this;
  }

  async findUnfinished(): Promise<string | undefined> {
    const [topic, { clients, report }] = [this.#topic, this.#context];
    if (!this.#hasStopped) return `the producer of ${topic} has not stopped`;
    const log: number[] = [];
    for await (const { offset, value } of lowLevel.read(clients[0], { topic, partition: 0, ...readOptions }))
      this.#append(log, offset, value);
    const at = log.findIndex((value, offset) => value !== this.#consumed[offset]);
    if (at >= 0) return `the consumer of ${topic} has ${this.#consumed[at]} at offset ${at}, but the log has ${log[at]}`;
    if (this.#consumed.length > log.length) return `the consumer of ${topic} has records beyond the log's end at ${log.length}`;
    const lost = this.#sent.filter(({ offset }, value) => offset !== undefined && log[offset] !== value);
    if (lost.length > 0) report.note('clients', `${topic} has lost ${lost.length} records that only a leader had acknowledged`);
    return undefined;
  }

  /** Adds a record to a copy of the log, and checks promises 1 and 2. */
  #append(log: number[], offset: number, read: number | null): void {
    const value = read ?? -1;
    const fail = (kind: string, problem: string) =>
      this.#context.report.onViolation(kind, `${this.#topic} has ${value} at offset ${offset}, ${problem}`);
    const sent = this.#sent[value];
    if (offset !== log.length) fail('log-gap', `but the reader expects offset ${log.length}`);
    else if (sent === undefined || log.includes(value)) fail('invented-record', 'which was never sent or is a duplicate');
    else if ((sent.offset ?? offset) !== offset) fail('reordered-record', `which was acknowledged at ${sent.offset}`);
    else if (sent.offset !== undefined && log.some((other) => other > value)) fail('reordered-record', 'after a later record');
    log.push(value);
  }

  async #produce(): Promise<void> {
    const [topic, { nodes, kafka, random, isProducing }] = [this.#topic, this.#context];
    const clusters = nodes.map(
      (node) => new SourceCluster({ ...kafka, bootstrap: [node.address('kafka')], profile }, systemClock),
    );
    // After an error or a closed connection, the producer asks the next node for the leader.
    const produceUntilFailure = async (cluster: SourceCluster) => {
      const { broker } = leaderOf(await cluster.metadata([topic]), { topic, partition: 0 });
      const connection = cluster.connection(broker);
      for (; isProducing(); await sleep(random.between(1, 800))) {
        const sentMs = performance.now();
        const value = this.#sent.push({ sentMs }) - 1;
        const batch = new BatchPlan([{ timestamp: Date.now(), key: null, value: Buffer.from(String(value)) }]);
        const records = new Uint8Array(batch.size);
        batch.write(records, crc32c);
        const topicData = [{ name: topic, partitionData: [{ index: 0, records }] }];
        const request = { transactionalId: null, acks: 1, timeoutMs: 1500, topicData };
        const { responses } = await connection.request(produce, [9, 9], () => request);
        const response = responses[0]?.partitionResponses[0];
        if (response?.errorCode !== 0) return;
        this.#sent[value] = { sentMs, offset: response.baseOffset };
      }
    };
    for (let turn = 0; isProducing(); await sleep(300))
      await produceUntilFailure(clusters[turn++ % clusters.length] as SourceCluster).catch(() => undefined);
    this.#hasStopped = true;
  }

  async #consume(): Promise<void> {
    const [topic, { clients, random, report }] = [this.#topic, this.#context];
    const name = `record written to and read from ${topic}-0`;
    this.progress.expect(name);
    const consumer = oneOf(random, clients).consumer({
      topics: [topic],
      ...readOptions,
      onEvent: (event) => {
        if (event.type === 'partition-failed') return;
        if (event.type !== 'truncated' || topic !== 'unclean')
          return report.onViolation('client-error', `the consumer of ${topic} got ${JSON.stringify(event)}`);
        report.note('clients', `the consumer of ${topic} is told of a truncation to offset ${event.offset}`);
        this.#consumed.splice(event.offset);
      },
    });
    for await (const { offset, value } of consumer) {
      this.#append(this.#consumed, offset, value);
      this.progress.complete(name, this.#sent[value ?? -1]?.sentMs ?? -1);
    }
  }
}
