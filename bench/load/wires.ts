import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { encodeRequest } from '@millrace/protocol/kafka/frames';
import { produce } from '@millrace/protocol/kafka/schema/00-produce';
import { metadata } from '@millrace/protocol/kafka/schema/03-metadata';
import { apiVersions } from '@millrace/protocol/kafka/schema/18-api-versions';
import { acks as acksNumbers } from '@millrace/protocol/proto/enums';
import { encodeClientMessage } from '@millrace/protocol/proto/messages';
import { batchOf } from './batches.js';

// Encodes, in each server's protocol, the messages that the native load generator sends and expects. The generator only
// fills in timestamps.

/** Command-line arguments that configure the native load generator for one server. */
export interface LoadSpec {
  readonly args: readonly string[];
}

export interface LoadOptions {
  readonly directory: string;
  readonly port: number;
  readonly subscribers: number;
  readonly topic: string;
  /** Size of a record's value in bytes. */
  readonly recordSize: number;
  /** If false, the clients only subscribe. */
  readonly publishes?: boolean;
  /** Sends records that are due at the same time together, the way clients of each protocol batch them. */
  readonly batchesRecords?: boolean;
  /** Number of publishing connections, used round-robin. */
  readonly publishers?: number;
}

/** The acknowledgement level of a produce request. */
export type Acks = keyof typeof acksNumbers;

/** Options for clients that send whole batches. */
export interface ProduceOptions extends Pick<LoadOptions, 'directory' | 'port' | 'topic' | 'publishers'> {
  /** Number of partitions, used round-robin. */
  readonly partitions?: number;
  /** Topics to use instead of `topic`, each with `partitions` partitions. */
  readonly topics?: readonly string[];
  readonly acks?: Acks;
}

/** Options for clients that read whole topics. */
export interface ReadOptions extends LoadTarget {
  readonly partitions?: number;
}

/** In a record without headers, only the one-byte header count follows the value. */
const bytesAfterValue = 1;
const creditWindow = 4 << 20;

const hello = () => encodeClientMessage({ requestId: 1, hello: { version: 1, client: 'bench' } });

function produceOf(topic: string, batch: Uint8Array, partition = 0, acks: Acks = 'all'): Uint8Array {
  // The load generator prepends the request id.
  return encodeClientMessage({ produce: { acks: acksNumbers[acks], entries: [{ topic, partition, batch }] } });
}

export function millraceWire(options: LoadOptions): LoadSpec {
  const { topic, recordSize, publishes = true } = options;
  const batch = batchOf(1, recordSize);
  const subscribe = { subscriptionId: 1, topic, credit: creditWindow };
  const handshake = [hello(), encodeClientMessage({ requestId: 2, subscribe })];
  const publication = produceOf(topic, batch);
  const batchAt = publication.length - batch.length;
  const timestampAt = publication.length - bytesAfterValue - recordSize;
  return {
    args: [
      ...connectionArgs(options, 'millrace'),
      ...['--path', '/v1', '--subprotocol', 'millrace.v1', '--credit-size', String(creditWindow / 4)],
      ...handshakeArgs(options, 'subscriber', handshake, 2),
      ...(publishes ? handshakeArgs(options, 'publisher', [hello()], 1) : []),
      ...(publishes ? publicationArgs(options, publication, timestampAt) : []),
      // Subscribers locate the timestamps by the batch layout.
      ...(publishes ? ['--batch-at', String(batchAt)] : []),
    ],
  };
}

export function uwsWire(options: LoadOptions): LoadSpec {
  const { recordSize, publishes = true } = options;
  return {
    args: [
      ...connectionArgs(options, 'raw'),
      ...handshakeArgs(options, 'subscriber', [new Uint8Array(1)], 1),
      ...(publishes ? publicationArgs(options, new Uint8Array(recordSize), 0) : []),
    ],
  };
}

const text = (line: string) => new TextEncoder().encode(line);

/** Subscribers subscribe to `subject`. If `reply` is given, acknowledgements of messages published to `topic` arrive on it. */
export function natsWire(options: LoadOptions, subject: string, reply?: string): LoadSpec {
  const { topic, recordSize, publishes = true } = options;
  const connect = 'CONNECT {"verbose":false,"pedantic":false,"headers":false,"lang":"bench","version":"1"}\r\n';
  const head = `PUB ${topic} ${reply === undefined ? '' : `${reply} `}${recordSize}\r\n`;
  const publication = new Uint8Array([...text(head), ...new Uint8Array(recordSize), ...text('\r\n')]);
  return {
    args: [
      ...connectionArgs(options, 'nats'),
      ...handshakeArgs(options, 'subscriber', [text(`${connect}SUB ${subject} 1\r\nPING\r\n`)], 1),
      ...handshakeArgs(options, 'publisher', [text(`${connect}${reply === undefined ? '' : `SUB ${reply} 2\r\n`}PING\r\n`)], 1),
      ...(publishes ? publicationArgs(options, publication, head.length) : []),
    ],
  };
}

