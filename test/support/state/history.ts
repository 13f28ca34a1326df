// Records what clients do to the keys of a state topic, and checks that against the topic's log. Real clusters and the simulator
// share this file.
//
// Every written value is unique, so a value names its write, and a condition on an offset is a condition on a value.

import { type Client, ConflictError, DeliveryUncertainError, MillraceError, type Producer, text } from '@millrace/client';
import * as lowLevel from '@millrace/client/low-level';

/** Nothing is compacted while a test runs, so the log keeps every write. */
export const stateConfigs = {
  'cleanup.policy': 'compact',
  'key.partitioner': 'murmur2',
  'key.index': 'on',
  'message.timestamp.type': 'LogAppendTime',
  'min.compaction.lag.ms': '600000',
} as const;

/** The value of a key that has no record, or whose latest record is a tombstone. */
export const absent = '';

export interface Operation {
  readonly id: string;
  readonly key: string;
  readonly kind: 'read' | 'plain' | 'conditional' | 'update';
  /** The value that was read or written. */
  value: string;
  /** The value that a write requires the key to have. */
  expected?: string;
  /** `conflict` and `failed` are promises that the write never applies. A write is `uncertain` while it is in flight. */
  outcome: 'ok' | 'conflict' | 'failed' | 'uncertain';
  offset?: number | undefined;
  startMs: number;
  endMs?: number;
}

/** A key's record, as a client has last seen it. */
export type Version = { readonly value: string | null; readonly offset: number } | undefined;

export interface LoggedWrite {
  /** The header `id`, or else the value. */
  readonly id: string;
  readonly key: string;
  readonly value: string;
  readonly offset: number;
}

interface UpdateOptions {
  readonly timeoutMs?: number;
  /** Whether to delete the key. If it is absent, the update changes nothing. */
  readonly deletes?: boolean;
  /** Runs in each attempt, between its read and its write. */
  readonly beforeWrite?: () => unknown;
}

const asText = { valueDeserializer: text.deserialize };

export class StateHistory {
  readonly topic: string;
  readonly operations: Operation[] = [];
  /** How often each kind of error has occurred. */
  readonly errors: Record<string, number> = {};
  #idsCount = 0;

  constructor(topic: string) {
    this.topic = topic;
  }

  /** Returns `failed` if the read has failed in a way that a fault explains. */
  async get(client: Client, key: string): Promise<Version | 'failed'> {
    const startMs = performance.now();
    try {
      const record = await client.get(this.topic, key, asText);
      this.#addRead(key, record?.value, startMs, record?.offset);
      return record;
    } catch (error) {
      if (this.#outcomeOf(error) !== 'failed') throw error;
      return 'failed';
    }
  }

  /** Writes or deletes the key, if its latest record is still `seen`. */
  async sendIf(producer: Producer, key: string, seen: Version, deletes: boolean): Promise<Operation> {
    const write = Object.assign(this.#newWrite('conditional', key, deletes), { expected: seen?.value ?? absent });
    const record = { topic: this.topic, key, value: deletes ? null : write.value, headers: { id: write.id } };
    this.operations.push(write);
    return this.#settle(write, async () => (await producer.send({ ...record, ifOffset: seen?.offset ?? null })).offset);
  }

  /** Each call of the function is a read. Only the last call's result may be written, on the value that this call saw. */
  async update(client: Client, key: string, { deletes = false, beforeWrite, ...options }: UpdateOptions): Promise<Operation> {
    const write = this.#newWrite('update', key, deletes);
    let [attemptsCount, changesNothing] = [0, false];
    const change = async (old: string | null | undefined) => {
      this.#addRead(key, old, write.startMs);
      write.expected = old ?? absent;
      write.value = deletes ? absent : `${write.id}/${++attemptsCount}`;
      changesNothing = deletes && old === undefined;
      if (changesNothing) return undefined;
      await beforeWrite?.();
      return deletes ? null : write.value;
    };
    this.operations.push(write);
    await this.#settle(write, async () => {
      const record = await client.update(this.topic, key, change, { ...asText, ...options, headers: { id: write.id } });
      if ((record?.value ?? absent) !== write.value) throw new Error(`${describe(write)} has resolved with ${record?.value}`);
      return record?.offset;
    });
    if (changesNothing || write.expected === undefined) this.operations.splice(this.operations.lastIndexOf(write), 1);
    return write;
  }

  /** `send` resolves with the offset, if its client reports one. Any failure leaves the outcome open. */
  async writePlain(key: string, deletes: boolean, send: (value: string | null, id: string) => Promise<number | undefined>) {
    const write = this.#newWrite('plain', key, deletes);
    this.operations.push(write);
    const sending = () => send(deletes ? null : write.value, write.id);
    return this.#settle(write, sending, () => 'uncertain');
  }

