// The driver for Millrace's WebSocket protocol. It uses the SDK as an application would.

import { BatchWriter, type Client, type Consumer, type ConsumerRecord, connect, MillraceError } from '@millrace/client';
import { retry } from '@millrace/common/async';
import { systemClock } from '@millrace/common/clock';
import { messageOf } from '@millrace/common/result';
import {
  type ClusterFacts,
  clientId,
  type Driver,
  type DriverEvents,
  deletedRecordsNote,
  deliveryTimeoutMs,
  type GatewayTarget,
  type OnRecord,
  type Selection,
  type TopicSettings,
  type Topology,
  type Writer,
} from './driver.js';

/** Records that each member of a queue acquires and processes at once. */
const queuePrefetch = 100;
const readRetryMs = 100;
/** Long enough for a client to move to another node's gateway. */
const reconnectMs = 500;

export class WebSocketDriver implements Driver {
  readonly #target: GatewayTarget;
  readonly #events: DriverEvents;
  readonly #clients: Client[] = [];
  /** Members of share groups must leave before their group can be deleted. */
  readonly #queues: { close(): Promise<void> }[] = [];
  #sharedClient: Promise<Client> | undefined;
  #connectionsCount = 0;
  #isClosed = false;

  constructor(target: GatewayTarget, events: DriverEvents) {
    this.#target = target;
    this.#events = events;
  }

