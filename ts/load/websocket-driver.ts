// The driver for Millrace's WebSocket protocol. It uses the SDK as an application would.
//
// `openReader` opens the kind of consumer that the workload's `delivery` names. A "queue" is a share group. A "page" simulates a
// browser tab: it has its own connection, and a table that shows the latest value of one key. The table is "live" while it is up
// to date, and "stale" otherwise. A "visitor" is a client whose token is limited to one key. With `request`, the consumers are
// servers that reply to each record.

import { randomUUID } from 'node:crypto';
import {
  BatchWriter,
  type Client,
  type Consumer,
  type ConsumerEvent,
  type ConsumerRecord,
  connect,
  type GroupConsumer,
  MillraceError,
  TransactionAbortedError,
} from '@millrace/client';
import { fetch, rawBatches } from '@millrace/client/low-level';
import { retry } from '@millrace/common/async';
import { systemClock } from '@millrace/common/clock';
import { messageOf } from '@millrace/common/result';
import { batchesOf } from '@millrace/protocol/records/batches';
import { absent, RecordScan } from '@millrace/protocol/records/scan';
import {
  type ClientKinds,
  type ClusterFacts,
  clientId,
  closeTimeoutMs,
  commitIntervalMs,
  type Driver,
  type DriverEvents,
  deletedRecordsNote,
  deliveryTimeoutMs,
  type GatewayTarget,
  type OnRecord,
  type Selection,
  type SentBatch,
  sendInTransactions,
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
  readonly #kinds: ClientKinds;
  readonly #clients: Client[] = [];
  /** Members must leave before their group can be deleted. */
  readonly #members: { close(): Promise<void> }[] = [];
  /** Each table's connection, and since when it is not live. */
  readonly #pages: { readonly client: Client; staleSinceMs: number | undefined }[] = [];
  #staleMsMax = 0;
  #sharedClient: Promise<Client> | undefined;
  #connectionsCount = 0;
  #isClosed = false;

  constructor(target: GatewayTarget, events: DriverEvents, kinds: ClientKinds = {}) {
    this.#kinds = kinds;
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
    const { records, next, event } = await this.#retrying(async () => fetch(await this.#shared(), request));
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
    const { delivery, isTransactional, compression = 'none' } = this.#kinds;
    let hasFailed = false;
    const onError = (error: unknown) => {
      hasFailed = true;
      this.#fail(`writing to ${topic}`, error);
    };
    const client = await this.#connect(true);
    if (delivery === 'request') return { newBatch, send: sendAsRequests(client, topic, onError) };
    // The generator limits the bytes in flight.
    const options = { deliveryTimeoutMs, compression, maxBufferedBytes: 2 ** 40 } as const;
    if (isTransactional) {
      const producer = client.producer({ ...options, transactionalId: `${topic}-${randomUUID()}` });
      await producer.initTransactions();
      const transact = (batches: readonly SentBatch[]) =>
        producer.transaction((tx) => {
          for (const { partition, batch } of batches)
            for (const record of recordsIn(topic, partition, batch)) void tx.write(record);
        });
      // Repeating a transaction whose outcome is unknown could duplicate its records.
      const wasAborted = (error: unknown) => error instanceof TransactionAbortedError && error.retriable;
      return { newBatch, send: sendInTransactions((batches) => this.#retrying(() => transact(batches), wasAborted), onError) };
    }
    const callbacks = Array.from({ length: partitionsCount }, (): (() => void)[] => []);
    const producer = client.producer({
      ...options,
      // After a failure, the oldest callback may belong to the batch that failed.
      onDelivery: ({ partition }) => hasFailed || callbacks[partition]?.shift()?.(),
      onError: ({ error }) => onError(error),
    });
    await producer.partitionCount(topic);
    return {
      newBatch,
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
    const client = await this.#connect(key === undefined, this.#loginFor(topic, key));
    const fail = (error: unknown) => this.#fail(`reading ${topic}`, error);
    const note = (error: unknown) => this.#note(error);
    if (key !== undefined && this.#kinds.delivery === 'table') return this.#openPage(client, topic, key, onRecord);
    if (group !== undefined && this.#kinds.delivery === 'request') {
      const server = client.serve({ topic, group, onError: note }, (request) => {
        deliver(request, onRecord);
        return request.value;
      });
      this.#members.push(server);
      server.closed.catch(fail);
      return server.ready();
    }
    if (group !== undefined && this.#kinds.delivery === 'queue') {
      // A new leader has forgotten the locks. It rejects their acknowledgements, and delivers those records again.
      const hasLostLock = (error: unknown) => error instanceof MillraceError && error.code === 'invalid-record-state';
      const onError = (error: unknown) => (isRetriable(error) || hasLostLock(error) ? this.#note(error) : fail(error));
      const queue = client.queue({ group, topics: [topic], from: 'beginning', prefetch: queuePrefetch, onError });
      this.#members.push(queue);
      await queue.ready();
      queue.run({ concurrency: queuePrefetch, eachMessage: (record) => deliver(record, onRecord) }).catch(fail);
      return;
    }
    const onEvent = (event: ConsumerEvent) => {
      // A subscription starts without the partitions whose leaders are slow, and adds them later.
      if (event.type === 'partition-added' || this.#isClosed) return;
      if (event.type === 'partition-failed') this.#note(event.error);
      else if (event.type === 'topic-deleted' || event.type === 'topic-recreated') fail('the topic was deleted');
      else if (event.type === 'offset-out-of-range') this.#events.onNote(deletedRecordsNote);
      else this.#events.onNote(`A consumer received the event "${event.type}" for partition ${event.partition}.`);
    };
    const selection = key === undefined ? { topic, partitions } : { topic, filter: { keys: [key] } };
    const common = { from: 'beginning', onEvent } as const;
    const consumer =
      group === undefined
        ? client.consumer({ ...common, topics: [selection] })
        : client.consumer({ ...common, group, topics: [topic], onError: note, autoCommitIntervalMs: commitIntervalMs });
    if (group !== undefined) this.#members.push(consumer);
    await consumer.ready();
    const delayAfter = (error: unknown) => {
      if (this.#isClosed || !isRetriable(error)) return undefined;
      this.#note(error);
      return readRetryMs;
    };
    retry(systemClock, () => read(consumer, onRecord), delayAfter).catch(fail);
  }

  /** Resolves once the table is live. */
  #openPage(client: Client, topic: string, key: string, onRecord: OnRecord): Promise<void> {
    const page = { client, staleSinceMs: undefined as number | undefined };
    const table = client.table(topic, { filter: { keys: [key] } });
    this.#pages.push(page);
    table.on('change', (change) => {
      const { value = new Uint8Array(), partition = -1, offset = -1 } = table.rows.get(change.key) ?? {};
      onRecord(value, 0, value.length, partition, offset);
    });
    return new Promise((resolve, reject) => {
      table.on('error', (error) => {
        if (this.#pages.includes(page)) this.#fail(`the table of ${topic}`, error);
        reject(error);
      });
      table.on('status', (status) => {
        const nowMs = systemClock.monotonicMs();
        this.#staleMsMax = Math.max(this.#staleMsMax, nowMs - (page.staleSinceMs ?? nowMs));
        page.staleSinceMs = status === 'stale' ? nowMs : undefined;
        if (status === 'live') resolve();
        if (status === 'closed') reject(new Error('the table was closed before it was live'));
      });
    });
  }

  closePages(): number {
    const nowMs = systemClock.monotonicMs();
    for (const { client, staleSinceMs = nowMs } of this.#pages.splice(0)) {
      this.#staleMsMax = Math.max(this.#staleMsMax, nowMs - staleSinceMs);
      client.destroy();
    }
    return this.#staleMsMax;
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await Promise.allSettled(this.#members.splice(0).map((member) => member.close()));
    for (const client of this.#clients.splice(0)) client.destroy();
  }

  /** A visitor logs in with a token of its own, which can read one key. */
  #loginFor(topic: string, key: string | undefined): GatewayTarget['auth'] {
    if (key === undefined || !this.#kinds.hasVisitors) return this.#target.auth;
    if (this.#target.auth === undefined) {
      this.#events.onNote('The visitors had no tokens and no visitor limits. Log in with --user to measure those.');
      return undefined;
    }
    const topics = this.#kinds.delivery === 'table' ? 'readTopics' : 'historyTopics';
    const limits = { subject: `${clientId}-${randomUUID()}`, [topics]: [{ topic, keys: [key] }] };
    return { token: async () => (await (await this.#admin()).issueToken(limits)).token };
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
  #retrying<T>(attempt: () => Promise<T>, mayRetry = isRetriable): Promise<T> {
    const endMs = systemClock.monotonicMs() + deliveryTimeoutMs;
    return retry(systemClock, attempt, (error) =>
      !this.#isClosed && mayRetry(error) && systemClock.monotonicMs() < endMs ? readRetryMs : undefined,
    );
  }

  /** Opens a client. Successive clients prefer successive bootstrap addresses. */
  async #connect(directConnections: boolean, auth = this.#target.auth): Promise<Client> {
    const { bootstrap, ssl = false } = this.#target;
    const first = this.#connectionsCount++ % bootstrap.length;
    const addresses = [...bootstrap.slice(first), ...bootstrap.slice(0, first)];
    const client = await connect(addresses, { clientId, ssl, auth, directConnections, closeTimeoutMs });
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

const newBatch = (size: number) => new BatchWriter(Buffer.allocUnsafe(size));

/** The SDK's transactions and requests take single records. */
function* recordsIn(topic: string, partition: number, batch: BatchWriter) {
  for (const { header } of batchesOf(batch.finish())) {
    for (const scan = new RecordScan(header, batch.records()); scan.next();) {
      const key = scan.keyEnd === absent ? null : scan.bytes.subarray(scan.keyFrom, scan.keyEnd);
      yield { topic, partition, key, value: scan.bytes.subarray(scan.valueFrom, scan.valueEnd) };
    }
  }
}

/**
 * A batch counts as acknowledged once its requests, and the partition's earlier ones, have their replies. Servers echo the value.
 */
function sendAsRequests(client: Client, topic: string, onFailure: (error: unknown) => void): Writer['send'] {
  const latest: Promise<void>[] = [];
  return (partition, batch, onAcknowledged) => {
    // Each reply goes to the partition with its request's number, so that the replies can be read back one partition at a time.
    const replyPartition = Buffer.alloc(4);
    replyPartition.writeInt32BE(partition);
    const headers = [['kafka_replyPartition', replyPartition]] as const;
    const replies = Array.from(recordsIn(topic, partition, batch), async (request) => {
      const { value } = await client.request({ ...request, headers }, { timeoutMs: deliveryTimeoutMs, waitForServer: true });
      if (value === null || Buffer.compare(value, request.value) !== 0) throw new Error('a reply does not match its request');
    });
    latest[partition] = Promise.all([latest[partition], ...replies]).then(() => onAcknowledged());
    latest[partition].catch(onFailure);
  };
}

function deliver({ value, partition, offset }: ConsumerRecord, onRecord: OnRecord): void {
  onRecord(value ?? new Uint8Array(), 0, value?.length ?? 0, partition, offset);
}

async function read(consumer: Consumer | GroupConsumer, onRecord: OnRecord): Promise<void> {
  // Leaving a `for await` loop would close the consumer, which must survive a retriable error.
  const batches = rawBatches(consumer);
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
