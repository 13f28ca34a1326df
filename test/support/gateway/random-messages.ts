// Generates the messages of a WebSocket client from the proto files, for fuzzing. Most fields repeat the latest value of that name
// which the client has sent or received, so its messages refer to subscriptions, members, producers and offsets that exist.

import type { ClientMessage } from '@millrace/protocol/proto/generated/messages';
import type { Draft } from '@millrace/protocol/proto/messages';
import { batchOf } from '@millrace/protocol/records/build';
import { attributeBits } from '@millrace/protocol/records/header';
import { partitionOfKey } from '@millrace/protocol/records/murmur2';
import { type VisitorLimits, visitorLimitNames } from '@millrace/protocol/security/visitor';
import protobuf from 'protobufjs';
import { loadProtocol } from '#protocol-types';
import type { Random } from '../../fault/crash/kill/random.mjs';
import { keptTopics, type StateMemory } from './state-memory.js';

const bodies = loadProtocol().root.lookupType('ClientMessage').oneofs['body']?.fieldsArray ?? [];

export const requestNames = bodies.map(({ name }) => name).filter((name) => name !== 'credit');
export const topicPrefix = 'fuzz-';
export const topicKinds = { plain: undefined, state: 'state', jobs: 'jobs' } as const;
export const partitionsCount = 3;
/** A visitor may use the keys that start with `own/`. */
const keys = ['own/a', 'own/b', 'other/a'];

/** A client stays with one of these for a while, and starts with its first messages. */
const conversations = [
  'subscribe produce credit credit subscribe listOffsets unsubscribe',
  'openTable produce syncTable credit openTable unsubscribe',
  'openTable credit credit syncTable openTable credit produce unsubscribe',
  'getRecord writeRecord getRecord writeRecord writeRecord history fetch produce',
  'history history history produce',
  'allocateProducer produce produce listOpenTransactions importBatches',
  'initTransactions produce sendOffsets endTransaction fetchOffsets',
  'joinGroup groupHeartbeat commitOffsets commitProgress findServer fetchOffsets leaveGroup',
  'joinQueue produce acquire queueHeartbeat acknowledge acquire leaveQueue',
  'metadata createTopic describeTopic admin deleteRecords ping refreshLogin',
].map((names) => names.split(' '));

const stateTopics = [`${topicPrefix}state`, ...Object.values(keptTopics)];
const topics = [...[...Object.keys(topicKinds), 'new'].map((name) => topicPrefix + name), ...Object.values(keptTopics)];
const hostileTexts = [
  '',
  'secret',
  '__consumer_offsets',
  '__proto__',
  '../x',
  'é\0',
  '(a+)+$',
  'x'.repeat(300),
  'y'.repeat(40_000),
];
const hostileNumbers = [0, 1, 255, 2 ** 31 - 1, 2 ** 31, 2 ** 32 - 1, 2 ** 32, 2 ** 48, Number.MAX_SAFE_INTEGER];
/** Fields that a sensible client leaves out of most messages. */
const rareFields =
  /^(pattern|assignor|moved|instanceId|current|checkpoint|before|deadLetterTopic|configs|headers|leaderEpoch|epochs|excl|resent|is[A-BD-Z]|valid|withdr|sample|minDur|acks)/;
/** The names under which the node sends what a field repeats. */
const sources: Readonly<Record<string, string>> = { acknowledgedSequence: 'sequence', ifOffset: 'baseOffset', name: 'topic' };

/** Returns the limits of a visitor's token, of which about a third are extreme. */
export function randomLimits(random: Random): Partial<VisitorLimits> {
  const values = [1, 1, 2, 7, 1000, 2 ** 31, 2 ** 32, Number.MAX_SAFE_INTEGER];
  return Object.fromEntries(visitorLimitNames.filter(() => random.chance(0.35)).map((name) => [name, random.pick(values)]));
}

export class RandomMessages {
  readonly #random: Random;
  /** The share of fields that get a value at or beyond a limit. */
  readonly #hostility: number;
  readonly #state: StateMemory;
  readonly #latest = new Map<string, unknown>();
  #conversation: readonly string[] = [];
  #step = 0;
  #sequence = 0;

