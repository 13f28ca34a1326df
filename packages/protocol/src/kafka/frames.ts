import type { Api } from './api.js';
import { apiOf } from './apis.js';
import { kafkaErrors } from './error-codes.js';
import type { Encodable, Fields } from './field.js';
import type { Reader } from './reader.js';
import { apiVersions } from './schema/18-api-versions.js';
import { type Encoded, Writer } from './writer.js';

// A frame consists of a four-byte size (excluding itself), a header and a message. The header version depends on the
// message's API key and version:
//
// ```
//   request   v0  key, version, correlation id: only ControlledShutdown v0, which predates client ids
//             v1  … and client id, whose length is never compact
//             v2  … and tagged fields, if the message is flexible
//   response  v0  correlation id
//             v1  … and tagged fields, if the message is flexible
// ```

const controlledShutdown = 7;

export interface RequestHeader {
  readonly key: number;
  readonly version: number;
  readonly correlationId: number;
  readonly clientId: string | null;
}

/** For API keys without a schema this returns 1, which covers the part of the header that can be read without one. */
export function requestHeaderVersion(key: number, version: number): 0 | 1 | 2 {
  if (key === controlledShutdown && version === 0) return 0;
  const api = apiOf(key);
  return api !== undefined && version >= api.flexibleFrom ? 2 : 1;
}

/** ApiVersions responses always use header v0, because the client does not yet know which versions the broker supports. */
export function responseHeaderVersion(key: number, version: number): 0 | 1 {
  return key !== apiVersions.key && requestHeaderVersion(key, version) === 2 ? 1 : 0;
}

/**
 * Reads the header of any request, including unknown keys and versions, so that the broker can respond to them. The reader
 * must be positioned after the size prefix and is left at the start of the message. Throws a `CodecError` for malformed
 * input.
 */
export function readRequestHeader(reader: Reader): RequestHeader {
  const key = reader.int16();
  const version = reader.int16();
  const correlationId = reader.int32();
  const headerVersion = requestHeaderVersion(key, version);
  const clientId = headerVersion === 0 ? null : readClientId(reader);
  if (headerVersion === 2) skipTagged(reader);
  return { key, version, correlationId, clientId };
}

/** Reads the header of the response to a request with this key and version, and returns its correlation id. */
export function readResponseHeader(reader: Reader, key: number, version: number): number {
  const correlationId = reader.int32();
  if (responseHeaderVersion(key, version) === 1) skipTagged(reader);
  return correlationId;
}

function readClientId(reader: Reader): string | null {
  const size = reader.int16();
  if (size < -1) reader.fail(`invalid client id length ${size}`);
  return size === -1 ? null : reader.text(size);
}

function skipTagged(reader: Reader): void {
  const count = reader.varint();
  reader.checkElementCount(count, 0);
  for (let remaining = count; remaining > 0; remaining--) {
    reader.varint();
    reader.skip(reader.varint());
  }
}

/** Encodes a complete response frame. The result uses the writer's buffer, so the writer must not be reused. */
export function encodeResponse<Response extends Fields>(
  api: Api<number, Fields, Response>,
  version: number,
  correlationId: number,
  value: Encodable<Response>,
  writer: Writer = new Writer(),
): Encoded {
  const at = writeResponseHeader(api.key, version, correlationId, writer);
  api.response.encode(version, value, writer);
  return finishFrame(writer, at);
}

/** Like `encodeResponse`, but pauses every few rows of a large response. */
export function* encodeResponseInSteps(
  api: Api,
  version: number,
  correlationId: number,
  value: Encodable<Fields>,
  writer: Writer,
): Generator<void, Encoded> {
  const at = writeResponseHeader(api.key, version, correlationId, writer);
  yield* api.response.encodeInSteps(version, value, writer);
  return finishFrame(writer, at);
}

/** Returns the position of the frame's size. */
function writeResponseHeader(key: number, version: number, correlationId: number, writer: Writer): number {
  const at = writer.reserve();
  writer.int32(correlationId);
  if (responseHeaderVersion(key, version) === 1) writer.varint(0);
  return at;
}

/** Encodes a complete request frame. */
export function encodeRequest<Request extends Fields>(
  api: Api<number, Request>,
  version: number,
  { correlationId, clientId }: Pick<RequestHeader, 'correlationId' | 'clientId'>,
  value: Encodable<Request>,
  writer: Writer = new Writer(),
): Encoded {
  const at = writer.reserve();
  writer.int16(api.key);
  writer.int16(version);
  writer.int32(correlationId);
  if (clientId === null) writer.int16(-1);
  else writer.text(clientId, (to, size) => to.int16(size));
  if (requestHeaderVersion(api.key, version) === 2) writer.varint(0);
  api.request.encode(version, value, writer);
  return finishFrame(writer, at);
}

function finishFrame(writer: Writer, at: number): Encoded {
  writer.patch(at, writer.size - at - 4);
  return writer.finish();
}

/**
 * Builds the response to an unsupported ApiVersions version, regardless of the request body. It is encoded as v0, which
 * every client can read. The client then retries with a version from the advertised range.
 */
export function rejectApiVersions(correlationId: number): Encoded {
  const { key: apiKey, advertised } = apiVersions;
  const [minVersion, maxVersion] = advertised;
  const value = { errorCode: kafkaErrors.UNSUPPORTED_VERSION.code, apiKeys: [{ apiKey, minVersion, maxVersion }] };
  return encodeResponse(apiVersions, 0, correlationId, value);
}
