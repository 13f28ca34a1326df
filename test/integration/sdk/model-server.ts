import type { Dial, TransportEvents } from '@millrace/client/internal/core/connection/transport';
import type { ErrorName } from '@millrace/protocol/errors';
import { durabilities } from '@millrace/protocol/proto/enums';
import type { ClientMessage, ServerMessage, SubscribeRequest } from '@millrace/protocol/proto/generated/messages';
import type { Draft } from '@millrace/protocol/proto/messages';
import { BatchHeader, recordsOf } from '@millrace/protocol/records/header';
import { iterateRecords } from '@millrace/protocol/records/iterate';
import { ModelTopic } from './model-log.js';
import { ModelSession, wireError } from './model-session.js';

/** A fault to inject for one entry of a produce request. */
export interface ProduceFault {
  readonly error: ErrorName;
  readonly isStored: boolean;
}

interface ModelConnection {
  readonly session: ModelSession;
  readonly events: TransportEvents;
  isOpen: boolean;
}

const limits = {
  messageSizeMax: 1 << 20,
  batchSizeMax: 256 * 1024,
  requestsMax: 32,
  produceSizeInFlightMax: 4 << 20,
  subscriptionsMax: 100,
  creditMax: 1 << 20,
  fetchSizeMax: 1 << 20,
  idleMsMax: 60_000,
};

/**
 * An in-process broker that uses the real message codec. It implements client-visible behavior and supports fault
 * injection.
 */
export class ModelServer {
  readonly topics = new Map<string, ModelTopic>();
  /** The types of the admin requests received, which sessions delegate to the server. */
  readonly requests: ClientMessage['body'][] = [];
  readonly subscribeRequests: SubscribeRequest[] = [];
  clusterId = 'model';
  partitionsDefault = 3;
  isAutoCreating = true;
  isUp = true;
  /** 0 stands for no time. */
  nowMs = () => 0;
  /** When true, all messages from the server are dropped. */
  isMute = false;
  /** Called for each entry of a produce request to decide whether to inject a fault. */
  fault: (topic: string, partition: number) => ProduceFault | undefined = () => undefined;
  /** Called for each client message. If it returns true, the message is processed and then the connection is dropped. */
  breaksAfter: () => boolean = () => false;
  /** Like `breaksAfter`, but the connection is dropped before the message is processed. */
  breaksBefore: () => boolean = () => false;
  onMessage: (size: number) => void = () => undefined;
  /** Called for each admin or transaction request. It may return the response. */
  intercept: (message: ClientMessage) => Draft<ServerMessage> | undefined = () => undefined;
  readonly #connections = new Set<ModelConnection>();
  #producers = 0;
  #isPushDue = false;

