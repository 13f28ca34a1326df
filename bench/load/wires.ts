import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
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
  /** Number of publishing connections, used round-robin. */
  readonly publishers?: number;
}

/** In a record without headers, only the one-byte header count follows the value. */
const bytesAfterValue = 1;
const creditWindow = 4 << 20;

const hello = () => encodeClientMessage({ requestId: 1, hello: { version: 1, client: 'bench' } });

function produceOf(topic: string, batch: Uint8Array): Uint8Array {
  // The load generator prepends the request id.
  return encodeClientMessage({ produce: { acks: acksNumbers.all, entries: [{ topic, partition: 0, batch }] } });
}

export function millraceWire(options: LoadOptions): LoadSpec {
  const { topic, recordSize } = options;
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
      ...handshakeArgs(options, 'publisher', [hello()], 1),
      ...publicationArgs(options, publication, timestampAt),
      // Subscribers locate the timestamps by the batch layout.
      ...['--batch-at', String(batchAt)],
    ],
  };
}

const text = (line: string) => new TextEncoder().encode(line);

export function natsWire(options: LoadOptions): LoadSpec {
  const { topic, recordSize } = options;
  const connect = 'CONNECT {"verbose":false,"pedantic":false,"headers":false,"lang":"bench","version":"1"}\r\n';
  const head = `PUB ${topic} ${recordSize}\r\n`;
  const publication = new Uint8Array([...text(head), ...new Uint8Array(recordSize), ...text('\r\n')]);
  return {
    args: [
      ...connectionArgs(options, 'nats'),
      ...handshakeArgs(options, 'subscriber', [text(`${connect}SUB ${topic} 1\r\nPING\r\n`)], 1),
      ...handshakeArgs(options, 'publisher', [text(`${connect}PING\r\n`)], 1),
      ...publicationArgs(options, publication, head.length),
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
  const { topic, recordSize } = options;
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
      ...handshakeArgs(options, 'publisher', [text(httpRequest('/api/batch', { commands: [] }))], 1),
      ...publicationArgs(options, text(publication), publication.indexOf(record)),
    ],
  };
}

function httpRequest(path: string, content: unknown): string {
  const body = JSON.stringify(content);
  return `POST ${path} HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: ${body.length}\r\n\r\n${body}`;
}

function connectionArgs(options: LoadOptions, protocol: string): readonly string[] {
  const { port, subscribers, recordSize, publishers = 1 } = options;
  const numbers = { port, subscribers, publishers, 'record-size': recordSize };
  const parts = Object.entries(numbers).flatMap(([name, value]) => [`--${name}`, String(value)]);
  return ['clients', '--protocol', protocol, ...parts];
}

function handshakeArgs(
  options: LoadOptions,
  role: 'subscriber' | 'publisher',
  messages: readonly Uint8Array[],
  responseCount: number,
) {
  return [`--${role}-handshake`, fileOfMessages(options, role, messages), `--${role}-responses`, String(responseCount)];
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