  async describeCluster(): Promise<ClusterFacts> {
    const { clusterId, nodes } = await (await this.#admin()).describeCluster();
    return { clusterId, nodesCount: nodes.filter(({ state }) => state === 'active').length };
  }

  async topology(names: readonly string[]): Promise<Topology> {
    const client = await this.#shared();
    await client.waitUntilConnected(reconnectMs);
    const { nodes, topics } = await client.admin.describeCluster();
    const nodeIds = nodes.filter(({ state }) => state !== 'fenced').map(({ nodeId }) => nodeId);
    const leaders = topics
      .filter(({ name }) => names.includes(name))
      .flatMap(({ name, partitions }) =>
        partitions.map(({ partition, leaderId }) => [`${name}-${partition}`, leaderId] as const),
      );
    return { nodeIds, leaders: leaders.filter(([, leaderId]) => nodeIds.includes(leaderId)) };
  }

  async createTopic(name: string, settings: TopicSettings): Promise<boolean> {
    return (await this.#admin()).createTopic(name, settings).then(() => true, ignoring('topic-exists'));
  }

  async topicConfigs(name: string): Promise<ReadonlyMap<string, string>> {
    const { configs, durability, minInSyncReplicas } = await (await this.#admin()).describeTopic(name);
    // The topic's description has these two configs, so they need no permission to describe configs.
    const known = { durability, 'min.insync.replicas': String(minInSyncReplicas) };
    return new Map([...configs.map(({ name, value }) => [name, value] as const), ...Object.entries(known)]);
  }

  offsetAt(topic: string, position: 'beginning' | 'end', partition = 0): Promise<number> {
    return this.#retrying(async () => {
      const [listed] = await (await this.#admin()).listOffsets(topic, position, [partition], { isolation: 'read_uncommitted' });
      if (listed === undefined || listed.error !== undefined)
        throw listed?.error ?? new Error(`${topic} has no partition ${partition}`);
      return listed.offset;
    });
  }

  async fetch(topic: string, partition: number, offset: number, onRecord: OnRecord): Promise<number | undefined> {
    const request = { topic, partition, offset, minBytes: 1, maxWaitMs: 250 };
    const { records, next, event } = await this.#retrying(async () => (await this.#shared()).fetch(request));
    for (const record of records) deliver(record, onRecord);
    return event === undefined ? next.offset : undefined;
  }

  async deleteTopic(name: string): Promise<void> {
    await (await this.#admin()).deleteTopic(name).catch(ignoring('unknown-topic'));
  }

  async deleteGroup(name: string): Promise<void> {
    await (await this.#admin()).deleteGroup(name).catch(ignoring('group-id-not-found'));
  }

  async openWriter(topic: string, partitionsCount: number): Promise<Writer> {
    const callbacks = Array.from({ length: partitionsCount }, (): (() => void)[] => []);
    let hasFailed = false;
    const onError = (error: unknown) => {
      hasFailed = true;
      this.#fail(`writing to ${topic}`, error);
    };
    const producer = (await this.#connect(true)).producer({
      deliveryTimeoutMs,
      // The generator limits the bytes in flight.
      maxBufferedBytes: 2 ** 40,
      // After a failure, the oldest callback may belong to the batch that failed.
      onDelivery: ({ partition }) => hasFailed || callbacks[partition]?.shift()?.(),
      onError: ({ error }) => onError(error),
    });
    await producer.partitionCount(topic);
    return {
      newBatch: (size) => new BatchWriter(Buffer.allocUnsafe(size)),
      send(partition, batch, onAcknowledged) {
        try {
          callbacks[partition]?.push(onAcknowledged);
          void producer.writeBatch(topic, partition, batch);
        } catch (error) {
          onError(error);
        }
      },
    };
  }

  async openReader({ topic, partitions, key, group }: Selection, onRecord: OnRecord): Promise<void> {
    // A filtered subscriber stands for a browser tab, which has one connection.
    const client = await this.#connect(key === undefined);
    const fail = (error: unknown) => this.#fail(`reading ${topic}`, error);
    if (group !== undefined) {
      // A new leader has forgotten the locks. It rejects their acknowledgements, and delivers those records again.
      const hasLostLock = (error: unknown) => error instanceof MillraceError && error.code === 'invalid-record-state';
      const onError = (error: unknown) => (isRetriable(error) || hasLostLock(error) ? this.#note(error) : fail(error));
      const queue = client.queue({ group, topics: [topic], from: 'beginning', prefetch: queuePrefetch, onError });
      this.#queues.push(queue);
      await queue.ready();
      queue
        .run({
          concurrency: queuePrefetch,
          eachMessage: (record) => deliver(record, onRecord),
        })
        .catch(fail);
      return;
    }
    const consumer = client.consumer({
      topics: [key === undefined ? { topic, partitions } : { topic, filter: { keys: [key] } }],
      from: 'beginning',
      onEvent: (event) => {
        // A subscription starts without the partitions whose leaders are slow, and adds them later.
        if (event.type === 'partition-added' || this.#isClosed) return;
        if (event.type === 'partition-failed') this.#note(event.error);
        else if (event.type === 'topic-deleted' || event.type === 'topic-recreated') fail('the topic was deleted');
        else if (event.type === 'offset-out-of-range') this.#events.onNote(deletedRecordsNote);
        else this.#events.onNote(`A consumer received the event "${event.type}" for partition ${event.partition}.`);
      },
    });
    await consumer.ready();
    const delayAfter = (error: unknown) => {
      if (this.#isClosed || !isRetriable(error)) return undefined;
      this.#note(error);
      return readRetryMs;
    };
    retry(systemClock, () => read(consumer, onRecord), delayAfter).catch(fail);
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await Promise.allSettled(this.#queues.splice(0).map((queue) => queue.close()));
    for (const client of this.#clients.splice(0)) client.destroy();
  }

  async #admin() {
    return (await this.#shared()).admin;
  }

  #shared(): Promise<Client> {
    this.#sharedClient ??= this.#connect(false).catch((error: unknown) => {
      this.#sharedClient = undefined;
      throw error;
    });
    return this.#sharedClient;
  }

  /** Repeats `attempt` after retriable errors, for as long as a writer would. */
  #retrying<T>(attempt: () => Promise<T>): Promise<T> {
    const endMs = systemClock.monotonicMs() + deliveryTimeoutMs;
    return retry(systemClock, attempt, (error) =>
      !this.#isClosed && isRetriable(error) && systemClock.monotonicMs() < endMs ? readRetryMs : undefined,
    );
  }

  /** Opens a client. Successive clients prefer successive bootstrap addresses. */
  async #connect(directConnections: boolean): Promise<Client> {
    const { bootstrap, ssl = false, auth } = this.#target;
    const first = this.#connectionsCount++ % bootstrap.length;
    const addresses = [...bootstrap.slice(first), ...bootstrap.slice(0, first)];
    const client = await connect(addresses, { clientId, ssl, auth, directConnections, closeTimeoutMs: 2_000 });
    if (this.#isClosed) client.destroy();
    else this.#clients.push(client);
    client.onConnectionChange(({ status }) => {
      if (status === 'reconnecting') this.#events.onNote('A client lost its connection.');
    });
    return client;
  }

  #note(error: unknown): void {
    if (!this.#isClosed) this.#events.onNote(`A consumer retried: ${messageOf(error)}`);
  }

  #fail(activity: string, error: unknown): void {
    if (!this.#isClosed) this.#events.onFailure(`${activity} failed: ${messageOf(error)}`);
  }
}

function deliver({ value, partition, offset }: ConsumerRecord, onRecord: OnRecord): void {
  onRecord(value ?? new Uint8Array(), 0, value?.length ?? 0, partition, offset);
}

async function read(consumer: Consumer, onRecord: OnRecord): Promise<void> {
  // Leaving a `for await` loop would close the consumer, which must survive a retriable error.
  const batches = consumer.rawBatches();
  for (let next = await batches.next(); next.done !== true; next = await batches.next()) {
    const batch = next.value;
    for (let scan = batch.next(); scan !== undefined; scan = batch.next())
      onRecord(scan.bytes, scan.valueFrom, scan.valueEnd, batch.partition, scan.offset);
  }
}

const isRetriable = (error: unknown) => error instanceof MillraceError && error.retriable;

/** A rejection handler that turns the error with this code into `false`. */
function ignoring(code: MillraceError['code']): (error: unknown) => false {
  return (error) => {
    if (error instanceof MillraceError && error.code === code) return false;
    throw error;
  };
}