  readonly dial: Dial = (_url, events) => {
    const wire: ModelConnection = {
      session: new ModelSession(this, (bytes) => this.#deliver(wire, bytes)),
      events,
      isOpen: true,
    };
    this.#connections.add(wire);
    setImmediate(() => (this.isUp ? wire.isOpen && events.onOpen() : this.#dropConnection(wire, 1006)));
    return {
      send: (bytes) => setImmediate(() => this.#receive(wire, bytes)),
      close: () => {
        wire.isOpen = false;
        this.#connections.delete(wire);
      },
    };
  };

  get connectionsCount(): number {
    return this.#connections.size;
  }

  get subscriptionsCount(): number {
    return [...this.#connections].reduce((count, { session }) => count + session.subscriptionsCount, 0);
  }

  topic(name: string): ModelTopic {
    const topic = this.topics.get(name);
    if (topic === undefined) throw new Error(`no topic ${name}`);
    return topic;
  }

  create(name: string, partitions = this.partitionsDefault): ModelTopic {
    const topic = new ModelTopic(partitions);
    this.topics.set(name, topic);
    return topic;
  }

  /** Deletes a topic, and recreates it if `partitions` is given. */
  replace(name: string, partitions?: number): void {
    this.topics.delete(name);
    const topic = partitions === undefined ? undefined : this.create(name, partitions);
    for (const { session } of [...this.#connections]) session.onTopicReplaced(name, topic);
  }

  grow(name: string, partitions: number): void {
    const topic = this.topic(name);
    topic.grow(partitions);
    for (const { session } of [...this.#connections]) session.onPartitionsAdded(name, topic);
  }

  /** Drops all connections, as if the process were killed. Stored data is kept. */
  dropAllConnections(code = 1006): void {
    for (const wire of [...this.#connections]) this.#dropConnection(wire, code);
  }

  goodbye(reconnectAfterMs: number): void {
    this.notify({ goodbye: { reason: 'restart', reconnectAfterMs } });
  }

  /** Sends a message to all connections. */
  notify(message: Draft<ServerMessage>): void {
    for (const { session } of [...this.#connections]) session.send(message);
  }

  allocate(): number {
    return ++this.#producers;
  }

  faultOf(topic: string, partition: number): ProduceFault | undefined {
    return this.fault(topic, partition);
  }

  pushSoon(): void {
    if (this.#isPushDue) return;
    this.#isPushDue = true;
    setImmediate(() => {
      this.#isPushDue = false;
      for (const { session, isOpen } of [...this.#connections]) if (isOpen) session.pushAll();
    });
  }

  welcome() {
    return {
      version: 1,
      server: 'model',
      clusterId: this.clusterId,
      nodeId: 1,
      limits,
      nowMs: this.nowMs(),
    };
  }

  /** The values of all records in a partition, as text and in order. */
  values(name: string, partition: number): readonly string[] {
    return (this.topics.get(name)?.partitions[partition]?.batches ?? []).flatMap(({ bytes }) => {
      const header = BatchHeader.parse(bytes);
      if (!header.ok) throw new Error(header.error);
      const records = [...iterateRecords(header.value, recordsOf(bytes, header.value))];
      return records.map((record) => (record.ok ? new TextDecoder().decode(record.value.value ?? undefined) : record.error));
    });
  }

  #operate(operation: string, { name = '', topic: given = '', partitions = 0, validateOnly = false }): object | ErrorName {
    const topicName = given || name;
    if (operation === 'describeCluster')
      return { clusterId: this.clusterId, controllerId: 1, nodes: [{ nodeId: 1, gateway: 'model:1' }] };
    if (operation === 'describeNode') return { nodeId: 1, version: 'model', isReady: true };
    const isNew = operation === 'createTopic';
    if (isNew && this.topics.has(name)) return 'topic-exists';
    const topic = isNew ? new ModelTopic(partitions || this.partitionsDefault) : this.topics.get(topicName);
    if (topic === undefined) return 'unknown-topic';
    if (isNew && !validateOnly) this.topics.set(name, topic);
    if (operation === 'deleteTopic') this.replace(topicName);
    if (operation === 'createPartitions') this.grow(topicName, partitions);
    const partitionStatuses = description(topicName, topic).partitions;
    const summary = { name: topicName, topicId: Buffer.from(topic.topicIdBytes).toString('hex'), durability: 'fsync' };
    if (operation !== 'describeTopic') return { ...summary, partitionStatuses };
    return {
      ...summary,
      partitions: topic.partitions.map(({ logStart, end }, index) => ({
        ...partitionStatuses[index],
        logStart,
        highWatermark: end,
      })),
      configs: [{ name: 'retention.ms', value: '604800000', source: 'default' }, ...topic.configs],
    };
  }

  administer(message: ClientMessage): Draft<ServerMessage> {
    this.requests.push(message.body);
    const intercepted = this.intercept(message);
    if (intercepted !== undefined) return intercepted;
    switch (message.body) {
      case 'metadata':
        return { metadata: this.#metadata(message.metadata.topics, message.metadata.createMissing) };
      case 'createTopic': {
        const { name, partitions, validateOnly } = message.createTopic;
        if (this.topics.has(name)) return { error: wireError('topic-exists') };
        const topic = new ModelTopic(partitions || this.partitionsDefault);
        if (!validateOnly) this.topics.set(name, topic);
        return { createTopic: { topic: description(name, topic) } };
      }
      case 'admin': {
        const response = this.#operate(message.admin.operation, JSON.parse(new TextDecoder().decode(message.admin.json)));
        return typeof response === 'string'
          ? { error: wireError(response) }
          : { admin: { json: Buffer.from(JSON.stringify(response)) } };
      }
      case 'describeTopic': {
        const topic = this.topics.get(message.describeTopic.name);
        if (topic === undefined) return { error: wireError('unknown-topic') };
        const configs = [{ name: 'retention.ms', value: '604800000' }, ...topic.configs];
        return { describeTopic: { topic: description(message.describeTopic.name, topic), configs } };
      }
      // The model cannot cut batches, so its only page has all of them.
      case 'history': {
        const topic = this.topics.get(message.history.topic);
        if (topic === undefined) return { error: wireError('unknown-topic') };
        const { topicIdBytes: topicId, partitions: logs } = topic;
        const partitions = logs.flatMap(({ batches }, partition) => batches.map(() => partition));
        const batches = Buffer.concat(logs.flatMap((log) => log.batches.map(({ bytes }) => bytes)));
        return { history: { topicId, batches, partitions, ends: logs.map(({ end }) => end) } };
      }
      case 'listOffsets': {
        const { topic: name, at } = message.listOffsets;
        if (!this.topics.has(name)) return { error: wireError('unknown-topic') };
        const offsets = this.topic(name).partitions.map(({ logStart, end }, partition) => ({
          partition,
          offset: at?.where === 'beginning' ? logStart : end,
        }));
        return { listOffsets: { topicId: this.topic(name).topicIdBytes, offsets } };
      }
      default:
        return { error: wireError('invalid-request') };
    }
  }

  #metadata(names: readonly string[], createMissing: boolean) {
    if (createMissing && this.isAutoCreating) for (const name of names) if (!this.topics.has(name)) this.create(name);
    const wanted = names.length === 0 ? [...this.topics.keys()] : names.filter((name) => this.topics.has(name));
    const topics = wanted.map((name) => description(name, this.topic(name)));
    return { clusterId: this.clusterId, controllerId: 1, nodes: [{ nodeId: 1, gateway: 'model:1' }], topics };
  }

  #receive(wire: ModelConnection, bytes: Uint8Array): void {
    if (!wire.isOpen) return;
    this.onMessage(bytes.length);
    if (this.breaksBefore()) {
      this.#dropConnection(wire, 1006);
      return;
    }
    if (this.breaksAfter()) {
      // Process the message, but drop its response.
      wire.isOpen = false;
      wire.session.receive(bytes);
      wire.isOpen = true;
      this.#dropConnection(wire, 1006);
      return;
    }
    wire.session.receive(bytes);
  }

  #deliver(wire: ModelConnection, bytes: Uint8Array): void {
    if (wire.isOpen && !this.isMute) setImmediate(() => wire.isOpen && wire.events.onMessage(bytes));
  }

  #dropConnection(wire: ModelConnection, code: number): void {
    if (!wire.isOpen) return;
    wire.isOpen = false;
    this.#connections.delete(wire);
    setImmediate(() => wire.events.onClose({ code, reason: '' }));
  }
}

function description(name: string, { topicIdBytes, partitions }: ModelTopic) {
  return {
    name,
    topicId: topicIdBytes,
    durability: durabilities.fsync,
    partitions: partitions.map((_, partition) => ({
      partition,
      leaderId: 1,
      leaderEpoch: 1,
      replicas: [1],
      inSyncReplicas: [1],
    })),
  };
}