/** An HTTP connection has one request in flight at a time, so applications open several. */
const httpConnections = 4;

/**
 * Subscribers use Centrifugo's protobuf protocol, which carries a record verbatim with little overhead. Publishers use its
 * HTTP API, as applications do, with the bytes as base64 in JSON.
 */
export function centrifugoWire(options: LoadOptions): LoadSpec {
  const { topic, recordSize, publishes = true } = options;
  const channel = [topic.length, ...text(topic)];
  // Length-prefixed commands: { id 1, connect {} } and { id 2, subscribe { channel } }.
  const connect = [4, 0x08, 1, 0x22, 0];
  const subscribe = [channel.length + 5, 0x08, 2, 0x2a, channel.length + 1, 0x0a, ...channel];
  const record = Buffer.alloc(recordSize).toString('base64');
  const publication = httpRequest('/api/publish', { channel: topic, b64data: record });
  return {
    args: [
      ...connectionArgs({ publishers: httpConnections, ...options }, 'centrifugo'),
      ...['--path', '/connection/websocket', '--subprotocol', 'centrifuge-protobuf'],
      ...handshakeArgs(options, 'subscriber', [new Uint8Array(connect), new Uint8Array(subscribe)], 2),
      // A no-op request, which also keeps the connection open when it is repeated.
      ...(publishes ? handshakeArgs(options, 'publisher', [text(httpRequest('/api/batch', { commands: [] }))], 1) : []),
      ...(publishes ? publicationArgs(options, text(publication), publication.indexOf(record)) : []),
    ],
  };
}

function httpRequest(path: string, content: unknown): string {
  const body = JSON.stringify(content);
  return `POST ${path} HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: ${body.length}\r\n\r\n${body}`;
}

/** Appends entries to a Redis stream. */
export function redisWire(options: LoadOptions): LoadSpec {
  const parts = ['XADD', options.topic, '*', 'value', 'x'.repeat(options.recordSize)];
  const request = `*${parts.length}\r\n${parts.map((part) => `$${part.length}\r\n${part}\r\n`).join('')}`;
  return { args: [...connectionArgs(options, 'redis'), ...publicationArgs(options, text(request))] };
}

/** WebSocket produce requests, each carrying the given batch unchanged. */
export function millraceProduceWire(options: ProduceOptions, batch: Uint8Array): LoadSpec {
  const producing = producingOf(options, batch);
  return {
    args: [
      ...connectionArgs(producing, 'millrace'),
      ...['--path', '/v1', '--subprotocol', 'millrace.v1'],
      ...handshakeArgs(producing, 'publisher', [hello()], 1),
      ...batchArgs(options, batch, (topic, partition, acks) => produceOf(topic, batch, partition, acks)),
    ],
  };
}

const kafkaAcks: Readonly<Record<Acks, number>> = { all: -1, leader: 1, none: 0 };

/** Produce requests in the Kafka protocol, for any Kafka-compatible broker. */
export function kafkaProduceWire(options: ProduceOptions, batch: Uint8Array): LoadSpec {
  const header = { correlationId: 1, clientId: 'bench' };
  const requestTo: RequestTo = (name, index, acks) => {
    const topicData = [{ name, partitionData: [{ index, records: batch }] }];
    return encodeRequest(produce, 9, header, { acks: kafkaAcks[acks], timeoutMs: 30_000, topicData }).bytes;
  };
  return {
    args: [
      ...connectionArgs(producingOf(options, batch), 'kafka'),
      ...batchArgs(options, batch, requestTo),
      ...(options.acks === 'none' ? ['--unacknowledged'] : []),
    ],
  };
}

/** The requests that every Kafka client starts with: ApiVersions, then Metadata for its topic. */
export function kafkaBootstrapWire(options: LoadOptions): LoadSpec {
  const header = { correlationId: 1, clientId: 'bench' };
  const software = { clientSoftwareName: 'bench', clientSoftwareVersion: '1' };
  const topics = [{ name: options.topic }];
  const handshake = [
    encodeRequest(apiVersions, 3, header, software).bytes,
    encodeRequest(metadata, 9, header, { topics, allowAutoTopicCreation: false }).bytes,
  ];
  return { args: [...connectionArgs(options, 'kafka-bootstrap'), ...handshakeArgs(options, 'subscriber', handshake, 2)] };
}

