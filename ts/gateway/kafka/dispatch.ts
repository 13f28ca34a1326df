// Takes one Kafka request from its frame to its handler in apis/. `decodeFrame` only parses it, so that the scheduler can measure
// the request first. `dispatch` then checks the login, the version and the API's access rule, starts the handler, and encodes its
// response. connection.ts calls both.

import { isWithin } from '@millrace/protocol/kafka/api';
import { CodecError } from '@millrace/protocol/kafka/codec-error';
import type { Decoded, Encodable, Fields } from '@millrace/protocol/kafka/field';
import { encodeResponseInSteps, type RequestHeader, readRequestHeader, rejectApiVersions } from '@millrace/protocol/kafka/frames';
import { defaultMessageLimits, Reader } from '@millrace/protocol/kafka/reader';
import { apiVersions } from '@millrace/protocol/kafka/schema/18-api-versions';
import { saslAuthenticate, saslHandshake } from '@millrace/protocol/kafka/schema/login';
import { type Encoded, Writer } from '@millrace/protocol/kafka/writer';
import { kafkaAnonymous } from '@millrace/protocol/security/principal';
import { Access } from '../authorization/access.js';
import { tooManyConnections } from '../quotas/connection-quota.js';
import { clientName } from '../requests/client-name.js';
import { inRequest, runInSteps, tooManyElements, watchRequest } from '../requests/queue.js';
import { accessRules } from './access-rules.js';
import type { ApiHandler, RequestContext } from './apis/handler.js';
import type { FinishedResponse } from './pipeline.js';
import { type ConnectionAge, isReplaced } from './replaced-connections.js';
import type { SaslServer } from './sasl-server.js';

/** The part of the request context that is the same for all requests on a connection. */
export type ConnectionContext = Omit<RequestContext, 'clientId' | 'access' | 'close'> & {
  readonly age?: ConnectionAge;
  readonly limits?: { readonly elementsMax: number; readonly responseSizeMax: number };
};

/** APIs that may be called before authentication. */
const preAuthApis: ReadonlySet<number> = new Set([apiVersions.key, saslHandshake.key, saslAuthenticate.key]);

/** Kafka has the same limit on the size of a string. */
const stringLimits = { stringSizeMax: 32_767, longStringsMax: 64 };

/** A request frame, as far as it could be decoded. */
export interface DecodedFrame {
  readonly reader: Reader;
  readonly header: RequestHeader | undefined;
  readonly handler: ApiHandler | undefined;
  readonly request: Decoded<Fields> | undefined;
  readonly error: CodecError | undefined;
}

export function decodeFrame(
  handlers: ReadonlyMap<number, ApiHandler>,
  frame: Uint8Array,
  elementsMax = defaultMessageLimits.elementsMax,
): DecodedFrame {
  const reader = new Reader(frame);
  reader.limits = { elementsMax, ...stringLimits };
  let header: RequestHeader | undefined;
  let handler: ApiHandler | undefined;
  try {
    header = readRequestHeader(reader);
    const { key, version } = header;
    handler = handlers.get(key);
    const request = handler && isWithin(handler.api.served, version) ? handler.api.request.decode(version, reader) : undefined;
    reader.countBytes(reader.remaining);
    return { reader, header, handler, request, error: undefined };
  } catch (error) {
    if (!(error instanceof CodecError)) throw error;
    return { reader, header, handler, request: undefined, error };
  }
}

/**
 * Applies the access rule of a request's API and starts its handler.
 *
 * Returns a reason if the connection must close, or passes it to `close` if that only turns out later. An unsupported
 * request has no response that the client could parse, and after a decoding error the stream cannot be trusted.
 */
