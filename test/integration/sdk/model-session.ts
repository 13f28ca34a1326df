import { type ErrorName, errors } from '@millrace/protocol/errors';
import { topicIdOf } from '@millrace/protocol/ids';
import { durabilities, retries } from '@millrace/protocol/proto/enums';
import type {
  ClientMessage,
  FetchRequest,
  FetchResponse,
  Position,
  ServerMessage,
  StartAt,
  SubscribeRequest,
  SubscriptionEvent,
  Welcome,
} from '@millrace/protocol/proto/generated/messages';
import { type Draft, decodeClientMessage, encodeServerMessage, pushFrame } from '@millrace/protocol/proto/messages';
import type { ModelPartition, ModelTopic } from './model-log.js';

/** The parts of the server that a session uses. */
export interface SessionHost {
  readonly subscribeRequests: SubscribeRequest[];
  readonly topics: ReadonlyMap<string, ModelTopic>;
  welcome(): Draft<Welcome>;
  nowMs(): number;
  allocate(): number;
  faultOf(topic: string, partition: number): { readonly error: ErrorName; readonly isStored: boolean } | undefined;
  pushSoon(): void;
  administer(message: ClientMessage): Draft<ServerMessage>;
}

interface SubscribedPartition {
  readonly topicName: string;
  topic: ModelTopic;
  readonly partition: number;
  offset: number;
}

interface Subscription {
  readonly id: number;
  readonly partitions: SubscribedPartition[];
  readonly request: SubscribeRequest;
  credit: number;
}

const pushSizeMax = 4096;

/** One connection to the model server. It responds in order and pushes records as credit allows. It applies no filters. */
export class ModelSession {
  readonly #server: SessionHost;
  readonly #send: (bytes: Uint8Array) => void;
  readonly #subscriptions = new Map<number, Subscription>();
  hasHandshaken = false;

  constructor(server: SessionHost, send: (bytes: Uint8Array) => void) {
    this.#server = server;
    this.#send = send;
  }

  get subscriptionsCount(): number {
    return this.#subscriptions.size;
  }

  receive(bytes: Uint8Array): void {
    const decoded = decodeClientMessage(bytes);
    if (!decoded.ok) throw new Error(`invalid client message: ${decoded.error}`);
    const message = decoded.value;
    if (!this.hasHandshaken && message.body !== 'hello') throw new Error(`${message.body} before hello`);
    const reply = this.#handle(message);
    if (reply !== undefined) this.send({ requestId: message.requestId, ...reply });
    this.pushAll();
  }

  send(message: Draft<ServerMessage>): void {
    this.#send(encodeServerMessage(message));
  }

  /** Notifies the topic's subscriptions that it was deleted or recreated. */
  onTopicReplaced(name: string, topic: ModelTopic | undefined): void {
    for (const subscription of this.#subscriptions.values()) {
      for (const one of subscription.partitions.filter(({ topicName }) => topicName === name)) {
        const base = { subscriptionId: subscription.id, topicId: one.topic.topicIdBytes, partition: one.partition };
        if (topic === undefined) {
          this.send({ event: { ...base, deleted: {} } });
          this.#subscriptions.delete(subscription.id);
          break;
        }
        this.send({ event: { ...base, recreated: { newTopicId: topic.topicIdBytes, offset: 0 } } });
        one.topic = topic;
        one.offset = 0;
      }
    }
    this.pushAll();
  }

  onPartitionsAdded(name: string, topic: ModelTopic): void {
    for (const subscription of this.#subscriptions.values()) {
      if (subscription.request.topic !== name || !subscription.request.includeNewPartitions) continue;
      const known = subscription.partitions.length + subscription.request.excludedPartitions.length;
      for (let partition = known; partition < topic.partitions.length; partition++) {
        subscription.partitions.push({ topicName: name, topic, partition, offset: 0 });
        this.send({ event: { subscriptionId: subscription.id, topicId: topic.topicIdBytes, partition, added: { offset: 0 } } });
      }
    }
  }

  pushAll(): void {
    for (const subscription of this.#subscriptions.values()) {
      for (const one of subscription.partitions) this.#push(subscription, one);
    }
  }