  constructor(random: Random, token: string, state: StateMemory) {
    this.#random = random;
    this.#state = state;
    this.#hostility = random.pick([0, 0.02, 0.15]);
    this.#latest.set('token', token);
  }

  next(): Draft<ClientMessage> {
    const random = this.#random;
    if (this.#step === 0 || random.chance(0.06)) this.#startConversation();
    const planned = this.#conversation[this.#step++] ?? random.pick(this.#conversation);
    const body = bodies.find(({ name }) => name === planned && !random.chance(this.#hostility)) ?? random.pick(bodies);
    if (/^(subscribe|openTable)$/.test(body.name) && random.chance(0.8))
      this.#latest.set('subscriptionId', random.between(1, 1000));
    const message = { [body.name]: this.#message(body.resolvedType as protobuf.Type) };
    return random.chance(0.1 + 2 * this.#hostility) ? message : this.#state.complete(message);
  }

  #startConversation(): void {
    this.#conversation = this.#random.pick(conversations);
    this.#step = 0;
    if (this.#random.chance(0.2)) return;
    // Otherwise the names and IDs of the last conversation are used where they do not belong.
    for (const name of this.#latest.keys()) if (name !== 'token') this.#latest.delete(name);
    const [first] = this.#conversation;
    if (first === 'getRecord' || (/^(openTable|history)$/.test(first ?? '') && this.#random.chance(0.7)))
      this.#latest.set('topic', this.#random.pick(stateTopics));
  }

  /** Remembers the fields of a message from the node. */
  learn(message: object): void {
    for (const [name, value] of Object.entries(message)) {
      if (name === 'producerEpoch') this.#sequence = 0;
      if (typeof value === 'object' && value !== null && !(value instanceof Uint8Array)) this.learn(value);
      else if (!/^(batch|batches|json|name|value|\w+Ms)$/.test(name) && !`${value}`.startsWith('__'))
        this.#latest.set(name, value);
    }
  }

  #message({ name, fieldsArray, oneofsArray }: protobuf.Type): object {
    const random = this.#random;
    if (name === 'AdminRequest' && !random.chance(this.#hostility)) return this.#adminRequest();
    if (name === 'StartAt' && this.#conversation[0] === 'joinQueue' && random.chance(0.8)) return { beginning: {} };
    const chosen = oneofsArray.map((oneof) => random.pick(oneof.fieldsArray));
    const isSent = (field: protobuf.Field) => {
      if (field.map || (field.partOf !== null && !chosen.includes(field))) return false;
      if (field.name === 'transactionalId' && name === 'ProduceRequest') return this.#conversation[0] === 'initTransactions';
      return random.chance(
        rareFields.test(field.name) ? 0.05 + this.#hostility : field.partOf?.isProto3Optional ? 0.5 : 1 - this.#hostility,
      );
    };
    const contentOf = (field: protobuf.Field) => {
      const count = random.chance(this.#hostility) ? random.pick([0, 2, 5]) : 1;
      return field.repeated ? Array.from({ length: count }, () => this.#value(field)) : this.#value(field);
    };
    return Object.fromEntries(fieldsArray.filter(isSent).map((field) => [field.name, contentOf(field)]));
  }

  #value({ name, type, resolvedType, repeated, parent }: protobuf.Field): unknown {
    const random = this.#random;
    if (resolvedType instanceof protobuf.Type) return this.#message(resolvedType);
    if (type === 'bool') return random.chance(0.5);
    if (resolvedType !== null) return random.between(0, random.chance(this.#hostility) ? 9 : 1);
    if (random.chance(this.#hostility)) {
      if (type === 'string') return random.pick(hostileTexts);
      if (type === 'bytes') return Uint8Array.from({ length: random.pick([0, 1, 16, 61, 2000]) }, () => random.between(0, 255));
      // A long wait would only hold up the session.
      if (!/^(maxWait|timeout)Ms$/.test(name)) return random.pick(hostileNumbers.filter((n) => type === 'uint64' || n < 2 ** 32));
    }
    if (name === 'name' && parent?.name.includes('Header')) return Buffer.from('h');
    return this.#recall(repeated ? name.replace(/(?<=ix)es$|s$/, '') : (sources[name] ?? name), type);
  }

  #recall(name: string, type: string): unknown {
    const known = this.#latest.get(name);
    const fits = type === 'bytes' ? known instanceof Uint8Array : typeof known === (type === 'string' ? 'string' : 'number');
    const value = fits && !/^(batch|batches|writeId|type|credit|size|\w+Ms)$/.test(name) ? known : this.#invent(name, type);
    this.#latest.set(name, value);
    return value;
  }

  #invent(name: string, type: string): unknown {
    const random = this.#random;
    const unique = () =>
      random
        .between(0, 2 ** 30)
        .toString(36)
        .padStart(22, 'a');
    if (name === 'topic') return random.pick(topics);
    if (/^(groupId|transactionalId)$/.test(name)) return `${topicPrefix}${this.#conversation[0]}-${random.between(0, 5)}`;
    if (type === 'string') return unique();
    if (name.startsWith('batch')) return this.#batch();
    if (/^(key|prefix|value)$/.test(name)) return Buffer.from(random.pick(keys).slice(0, name === 'prefix' ? 3 : undefined));
    if (type === 'bytes') return new Uint8Array();
    if (name === 'partition') return partitionOfKey(this.#recall('key', 'bytes') as Uint8Array, partitionsCount);
    if (name === 'timestampMs') return Date.now();
    if (/^(credit|size|maxBytes)$/.test(name)) return random.pick([1, 4096, 1 << 20]);
    if (/^(maxWait|interval|turn|delay|sample)Ms$/.test(name)) return random.pick([0, 10, 200]);
    if (name.endsWith('Ms')) return 3000;
    return /^(limit|max\w+|version|type)$/.test(name) ? random.pick(name === 'type' ? [1, 2, 3, 4] : [1, 1, 20]) : 0;
  }

  #batch(): Uint8Array {
    const random = this.#random;
    const record = { timestamp: Date.now(), key: this.#recall('key', 'bytes') as Uint8Array };
    const value = () => (random.chance(0.1) ? null : Buffer.alloc(random.pick([1, 100, 100, 20_000]), '1'));
    const records = Array.from({ length: random.between(1, 4) }, () => ({ ...record, value: value() }));
    const [producerId, producerEpoch] = ['producerId', 'producerEpoch'].map(
      (name) => this.#latest.get(name) as number | undefined,
    );
    const [first] = this.#conversation;
    if (producerId === undefined || (first !== 'allocateProducer' && first !== 'initTransactions')) return batchOf(records);
    const attributes = first === 'initTransactions' ? attributeBits.transactional : 0;
    const baseSequence = this.#sequence;
    if (random.chance(0.9)) this.#sequence += records.length;
    return batchOf(records, {
      producerId: BigInt(producerId),
      producerEpoch: (producerEpoch ?? 0) % 32_768,
      baseSequence,
      attributes,
    });
  }

  #adminRequest(): object {
    const random = this.#random;
    const [topic, group, id] = [this.#recall('topic', 'string'), this.#recall('groupId', 'string'), random.pick(keys)];
    const [operation, parameters] = random.pick<[string, object]>([
      ['changeSchedule', { topic, jobs: [{ id, record: { key: id, value: 1 }, delayMs: random.between(0, 500) }] }],
      ['changeSchedule', { topic, cancel: [id] }],
      ['alterTopicConfigs', { topic, set: { 'segment.bytes': '1048576', 'retention.ms': random.pick(['1000', '60000']) } }],
      ['createPartitions', { topic, partitions: partitionsCount + 1 }],
      ['deleteTopic', { topic }],
      ['describeGroup', { group }],
      ['deleteGroup', { group }],
    ]);
    return { operation, json: Buffer.from(JSON.stringify(parameters)) };
  }
}