  /** The number of operations of each kind and outcome, such as `update ok`. */
  counts(): Readonly<Record<string, number>> {
    const counts: Record<string, number> = {};
    for (const { kind, value, expected, outcome } of this.operations) {
      const variant = kind === 'read' ? '' : value === absent ? ' deletion' : expected === absent ? ' creation' : '';
      counts[`${kind}${variant} ${outcome}`] = (counts[`${kind}${variant} ${outcome}`] ?? 0) + 1;
    }
    return counts;
  }

  async readLog(client: Client): Promise<readonly LoggedWrite[]> {
    const log = [];
    for (const { partition } of (await client.admin.describeTopic(this.topic)).partitions) {
      const records = lowLevel.read(client, { topic: this.topic, partition, keyDeserializer: text.deserialize, ...asText });
      for await (const { key, value, offset, headers } of records) {
        const id = headers.find(({ name }) => name === 'id')?.value;
        log.push({ id: id ? Buffer.from(id).toString() : String(value), key: String(key), value: value ?? absent, offset });
      }
    }
    return log;
  }

  #newWrite(kind: Operation['kind'], key: string, deletes: boolean): Operation {
    const id = `${kind}-${this.#idsCount++}`;
    return { id, key, kind, value: deletes ? absent : id, outcome: 'uncertain', startMs: performance.now() };
  }

  #addRead(key: string, value: string | null | undefined, startMs: number, offset?: number): void {
    const id = `read-${this.#idsCount++}`;
    const endMs = performance.now();
    this.operations.push({ id, key, kind: 'read', value: value ?? absent, outcome: 'ok', offset, startMs, endMs });
  }

  async #settle(write: Operation, send: () => Promise<number | undefined>, outcomeOf = this.#outcomeOf): Promise<Operation> {
    try {
      write.offset = await send();
      write.outcome = 'ok';
    } catch (error) {
      write.outcome = outcomeOf(error);
    }
    write.endMs = performance.now();
    return write;
  }

  readonly #outcomeOf = (error: unknown): Operation['outcome'] => {
    if (error instanceof ConflictError) return 'conflict';
    const isUncertain = error instanceof DeliveryUncertainError;
    if (!(error instanceof MillraceError && (error.retriable || isUncertain))) throw error;
    this.errors[error.code] = (this.errors[error.code] ?? 0) + 1;
    return isUncertain ? 'uncertain' : 'failed';
  };
}

const describe = (operation: Operation) => JSON.stringify(operation);

/**
 * Describes each contradiction between the operations and the complete log. The log shows what no read may have seen: a write that
 * applied twice, or after it was rejected, and was then overwritten.
 */
export function findLogViolations(operations: readonly Operation[], log: readonly LoggedWrite[]): readonly string[] {
  return [...new Set([...operations, ...log].map(({ key }) => key))].flatMap((key) => {
    const [own, records] = [operations.filter((each) => each.key === key), log.filter((each) => each.key === key)];
    return [...findWrongWrites(own, records), ...findStaleReads(own, records)];
  });
}

function* findWrongWrites(operations: readonly Operation[], log: readonly LoggedWrite[]): Generator<string> {
  const unlogged = new Map(operations.filter(({ kind }) => kind !== 'read').map((write) => [write.id, write]));
  for (const [index, { id, key, value, offset }] of log.entries()) {
    const [write, previous] = [unlogged.get(id), log[index - 1]?.value ?? absent];
    unlogged.delete(id);
    if (write === undefined) yield `${id} has applied to ${key} at offset ${offset} for the second time, or was never sent`;
    else if (write.outcome === 'conflict' || write.outcome === 'failed') yield `${describe(write)} has applied at ${offset}`;
    else if (write.value !== value || (write.offset ?? offset) !== offset) yield `${describe(write)} is "${value}" at ${offset}`;
    else if ((write.expected ?? previous) !== previous) yield `${describe(write)} has overwritten "${previous}" at ${offset}`;
  }
  for (const write of unlogged.values()) if (write.outcome === 'ok') yield `${describe(write)} is not in the log`;
}

function* findStaleReads(operations: readonly Operation[], log: readonly LoggedWrite[]): Generator<string> {
  const positions = new Map(log.map(({ id }, position) => [id, position]));
  const acknowledged = operations.filter(({ kind, outcome }) => kind !== 'read' && outcome === 'ok');
  for (const read of operations.filter(({ kind }) => kind === 'read')) {
    const earlier = acknowledged.filter(({ endMs = Number.POSITIVE_INFINITY }) => endMs < read.startMs);
    const floor = earlier.reduce((highest, { id }) => Math.max(highest, positions.get(id) ?? -1), -1);
    const position = log.findLastIndex(({ value, offset }) => value === read.value && (read.offset ?? offset) === offset);
    if (position < floor || (position < 0 && read.value !== absent))
      yield `${describe(read)} is not in the log, or is older than ${log[floor]?.id}, which was acknowledged before it began`;
  }
}
