import { anonymous } from '../../model/security/principal.js';
import { isWithin } from '../../wire/kafka/api.js';
import { CodecError } from '../../wire/kafka/codec-error.js';
import type { Encodable, Fields } from '../../wire/kafka/field.js';
import { encodeResponse, readRequestHeader, rejectApiVersions } from '../../wire/kafka/frames.js';
import type { Reader } from '../../wire/kafka/reader.js';
import { saslHandshake } from '../../wire/kafka/schema/17-sasl-handshake.js';
import { apiVersions } from '../../wire/kafka/schema/18-api-versions.js';
import { saslAuthenticate } from '../../wire/kafka/schema/36-sasl-authenticate.js';
import type { Encoded } from '../../wire/kafka/writer.js';
import { Access } from '../authorization/access.js';
import { clientName } from '../client-name.js';
import { tooManyConnections } from '../quotas/connection-quota.js';
import { accessRules } from './access-rules.js';
import type { ApiHandler, RequestContext } from './apis/handler.js';
import type { FinishedResponse } from './pipeline.js';
import { requestLimitsOf } from './request-limits.js';
import type { SaslServer } from './sasl-server.js';

/** The part of the request context that is the same for all requests on a connection. */
export type ConnectionContext = Omit<RequestContext, 'clientId' | 'access' | 'close'>;

/** APIs that may be called before authentication. */
const preAuthApis: ReadonlySet<number> = new Set([apiVersions.key, saslHandshake.key, saslAuthenticate.key]);

/**
 * Dispatches one request frame: reads the header, finds the API handler, decodes the body, applies the API's access rule and starts the handler.
 *
 * Returns a reason if the connection must close, or passes it to `close` if that only turns out later. An unsupported
 * request has no response that the client could parse, and after a decoding error the stream cannot be trusted.
 */
export function dispatch(
  handlers: ReadonlyMap<number, ApiHandler>,
  context: ConnectionContext,
  reader: Reader,
  reply: (finished: FinishedResponse) => void,
  close: (reason: string) => void,
): string | undefined {
  try {
    const meter = context.throttle?.quota.meter;
    if (meter === undefined) return decodeAndHandle(handlers, context, reader, reply, close);
    return meter.timed(() => decodeAndHandle(handlers, context, reader, reply, close));
  } catch (error) {
    if (!(error instanceof CodecError)) throw error;
    return error.message;
  }
}

function decodeAndHandle(
  handlers: ReadonlyMap<number, ApiHandler>,
  context: ConnectionContext,
  reader: Reader,
  reply: (finished: FinishedResponse) => void,
  close: (reason: string) => void,
): string | undefined {
  const { principal, sasl } = context.identity;
  const { throttle } = context;
  const size = reader.remaining;
  if (principal === undefined && sasl?.admitsRequest() === false) return 'too many requests before authentication';
  if (sasl?.expectsRawToken === true) return void serveRawToken(sasl, reader, reply, close);
  const { key, version, correlationId, clientId } = readRequestHeader(reader);
  if (clientId !== null) context.identity.clientId ??= clientName(clientId);
  const handler = handlers.get(key);
  const rule = accessRules[key];
  if (handler === undefined || rule === undefined) return `unsupported API key ${key} (version ${version})`;
  const { api } = handler;
  if (context.identity.principal === undefined && !preAuthApis.has(key))
    return `unexpected ${api.name} request before authentication`;
  if (principal !== undefined && throttle?.quota.identify(principal.name, clientId ?? '') === false)
    return void close(tooManyConnections.message);
  if (!isWithin(api.served, version)) {
    if (key !== apiVersions.key)
      return `unsupported ${api.name} version ${version}; supported versions are ${api.served.join(' to ')}`;
    reply({ encoded: rejectApiVersions(correlationId), sent: noop });
    return undefined;
  }
  const caller = principal ?? anonymous(context.clientHost);
  reader.limits = requestLimitsOf(context.operations, caller, size);
  const request = api.request.decode(version, reader);
  throttle?.onRequest(key, size);
  const encode = (value: Encodable<Fields>) => {
    const meter = throttle?.quota.meter;
    if (throttle === undefined || meter === undefined) return encodeResponse(api, version, correlationId, value);
    const throttled = { ...value, throttleTimeMs: throttle.throttleMs(key) };
    return meter.timed(() => encodeResponse(api, version, correlationId, throttled));
  };
  // A client-supplied value that the response echoes, such as a name, may be too long for this version's encoding. That
  // closes only this connection.
  const respond = (value: Encodable<Fields>, sent: () => void) => {
    let encoded: Encoded;
    try {
      encoded = encode(value);
    } catch (error) {
      if (!(error instanceof CodecError)) throw error;
      sent();
      close(error.message);
      return;
    }
    reply({ encoded, sent });
  };
  const { operations, listener, clientHost, identity, runInOrder, fetchSession, shareSessions, failoverWaits, sequenceGuard } =
    context;
  const requester = { principal: caller, protocol: 'kafka', request: api.name, clientId } as const;
  const access = new Access(operations, requester);
  if (typeof rule === 'object' && access.isEnforced) {
    const denial = access.checkAll(rule.needs(request));
    if (denial !== undefined) return void respond(rule.denied(denial, request, version), noop);
  }
  handler.handle(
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
  return undefined;
}

/** After version 0 of SaslHandshake, a frame is a bare token. So is the response, which has no way to report an error. */
function serveRawToken(
  sasl: SaslServer,
  reader: Reader,
  reply: (finished: FinishedResponse) => void,
  close: (reason: string) => void,
): void {
  sasl.token(reader.view(reader.remaining), (outcome) => {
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
