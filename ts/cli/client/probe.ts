import { type IncomingHttpHeaders, request } from 'node:http';
import { type Address, formatAddress } from '../../model/quantities.js';
import { rejectedHeader } from '../../model/rejected-header.js';
import { startingHeader } from '../../model/starting-response.js';
import { speaksKafka } from './kafka-port.js';

/** The kind of service found at an address. */
export type ProbeResult =
  /** `isIsolated` means that the node is cut off from the rest of its cluster. */
  | { readonly kind: 'gateway'; readonly isIsolated: boolean }
  /** A gateway that rejected the request. `text` is its explanation. */
  | { readonly kind: 'rejected'; readonly text: string }
  /** A node that does not serve clients yet. `text` says why. */
  | { readonly kind: 'starting'; readonly text: string }
  /** No connection could be made. `code` is the system error code. */
  | { readonly kind: 'unreachable'; readonly code: string }
  | { readonly kind: 'kafka' }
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

interface HttpResponse {
  readonly status: number;
  readonly body: string;
  readonly headers: IncomingHttpHeaders;
}

/** Identifies the service at an address, so that error messages can suggest a fix. */
export async function probe(address: Address, signal?: AbortSignal): Promise<ProbeResult> {
  const response = await fetchNodeInfo(address, signal);
  if (typeof response === 'string') {
    if (connectErrorCodes.has(response) || signal?.aborted) return { kind: 'unreachable', code: response };
    return { kind: (await speaksKafka(address, signal)) ? 'kafka' : 'unknown' };
  }
  const info = response.status === 200 ? parseNodeInfo(response.body) : undefined;
  if (info !== undefined) return { kind: 'gateway', isIsolated: 'isIsolated' in info && info.isIsolated === true };
  if (rejectedHeader in response.headers) return { kind: 'rejected', text: response.body.trim() };
  if (startingHeader in response.headers) return { kind: 'starting', text: response.body.trim() };
  return { kind: 'http' };
}

function parseNodeInfo(body: string): object | undefined {
  try {
    const response: unknown = JSON.parse(body);
    return typeof response === 'object' && response !== null && 'clusterId' in response && 'nodeId' in response
      ? response
      : undefined;
  } catch {
    return undefined;
  }
}

/** Requests `/api/v1/node`. Returns the response, or an error code string if there was none. */
function fetchNodeInfo({ host, port }: Address, signal: AbortSignal | undefined): Promise<HttpResponse | string> {
  return new Promise((resolve) => {
    const headers = { host: formatAddress({ host, port }) };
    const options = { host, port, path: '/api/v1/node', headers, agent: false, timeout: timeoutMs, signal };
    const httpRequest = request(options, (reply) => {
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
