// Finds out what is listening at a bootstrap address. A command needs a node's gateway, which is its HTTP and WebSocket listener.
// The probe first sends an HTTP request. If that gets no HTTP response, it tries the Kafka protocol and then TLS, so that
// no-gateway.ts can say what is wrong with the address.

import { type IncomingHttpHeaders, request as requestPlain } from 'node:http';
import { request as requestTls } from 'node:https';
import { connect } from 'node:tls';
import { speaksKafka } from '@millrace/client/internal/node/kafka-port';
import { isObject, tryParseJson } from '@millrace/common/json';
import { formatAddress } from '@millrace/common/quantities';
import { rejectedHeader } from '@millrace/protocol/errors';
import { accessErrorIn, errorIn } from './admin.js';
import type { GatewayAddress } from './bootstrap.js';
import { authorizationHeader } from './credentials.js';

/** The kind of service found at an address. */
export type ProbeResult =
  /** `isIsolated` means that the node is cut off from the rest of its cluster. */
  | { readonly kind: 'gateway'; readonly isIsolated: boolean }
  /** A gateway that rejected the request. `text` is its explanation. */
  | { readonly kind: 'rejected'; readonly text: string }
  /**
   * A node that serves no clients at present, or any HTTP 503. `text` says why. With `hasStatus`, it still reports its status.
   */
  | { readonly kind: 'unavailable'; readonly text: string; readonly hasStatus: boolean }
  /** No connection could be made. `code` is the system error code. */
  | { readonly kind: 'unreachable'; readonly code: string }
  | { readonly kind: 'kafka' }
  /** A TLS server, at an address that was given without TLS. */
  | { readonly kind: 'tls' }
  /** The TLS handshake failed. `code` is Node's error code. */
  | { readonly kind: 'tls-failed'; readonly code: string }
  /** It accepted the connection and sent nothing, as a frozen node does. */
  | { readonly kind: 'silent' }
  /** Some other HTTP server, or a service with an unknown protocol. */
  | { readonly kind: 'http' | 'unknown' };

const timeoutMs = 3_000;
const bodySizeMax = 1 << 20;

/** System error codes that mean no connection was established. */
const connectErrorCodes: ReadonlySet<string> = new Set([
  'ECONNREFUSED',
  'ENOTFOUND',
  'EAI_AGAIN',
  'EHOSTUNREACH',
  'ENETUNREACH',
  'EADDRNOTAVAIL',
  'ETIMEDOUT',
]);

const tlsErrorPattern = /CERT|SSL|TLS|SIGNATURE|EPROTO|ECONNRESET/;

interface HttpResponse {
  readonly status: number;
  readonly body: string;
  readonly headers: IncomingHttpHeaders;
}

/** This route needs no permission, so a probe leaves no denial in the audit log. */
const identityPath = '/api/v1/identity';

/** Identifies the service at an address, so that error messages can suggest a fix. */
export async function probe(address: GatewayAddress, signal?: AbortSignal): Promise<ProbeResult> {
  // Credentials are not sent to a service that has not been identified.
  const response = await getIdentity({ ...address, auth: undefined }, signal);
  if (typeof response === 'string') {
    if (connectErrorCodes.has(response) || signal?.aborted) return { kind: 'unreachable', code: response };
    const kind = response === 'silent' ? response : 'unknown';
    if (address.ssl !== undefined) return tlsErrorPattern.test(response) ? { kind: 'tls-failed', code: response } : { kind };
    if (await speaksKafka(address, signal)) return { kind: 'kafka' };
    return { kind: kind === 'unknown' && (await speaksTls(address)) ? 'tls' : kind };
  }
  const info = parseGatewayInfo(response);
  if (info !== undefined && 'outage' in info) return { kind: 'unavailable', text: String(info.outage), hasStatus: true };
  if (info !== undefined && 'isIsolated' in info) return gatewayWith(info);
  if (info !== undefined || accessErrorIn(response.body) !== undefined) {
    // The node says whether it is isolated only after a login. If that fails, the command's own request reports the error.
    const second = address.auth === undefined ? response : await getIdentity(address, signal);
    return gatewayWith((typeof second === 'string' ? undefined : parseGatewayInfo(second)) ?? {});
  }
  if (rejectedHeader in response.headers) return { kind: 'rejected', text: response.body.trim() };
  return response.status === 503 ? { kind: 'unavailable', text: outageText(response), hasStatus: false } : { kind: 'http' };
}

/** A node explains a 503 in JSON or in plain text. A load balancer without a healthy node usually sends a page. */
function outageText({ body, headers }: HttpResponse): string {
  const { message } = errorIn(body);
  const text = typeof message === 'string' ? message : headers['content-type']?.startsWith('text/plain') ? body : '';
  return (
    text
      .replace(/\p{Cc}+/gu, ' ')
      .trim()
      .slice(0, 500) || 'it, or a proxy in front of it, responded with HTTP 503'
  );
}

/** Whether the server completes a TLS handshake or sends an alert. Nothing is sent to it, so its certificate is not verified. */
function speaksTls({ host, port }: GatewayAddress): Promise<boolean> {
  return new Promise((resolve) => {
    const finish = (result: boolean) => {
      socket.destroy();
      resolve(result);
    };
    const socket = connect({ host, port, rejectUnauthorized: false, timeout: timeoutMs }, () => finish(true));
    socket.on('error', ({ message }) => finish(/alert/i.test(message))).on('timeout', () => finish(false));
  });
}

function gatewayWith(info: object): ProbeResult {
  return { kind: 'gateway', isIsolated: 'isIsolated' in info && info.isIsolated === true };
}

function parseGatewayInfo({ status, body }: HttpResponse): object | undefined {
  const response = status === 200 ? tryParseJson(body) : undefined;
  if (!isObject(response)) return undefined;
  return 'mustLogIn' in response ? response : undefined;
}

/** Returns the response, or an error code string if there was none. */
function getIdentity(address: GatewayAddress, signal: AbortSignal | undefined): Promise<HttpResponse | string> {
  const { host, port, ssl, auth } = address;
  const headers = { ...authorizationHeader(auth), host: formatAddress({ host, port }) };
  const options = { ...ssl, host, port, path: identityPath, headers, agent: false, timeout: timeoutMs, signal };
  return new Promise((resolve) => {
    const httpRequest = (ssl === undefined ? requestPlain : requestTls)(options, (reply) => {
      let body = '';
      reply.setEncoding('utf8').on('data', (text: string) => {
        body += text;
        if (body.length > bodySizeMax) httpRequest.destroy();
      });
      reply.on('end', () => resolve({ status: reply.statusCode ?? 0, body, headers: reply.headers }));
      reply.on('error', () => resolve('truncated'));
      reply.on('aborted', () => resolve('truncated'));
    });
    httpRequest.on('timeout', () => {
      const isConnected = httpRequest.socket?.connecting === false;
      resolve(isConnected ? 'silent' : 'ETIMEDOUT');
      httpRequest.destroy();
    });
    httpRequest.on('error', (error: NodeJS.ErrnoException) => resolve(error.code ?? 'failed'));
    httpRequest.end();
  });
}
