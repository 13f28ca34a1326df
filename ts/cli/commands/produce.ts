import type { Readable } from 'node:stream';
import type { Acks, Client } from '@millrace/client';
import type { ExitReason } from '../../model/exit-codes.js';
import { clientOptions } from '../client/bootstrap.js';
import { withClient } from '../client/client-session.js';
import { parsePair } from '../client/pairs.js';
import { withProgress } from '../client/progress.js';
import { checkedPartition, getOrCreateTopic } from '../client/topics.js';
import { defineCommand, type Invocation, type Terminal } from '../command.js';
import { chunksOf, InputError, sizeOfInput } from '../input.js';
import { type LineFormat, lineReader } from '../produce/line-formats.js';
import { LineSplitter } from '../produce/lines.js';
import { RecordBatcher } from '../produce/record-batcher.js';
import { Tally } from '../produce/tally.js';
import { registryOf } from '../schema/arguments.js';
import { UsageError } from '../usage-error.js';

const acksNames: Readonly<Record<string, Acks>> = { '0': 'none', '1': 'leader', all: 'all' };

/** Maximum batch size, unless the topic's `max.message.bytes` is lower. */
const defaultBatchSize = 256 << 10;
const bufferSizeMax = 16 << 20;

const options = {
  key: { kind: 'text', short: 'k', value: 'K', help: 'key for all records; records with the same key go to the same partition' },
  'key-separator': {
    kind: 'text',
    short: 'K',
    value: 'S',
    help: 'split each line at the first S into key and value; a line without S has no key',
  },
  partition: {
    kind: 'count',
    short: 'p',
    value: 'N',
    help: 'partition for all records (default: by key; without a key, each batch goes to the next partition)',
  },
  header: { kind: 'list', short: 'H', value: 'k=v', help: 'header to add to all records' },
  acks: {
    kind: 'choice',
    choices: ['0', '1', 'all'],
    default: 'all',
    help: 'acknowledgement to wait for: none (0), the leader (1) or all replicas',
  },
  compression: {
    kind: 'choice',
    short: 'z',
    choices: ['none', 'gzip', 'snappy', 'lz4', 'zstd'],
    default: 'none',
    help: 'codec for the batches',
  },
  json: {
    kind: 'flag',
    short: 'j',
    help: 'read one JSON object per line, as printed by consume --json: key, value, headers, timestamp, partition',
  },
  subject: { kind: 'text', value: 'SUBJECT', help: "read each value as JSON, and encode it with this subject's latest schema" },
  'key-subject': { kind: 'text', value: 'SUBJECT', help: 'the same for keys' },
  message: { kind: 'text', value: 'NAME', help: 'the Protobuf message of --subject (default: the first in its file)' },
  ...clientOptions,
} as const;

type Options = Invocation<typeof options>['options'];

export const command = defineCommand({
  summary: 'Send each line of stdin to a topic as a record',
  example: 'seq 1000 | millrace produce numbers',
  positionals: [{ name: 'TOPIC', help: "topic name; the topic is created with the node's defaults if it does not exist" }],
  options,
  run({ options: flags, positionals: [topic = ''] }, terminal) {
    const format = parseLineFormat(flags);
    return withClient(flags, terminal, async (client, addresses) => {
      const serializerOf = (subject: string | undefined, messageName?: string) =>
        subject === undefined ? undefined : registryOf(addresses).serializer({ subject, messageName, json: true });
      const serializers = {
        key: await serializerOf(flags['key-subject']),
        value: await serializerOf(flags.subject, flags.message),
      };
      return produce(client, topic, { ...format, serializers }, flags, terminal);
    });
  },
});

function parseLineFormat(flags: Options): LineFormat {
  const { key, 'key-separator': separator, json } = flags;
  if (key !== undefined && separator !== undefined) throw new UsageError('--key and --key-separator cannot be used together');
  if (separator === '') throw new UsageError('--key-separator must not be empty');
  const other = key !== undefined ? '--key' : separator !== undefined ? '--key-separator' : undefined;
  if (json && other !== undefined)
    throw new UsageError(`--json and ${other} cannot be used together; put the key in the JSON object`);
  if (flags.message !== undefined && flags.subject === undefined) throw new UsageError('--message requires --subject');
  const headers = flags.header.map((text) => parsePair('header', text));
  return { key, separator, json, headers, partition: flags.partition };
}

async function produce(
  client: Client,
  name: string,
  format: LineFormat,
  flags: Options,
  terminal: Terminal,
): Promise<ExitReason> {
  const topic = await getOrCreateTopic(client, name);
  if (format.partition !== undefined) checkedPartition(topic, format.partition);
  const input: Readable = process.stdin;
  const tally = new Tally(name, () => input.destroy());
  const producer = client.producer({
    acks: acksNames[flags.acks] ?? 'all',
    compression: flags.compression,
    maxBufferedBytes: bufferSizeMax,
    ...tally.callbacks,
  });
  const partitions = await producer.partitionCount(name);
  const batchSizeMax = Math.min(defaultBatchSize, await maxMessageBytes(client, name));
  const onRejected = tally.recordFailure.bind(tally);
  const outbox = new RecordBatcher(producer, { topic: name, partitions, batchSizeMax, onRejected });
  let isInterrupted = false;
  terminal.onInterrupt(() => {
    isInterrupted = true;
    input.destroy();
    outbox.flush();
    // Closing waits only briefly for a lost connection, and ends all other waits on the producer.
    producer.close().catch(() => undefined);
  });
  const lines = new LineSplitter(lineReader(format, outbox));
  const inputSize = sizeOfInput();
  const snapshot = () => ({ count: tally.acknowledged, part: inputSize && lines.size / inputSize });
  try {
    await withProgress(terminal, 'records', snapshot, () => sendAll(input, lines, outbox));
  } catch (error) {
    if (!(error instanceof InputError)) throw error;
    tally.stop(error.message);
  }
  outbox.flush();
  // The tally has already recorded any failure.
  await producer.flush().catch(() => undefined);
  terminal.error(`millrace: ${tally.summary(isInterrupted)}\n`);
  if (tally.failure !== undefined) return 'failed';
  return isInterrupted ? 'interrupted' : 'done';
}

/** The topic's `max.message.bytes`. Larger batches are rejected. */
async function maxMessageBytes(client: Client, name: string): Promise<number> {
  const { configs } = await client.admin.describeTopic(name);
  return Number(configs.find((config) => config.name === 'max.message.bytes')?.value ?? defaultBatchSize);
}

async function sendAll(input: Readable, lines: LineSplitter, outbox: RecordBatcher): Promise<void> {
  for await (const chunk of chunksOf(input)) {
    outbox.startChunk();
    lines.push(chunk);
    const drained = outbox.backpressure();
    if (drained !== undefined) await drained;
  }
  // If the input was interrupted, discard the incomplete last line.
  if (input.readableEnded) lines.end();
}