export function sinkWire(options: ProduceOptions, batch: Uint8Array): LoadSpec {
  const producing = producingOf(options, batch);
  return { args: [...connectionArgs(producing, 'raw'), ...publicationArgs(producing, batch)] };
}

/**
 * Reads all partitions from the beginning. The subscription starts without credit, so nothing is pushed until the run
 * grants some.
 */
export function millraceReadWire(options: ReadOptions): LoadSpec {
  const reading = { ...options, subscribers: 1, recordSize: 0 };
  const partitions = Array.from({ length: options.partitions ?? 1 }, (_, partition) => ({ partition, start: { beginning: {} } }));
  const subscribe = { subscriptionId: 1, topic: options.topic, partitions, credit: 0 };
  return {
    args: [
      ...connectionArgs(reading, 'millrace'),
      ...['--path', '/v1', '--subprotocol', 'millrace.v1', '--credit-size', String(creditWindow / 4)],
      ...handshakeArgs(reading, 'subscriber', [hello(), encodeClientMessage({ requestId: 2, subscribe })], 2),
    ],
  };
}

/** Reads all partitions from the beginning with the Kafka protocol. */
export function kafkaReadWire({ port, topic, partitions = 1 }: Omit<ReadOptions, 'directory'>): LoadSpec {
  return { args: ['kafka-reader', String(port), topic, String(partitions)] };
}

function producingOf(options: ProduceOptions, batch: Uint8Array): LoadOptions {
  return { ...options, subscribers: 0, recordSize: batch.length };
}

function connectionArgs(options: LoadOptions, protocol: string): readonly string[] {
  const { port, subscribers, recordSize, publishers = 1 } = options;
  const numbers = { port, subscribers, publishers, 'record-size': recordSize };
  const parts = Object.entries(numbers).flatMap(([name, value]) => [`--${name}`, String(value)]);
  return [
    'clients',
    '--protocol',
    protocol,
    ...parts,
    ...(options.batchesRecords === true ? ['--batched-topic', options.topic] : []),
  ];
}

function handshakeArgs(
  options: LoadOptions,
  role: 'subscriber' | 'publisher',
  messages: readonly Uint8Array[],
  responseCount: number,
) {
  return [`--${role}-handshake`, fileOfMessages(options, role, messages), `--${role}-responses`, String(responseCount)];
}

type RequestTo = (topic: string, partition: number, acks: Acks) => Uint8Array;

/**
 * The requests differ only in the bytes before the batch, so write one such prefix per partition and the shared remainder
 * once.
 */
function batchArgs(options: ProduceOptions, batch: Uint8Array, requestTo: RequestTo): readonly string[] {
  const { topic, topics = [topic], partitions = 1, acks = 'all' } = options;
  const first = requestTo(topic, 0, acks);
  const restSize = first.length - Buffer.from(first).indexOf(batch);
  const prefixesFor = (name: string, acks: Acks) => {
    const prefixesOf = (topic: string) =>
      Array.from({ length: partitions }, (_, partition) => requestTo(topic, partition, acks).slice(0, -restSize));
    const prefixes = topics.flatMap(prefixesOf);
    return [`--${name}`, fileOfMessages(options, name, prefixes)];
  };
  return [
    ...publicationArgs(options, first.subarray(-restSize)),
    ...prefixesFor('prefixes', acks),
    // A server handles a connection's requests in order, so acknowledging the last one confirms all earlier ones.
    ...(acks === 'none' ? prefixesFor('last-prefixes', 'leader') : []),
  ];
}

function publicationArgs(options: LoadTarget, publication: Uint8Array, timestampAt?: number): readonly string[] {
  const path = fileFor(options, 'publication', publication);
  return ['--publication', path, ...(timestampAt === undefined ? [] : ['--stamp-at', String(timestampAt)])];
}

/** Writes the messages to a file, each prefixed with its length. */
function fileOfMessages(options: LoadTarget, name: string, messages: readonly Uint8Array[]): string {
  const sized = messages.flatMap((message) => {
    const size = Buffer.alloc(4);
    size.writeUInt32LE(message.length);
    return [size, message];
  });
  return fileFor(options, name, Buffer.concat(sized));
}

type LoadTarget = Pick<LoadOptions, 'directory' | 'port' | 'topic'>;

function fileFor({ directory, port, topic }: LoadTarget, name: string, content: Uint8Array): string {
  mkdirSync(directory, { recursive: true });
  const path = join(directory, `${port}-${topic}-${name}`);
  writeFileSync(path, content);
  return path;
}
