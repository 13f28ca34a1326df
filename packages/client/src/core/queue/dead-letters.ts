// Reading a queue's dead letters and sending their records again, for the CLI and the console.

import { messageOf } from '@millrace/common/result';
import type { GroupStatus } from '@millrace/protocol/admin/group-status';
import type { Isolation } from '@millrace/protocol/offset';
import type { Client } from '../client.js';
import type { ConsumerRecord } from '../consumer/batch.js';
import { type FetchOptions, fetchOnce } from '../consumer/fetch.js';

/** A record of a dead-letter topic, and the fields of its `__dlq.errors.` headers. */
export interface DeadLetter {
  readonly record: ConsumerRecord;
  /** Where the record that failed was stored. */
  readonly source: Pick<ConsumerRecord, 'topic' | 'partition' | 'offset'>;
  readonly deliveryCount: string;
  readonly reason: string;
  /** The error of the SDK worker that held the record last. Empty for other workers. */
  readonly error: string;
}

const headerPrefix = '__dlq.errors.';
const textDecoder = new TextDecoder('utf-8', { ignoreBOM: true });

/** Returns undefined unless the record is a dead letter of this group. Several groups may share a dead-letter topic. */
export function parseDeadLetter(record: ConsumerRecord, groupId: string): DeadLetter | undefined {
  const field = (name: string) =>
    textDecoder.decode(record.headers.find((header) => header.name === headerPrefix + name)?.value ?? undefined);
  const topic = field('topic');
  const partition = field('partition');
  const offset = field('offset');
  if (field('group') !== groupId || !/^\d{1,9}$/.test(partition) || !/^\d{1,15}$/.test(offset)) return undefined;
  const source = { topic, partition: Number(partition), offset: Number(offset) };
  return { record, source, deliveryCount: field('delivery.count'), reason: field('message'), error: field('exception') };
}

export interface ResendOptions {
  /** Sends the dead letter's copy if the original record is gone. The copy may lack the headers. */
  readonly allowsMissingHeaders: boolean;
  /** Reports what would be sent, and sends nothing. */
  readonly isDryRun?: boolean;
}

/** What became of a dead letter. `offset` is that of the new record, and is undefined in a dry run. */
export type Resent = { readonly letter: DeadLetter } & (
  | { readonly isSent: true; readonly offset: number | undefined; readonly hasHeaders: boolean }
  | { readonly isSent: false; readonly problem: string }
);

/** How many dead letters are looked up and sent together. Each lookup holds one record batch in memory. */
const chunkLength = 16;

/** Appends the record of each dead letter to its original partition again, in order. A failure affects only that dead letter. */
export async function* resendDeadLetters(
  client: Client,
  group: GroupStatus,
  letters: Iterable<DeadLetter> | AsyncIterable<DeadLetter>,
  options: ResendOptions,
): AsyncGenerator<Resent, void> {
  const producer = client.producer({ lingerMs: 0, deliveryTimeoutMs: 30_000 });
  const send = async (letter: DeadLetter, content: PromiseSettledResult<ConsumerRecord>): Promise<Resent> => {
    if (content.status === 'rejected') return { letter, isSent: false, problem: messageOf(content.reason) };
    const { key, value } = content.value;
    const isOriginal = content.value !== letter.record;
    const own = content.value.headers.filter(({ name }) => isOriginal || !name.startsWith(headerPrefix));
    const headers = own.map(({ name, value: bytes }) => [name, bytes] as const);
    const hasHeaders = isOriginal || own.length > 0;
    const { topic, partition } = letter.source;
    try {
      const stored = options.isDryRun ? undefined : await producer.send({ topic, partition, key, value, headers });
      return { letter, isSent: true, offset: stored?.offset, hasHeaders };
    } catch (error) {
      return { letter, isSent: false, problem: messageOf(error) };
    }
  };
  const sendAll = async (chunk: readonly DeadLetter[]) => {
    const contents = await Promise.allSettled(chunk.map((letter) => contentOf(client, group, letter, options)));
    return Promise.all(contents.map((content, index) => send(chunk[index] as DeadLetter, content)));
  };
  try {
    const chunk: DeadLetter[] = [];
    for await (const letter of letters) if (chunk.push(letter) === chunkLength) yield* await sendAll(chunk.splice(0));
    yield* await sendAll(chunk);
  } finally {
    await producer.close().catch(() => undefined);
  }
}

/** How much newer than its dead letter a record may seem, because its producer's clock is ahead. */
const clockSkewMsMax = 60_000;

/** Returns the record to send: the original, or else the dead letter itself. Throws if neither may be sent. */
async function contentOf(
  client: Client,
  group: GroupStatus,
  letter: DeadLetter,
  options: ResendOptions,
): Promise<ConsumerRecord> {
  const { record: copy, source } = letter;
  // Any producer can write these headers, so they must not direct the caller's permissions at other topics.
  if (!group.partitions.some(({ topic, partition }) => topic === source.topic && partition === source.partition))
    throw new Error(`the group does not read ${source.topic}-${source.partition}, or you may not describe that topic`);
  const hasCopy = copy.key !== null || copy.value !== null;
  const read = async (isolation: Isolation) => {
    const at: FetchOptions = { ...source, maxBytes: 1, isolation };
    const [first] = (await fetchOnce(client.context, at)).records;
    return first?.offset === source.offset ? first : undefined;
  };
  const original = await read('read_committed');
  if (original !== undefined) {
    const isSame = hasCopy
      ? areSame(original.key, copy.key) && areSame(original.value, copy.value)
      : original.timestamp <= copy.timestamp + clockSkewMsMax;
    if (isSame) return original;
    throw new Error(`offset ${source.offset} holds another record: its topic was created again, or the dead letter is forged`);
  }
  if ((await read('read_uncommitted')) !== undefined)
    throw new Error('the original record is not committed: its transaction was aborted, or a transaction is still open');
  if (!hasCopy) throw new Error('the original record is no longer in its topic, and the dead letter has no copy of it');
  if (options.allowsMissingHeaders) return copy;
  throw new Error(
    "the original record is no longer in its topic, so only the dead letter's copy can be sent, which may be without its headers",
  );
}

function areSame(one: Uint8Array | null, other: Uint8Array | null): boolean {
  return one === null || other === null
    ? one === other
    : one.length === other.length && one.every((byte, at) => byte === other[at]);
}