  #push(subscription: Subscription, one: SubscribedPartition): void {
    const partition = one.topic.partitions[one.partition];
    if (partition === undefined || partition.isUnreadable) return;
    if (one.offset < partition.logStart) {
      const offsetOutOfRange = { requestedOffset: one.offset, offset: partition.logStart };
      const base = { subscriptionId: subscription.id, topicId: one.topic.topicIdBytes, partition: one.partition };
      this.send({ event: { ...base, offsetOutOfRange } });
      one.offset = partition.logStart;
    }
    while (subscription.credit > 0 && one.offset < partition.end) {
      const batches = partition.batches.filter(({ next }) => next > one.offset);
      const [first] = batches;
      if (first === undefined) return;
      const selected = [first];
      let size = first.bytes.length;
      for (const batch of batches.slice(1)) {
        if (size + batch.bytes.length > pushSizeMax) break;
        selected.push(batch);
        size += batch.bytes.length;
      }
      const last = selected.at(-1) ?? first;
      const push = {
        topicId: one.topic.topicIdBytes,
        partition: one.partition,
        baseOffset: first.base,
        nextOffset: last.next,
        leaderEpoch: last.leaderEpoch,
        highWatermark: partition.end,
        subscriptionId: subscription.request.tagPushes ? subscription.id : 0,
      };
      this.#send(Uint8Array.from([...pushFrame(push, size), ...selected.flatMap(({ bytes }) => [...bytes])]));
      one.offset = last.next;
      subscription.credit -= size;
    }
  }

  #handle(message: ClientMessage): Draft<ServerMessage> | undefined {
    switch (message.body) {
      case 'hello':
        this.hasHandshaken = true;
        return { welcome: this.#server.welcome() };
      case 'ping':
        return { pong: { nowMs: this.#server.nowMs() } };
      case 'allocateProducer':
        return { allocateProducer: { producerId: this.#server.allocate(), producerEpoch: 0 } };
      case 'produce':
        return { produce: { results: message.produce.entries.map((entry) => this.#produce(entry)) } };
      case 'subscribe':
        return this.#subscribe(message.subscribe);
      case 'fetch':
        return this.#fetch(message.fetch);
      case 'unsubscribe':
        this.#subscriptions.delete(message.unsubscribe.subscriptionId);
        return { unsubscribe: {} };
      case 'credit': {
        const subscription = this.#subscriptions.get(message.credit.subscriptionId);
        if (subscription !== undefined) subscription.credit += message.credit.size;
        return undefined;
      }
      default:
        return this.#server.administer(message);
    }
  }

  #produce({
    topic,
    partition: number,
    batch,
  }: {
    readonly topic: string;
    readonly partition: number;
    readonly batch: Uint8Array;
  }) {
    const fault = this.#server.faultOf(topic, number);
    if (fault !== undefined && !fault.isStored) return { error: wireError(fault.error) };
    const partition = this.#server.topics.get(topic)?.partitions[number];
    if (partition === undefined) return { error: wireError('unknown-topic') };
    const { error, base, isDuplicate } = partition.append(batch);
    this.#server.pushSoon();
    if (fault !== undefined) return { error: wireError(fault.error) };
    if (error !== undefined) return { error: wireError(error) };
    return { baseOffset: base, leaderEpoch: partition.leaderEpoch, durability: durabilities.fsync, isDuplicate };
  }

  #fetch({ topic: name, partition: number, offset, maxBytes, leaderEpoch, topicId }: FetchRequest): Draft<ServerMessage> {
    const topic = this.#server.topics.get(name);
    const partition = topic?.partitions[number];
    if (topic === undefined || partition === undefined) return { error: wireError('unknown-topic') };
    const { logStart: logStartOffset, end: highWatermark, leaderEpoch: epoch } = partition;
    const ends = { topicId: topic.topicIdBytes, logStartOffset, highWatermark, leaderEpoch: epoch };
    if (topicId.length > 0) {
      const { offset: resumeOffset, event } = resolvePosition({ topicId, offset, leaderEpoch, epochs: [] }, topic, partition);
      if (event !== undefined) return { fetch: { ...ends, nextOffset: resumeOffset, ...event } as Draft<FetchResponse> };
    }
    if (offset < logStartOffset) {
      return {
        fetch: { ...ends, nextOffset: logStartOffset, offsetOutOfRange: { requestedOffset: offset, offset: logStartOffset } },
      };
    }
    if (offset > highWatermark) return { error: wireError('offset-out-of-range') };
    const selected: Uint8Array[] = [];
    let size = 0;
    let nextOffset = offset;
    for (const { next, bytes } of partition.batches.filter((batch) => batch.next > offset)) {
      if (selected.length > 0 && size + bytes.length > maxBytes) break;
      selected.push(bytes);
      size += bytes.length;
      nextOffset = next;
    }
    return { fetch: { ...ends, nextOffset, batches: Uint8Array.from(selected.flatMap((bytes) => [...bytes])) } };
  }

  #subscribe(request: SubscribeRequest): Draft<ServerMessage> {
    this.#server.subscribeRequests.push(request);
    const topic = this.#server.topics.get(request.topic);
    if (topic === undefined) return { error: wireError('unknown-topic') };
    const named = new Map(request.partitions.map((one) => [one.partition, one.start]));
    const isAll = request.includeNewPartitions || named.size === 0;
    const numbers = [...new Set([...named.keys(), ...(isAll ? topic.partitions.keys() : [])])].filter(
      (number) => !request.excludedPartitions.includes(number),
    );
    const subscription: Subscription = { id: request.subscriptionId, partitions: [], request, credit: request.credit };
    const events: Draft<ServerMessage>[] = [];
    const others = [...this.#subscriptions.values()].flatMap((other) => (other.request.tagPushes ? [] : other.partitions));
    const isAlreadySubscribed = others.some(
      ({ topicName, partition }) => topicName === request.topic && numbers.includes(partition),
    );
    if (isAlreadySubscribed && !request.tagPushes) return { error: wireError('invalid-request') };
    for (const number of numbers) {
      const partition = topic.partitions[number];
      if (partition === undefined) return { error: wireError('unknown-partition') };
      const start = named.get(number) ?? request.start;
      const { offset, event } = resolveStart(start, topic, partition);
      subscription.partitions.push({ topicName: request.topic, topic, partition: number, offset });
      const base = { subscriptionId: request.subscriptionId, topicId: topic.topicIdBytes, partition: number };
      if (event !== undefined) events.push({ event: { ...base, ...event } });
    }
    this.#subscriptions.set(request.subscriptionId, subscription);
    queueMicrotask(() => {
      for (const event of events) this.send(event);
      this.pushAll();
    });
    const partitions = subscription.partitions.map(({ partition, offset }) => {
      const end = topic.partitions[partition]?.end ?? 0;
      return { partition, offset, highWatermark: end, lastStableOffset: end };
    });
    // Withhold credit until the events that announce the resume position have been sent.
    subscription.credit = 0;
    queueMicrotask(() => {
      subscription.credit = request.credit;
      this.pushAll();
    });
    return { subscribe: { subscriptionId: request.subscriptionId, topicId: topic.topicIdBytes, partitions } };
  }
}

export function wireError(name: ErrorName) {
  const { code, retry, text } = errors[name];
  return { code, text, retry: retries[retry] };
}

interface StartPosition {
  readonly offset: number;
  readonly event?: Draft<SubscriptionEvent>;
}

function resolveStart(start: StartAt | null, topic: ModelTopic, partition: ModelPartition): StartPosition {
  switch (start?.where) {
    case 'beginning':
      return { offset: partition.logStart };
    case 'offset':
      return { offset: start.offset };
    case 'timestampMs':
      return { offset: partition.batches.find(({ maxTimestamp }) => maxTimestamp >= start.timestampMs)?.base ?? partition.end };
    case 'position':
      return resolvePosition(start.position, topic, partition);
    default:
      return { offset: partition.end };
  }
}

function resolvePosition(
  { topicId, offset, leaderEpoch }: Position,
  topic: ModelTopic,
  partition: ModelPartition,
): StartPosition {
  if (topicIdOf(topicId) !== topic.topicId) {
    return { offset: 0, event: { recreated: { newTopicId: topic.topicIdBytes, offset: 0 } } };
  }
  const isTruncated =
    offset > partition.end || (leaderEpoch !== null && (partition.epochBefore(offset) ?? leaderEpoch) !== leaderEpoch);
  if (!isTruncated) return { offset };
  const valid = partition.batches.findLast(({ leaderEpoch: epoch, next }) => epoch <= (leaderEpoch ?? 0) && next <= offset)?.next;
  const resumeOffset = valid ?? partition.logStart;
  return { offset: resumeOffset, event: { truncated: { requestedOffset: offset, offset: resumeOffset } } };
}
