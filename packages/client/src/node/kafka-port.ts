import { connect as connectSocket } from 'node:net';
import type { Address } from '@millrace/common/quantities';

// A minimal Kafka client for three diagnostic requests. A request is: size, API key, version, correlation id, client id,
// body. A response is: size, correlation id, body. A string is a two-byte length (-1 for null) followed by its bytes.

const timeoutMs = 3_000;
const responseSizeMax = 64 << 10;
const correlationId = 0x6d72;

export const apacheKafkaHint =
  "the SDK, Streams, Connect and the CLI need Millrace's gateway, and do not run against Apache Kafka";

/** Checks for a Kafka listener by sending ApiVersions, as every Kafka client does first. */
export async function speaksKafka(address: Address, signal?: AbortSignal): Promise<boolean> {
  return (await sendRequest(address, 18, 0, Buffer.alloc(0), signal)) !== undefined;
}

/** Returns the gateway address of the node behind a Kafka port, if it is a Millrace node. */
export async function findGatewayViaKafka(kafka: Address): Promise<string | undefined> {
  // A Metadata response starts with the broker list, and each broker starts with its id.
  const metadata = await sendRequest(kafka, 3, 1, int32(0));
  if (metadata === undefined || metadata.length < 8 || metadata.readInt32BE(0) === 0) return undefined;
  const name = 'gateway-advertised';
  // DescribeConfigs for one broker resource (type 4) and one config, without synonyms.
  const fields = [
    int32(1),
    Buffer.of(4),
    encodeString(String(metadata.readInt32BE(4))),
    int32(1),
    encodeString(name),
    Buffer.of(0),
  ];
  const configs = await sendRequest(kafka, 32, 1, Buffer.concat(fields));
  const nameIndex = configs?.indexOf(encodeString(name)) ?? -1;
  // The value follows the config name.
  return configs === undefined || nameIndex < 0
    ? undefined
    : readString(configs, nameIndex + encodeString(name).length)?.split(',')[0];
}

/** Sends one request and returns the response body, or undefined if there was no valid Kafka response. */
function sendRequest(
  { host, port }: Address,
  api: number,
  version: number,
  body: Buffer,
  signal?: AbortSignal,
): Promise<Buffer | undefined> {
  return new Promise((resolve) => {
    const socket = connectSocket({ host, port, timeout: timeoutMs, ...(signal && { signal }) }, () =>
      socket.write(encodeRequest(api, version, body)),
    );
    let response: Buffer = Buffer.alloc(0);
    const end = (found?: Buffer) => {
      socket.destroy();
      resolve(found);
    };
    socket.on('data', (bytes: Buffer) => {
      response = Buffer.concat([response, bytes]);
      if (response.length < 8) return;
      const size = response.readInt32BE(0);
      if (response.readInt32BE(4) !== correlationId || size > responseSizeMax) end();
      else if (response.length >= 4 + size) end(response.subarray(8, 4 + size));
    });
    socket.on('error', () => end());
    socket.on('timeout', () => end());
    socket.on('end', () => end());
  });
}

function encodeRequest(api: number, version: number, body: Buffer): Buffer {
  const head = Buffer.alloc(8);
  head.writeInt16BE(api, 0);
  head.writeInt16BE(version, 2);
  head.writeInt32BE(correlationId, 4);
  const frame = Buffer.concat([head, encodeString('millrace'), body]);
  return Buffer.concat([int32(frame.length), frame]);
}

function int32(value: number): Buffer {
  const bytes = Buffer.alloc(4);
  bytes.writeInt32BE(value);
  return bytes;
}

function encodeString(value: string): Buffer {
  const size = Buffer.alloc(2);
  size.writeInt16BE(value.length);
  return Buffer.concat([size, Buffer.from(value)]);
}

function readString(bytes: Buffer, position: number): string | undefined {
  if (position + 2 > bytes.length) return undefined;
  const size = bytes.readInt16BE(position);
  return size <= 0 ? undefined : bytes.toString('utf8', position + 2, position + 2 + size);
}
