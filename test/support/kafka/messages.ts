import { readFileSync } from 'node:fs';
import type { Api, Message } from '@millrace/protocol/kafka/api';
import type { Fields } from '@millrace/protocol/kafka/field';
import { type Encoded, Writer } from '@millrace/protocol/kafka/writer';

export interface VersionedMessage {
  readonly api: Api;
  readonly kind: 'request' | 'response';
  readonly version: number;
  /** For example, "request v3". */
  readonly title: string;
  readonly message: Message<Fields>;
}

/** The request and response of an API in every supported version. */
export function versionsOf(api: Api): readonly VersionedMessage[] {
  const [first, last] = api.served;
  const versions = Array.from({ length: last - first + 1 }, (_, index) => first + index);
  return (['request', 'response'] as const).flatMap((kind) =>
    versions.map((version) => ({ api, kind, version, title: `${kind} v${version}`, message: api[kind] })),
  );
}

export function encoded({ message, version }: VersionedMessage, value: unknown): Uint8Array {
  const writer = new Writer();
  message.encode(version, value as never, writer);
  return toWireBytes(writer.finish());
}

/** Assembles the bytes that would be sent on the socket. Spans are filled with zeros unless their bytes are in memory. */
export function toWireBytes({ bytes, gaps, size }: Encoded): Uint8Array {
  const whole = new Uint8Array(size);
  let from = 0;
  let at = 0;
  for (const { position, span } of gaps) {
    whole.set(bytes.subarray(from, position), at);
    at += position - from;
    if ('bytes' in span && span.bytes instanceof Uint8Array) whole.set(span.bytes, at);
    if ('parts' in span) whole.set(Buffer.concat(span.parts as readonly Uint8Array[]), at);
    at += span.size;
    from = position;
  }
  whole.set(bytes.subarray(from), at);
  return whole;
}

/** For example, 00-produce. */
export function fileNameOf({ key, name }: Api): string {
  const kebab = name.replace(/(?<=.)[A-Z]/g, '-$&').toLowerCase();
  return `${String(key).padStart(2, '0')}-${kebab}`;
}

/** Directory of the golden messages encoded by Kafka's own classes. See test/fixtures/kafka/README.md. */
const golden = new URL('../../fixtures/kafka/', import.meta.url);

/** Reads an API's golden file, which has one JSON object per line. */
export function goldenLines<T>(api: Api): readonly T[] {
  const text = readFileSync(new URL(`${fileNameOf(api)}.jsonl`, golden), 'utf8');
  return text
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line));
}

export function goldenErrors(): unknown {
  return JSON.parse(readFileSync(new URL('error-codes.json', golden), 'utf8'));
}