export function dispatch(
  context: ConnectionContext,
  { reader, header, handler, request, error }: DecodedFrame,
  reply: (finished: FinishedResponse) => void,
  close: (reason: string) => void,
): string | undefined {
  const { principal, sasl } = context.identity;
  const { throttle, limits } = context;
  if (principal === undefined && sasl?.admitsRequest() === false) return 'too many requests before authentication';
  if (sasl?.expectsRawToken === true) return void serveRawToken(sasl, reader.bytes, reply, close);
  if (limits !== undefined && reader.elementsCount > reader.limits.elementsMax)
    return `${handler?.api.name ?? 'request header'}: ${tooManyElements(reader.limits.elementsMax, limits)}`;
  if (header === undefined) return error?.message;
  const { key, version, correlationId, clientId } = header;
  if (clientId !== null) context.identity.clientId ??= clientName(clientId);
  const rule = accessRules[key];
  if (handler === undefined || rule === undefined) return `unsupported API key ${key} (version ${version})`;
  const { api } = handler;
  if (principal === undefined && !preAuthApis.has(key)) return `unexpected ${api.name} request before authentication`;
  if (principal !== undefined && throttle?.quota.identify(principal, clientId ?? '') === false)
    return void close(tooManyConnections.message);
  if (error !== undefined) return error.message;
  if (request === undefined) {
    if (key !== apiVersions.key)
      return `unsupported ${api.name} version ${version}; supported versions are ${api.served.join(' to ')}`;
    reply({ encoded: rejectApiVersions(correlationId), sent: noop });
    return undefined;
  }
  const caller = principal ?? kafkaAnonymous(context.clientHost);
  throttle?.onRequest(key, reader.bytes.length);
  function* encode(value: Encodable<Fields>): Generator<void, Encoded | CodecError> {
    const writer = new Writer();
    writer.sizeMax = limits?.responseSizeMax ?? writer.sizeMax;
    const throttled = throttle?.quota.meter === undefined ? value : { ...value, throttleTimeMs: throttle.throttleMs(key) };
    try {
      return yield* encodeResponseInSteps(api, version, correlationId, throttled, writer);
    } catch (error) {
      if (error instanceof CodecError) return error;
      throw error;
    }
  }
  // The response may be too large, or echo a name that is too long for this version's encoding. That closes only this connection.
  const respond = inRequest((value: Encodable<Fields>, sent: () => void) =>
    runInSteps(encode(value), (encoded) => {
      if (!(encoded instanceof CodecError)) return reply({ encoded, sent });
      sent();
      close(encoded.message);
    }),
  );
  const { operations, listener, clientHost, identity, runInOrder, fetchSession, shareSessions, failoverWaits, sequenceGuard } =
    context;
  const requester = { principal: caller, protocol: 'kafka', request: api.name, clientId } as const;
  const access = new Access(operations, requester);
  if (typeof rule === 'object' && access.isEnforced) {
    const denial = access.checkAll(rule.needs(request));
    if (denial !== undefined) return void respond(rule.denied(denial, request, version), noop);
  }
  if (context.age !== undefined && isReplaced(context.age, caller.name, key, request))
    return void close(`a late ${api.name} request was not applied, because its sender has since used a newer connection`);
  const handled = handler.handle(
    {
      operations,
      listener,
      clientHost,
      identity,
      access,
      grants: context.grants,
      throttle,
      assignment: context.assignment,
      runInOrder,
      fetchSession,
      shareSessions,
      failoverWaits,
      sequenceGuard,
      clientId,
      close,
    },
    request,
    (value, sent = noop) => {
      if (value === undefined) reply({ encoded: undefined, sent });
      else respond(value, sent);
    },
    version,
  );
  watchRequest(handled);
  return undefined;
}

/** After version 0 of SaslHandshake, a frame is a bare token. So is the response, which has no way to report an error. */
function serveRawToken(
  sasl: SaslServer,
  token: Uint8Array,
  reply: (finished: FinishedResponse) => void,
  close: (reason: string) => void,
): void {
  sasl.token(token, (outcome) => {
    if (outcome.kind !== 'accepted') {
      reply({ encoded: undefined, sent: () => close(outcome.kind === 'failed' ? outcome.reason : 'unexpected SASL token') });
      return;
    }
    const bytes = Buffer.concat([Buffer.alloc(4), outcome.token]);
    bytes.writeInt32BE(outcome.token.length);
    reply({ encoded: { bytes, gaps: [], size: bytes.length }, sent: noop });
  });
}

const noop = () => undefined;
