import type { Api } from '@millrace/protocol/kafka/api';
import type { Decoded, Encodable, Fields } from '@millrace/protocol/kafka/field';
import { encodeRequest, responseHeaderVersion } from '@millrace/protocol/kafka/frames';
import { Reader } from '@millrace/protocol/kafka/reader';
import { toWireBytes } from './messages.js';

/** Anything that takes a request frame, without its size prefix, and returns the response frame. */
export interface Peer {
  roundTrip(frame: Uint8Array, thread?: number): Promise<Uint8Array>;
}

export interface RequestOptions {
  readonly clientId?: string;
  /** The data thread whose listener receives the request. Defaults to 0. */
  readonly thread?: number;
}

const sizePrefixLength = 4;
let requests = 0;

/** Sends one request as a client would and decodes the response. Bytes and records fields are views on the response frame. */
export async function sendRequest<Request extends Fields, Response extends Fields>(
  peer: Peer,
  api: Api<number, Request, Response>,
  version: number,
  value: Encodable<Request>,
  { clientId = 'client-1', thread = 0 }: RequestOptions = {},
): Promise<Decoded<Response>> {
  requests += 1;
  const correlationId = requests;
  const frame = toWireBytes(encodeRequest(api, version, { correlationId, clientId }, value)).subarray(sizePrefixLength);
  const reader = new Reader(await peer.roundTrip(frame, thread));
  const receivedId = reader.int32();
  if (receivedId !== correlationId)
    throw new Error(`got the response for correlation id ${receivedId}, expected ${correlationId}`);
  if (responseHeaderVersion(api.key, version) === 1) reader.varint();
  return api.response.decode(version, reader);
}
