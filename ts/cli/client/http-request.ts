import { type ClientRequest, request as httpRequest, type IncomingMessage, type RequestOptions } from 'node:http';
import { request as httpsRequest } from 'node:https';
import { formatAddress } from '@millrace/common/quantities';
import type { GatewayAddress } from './bootstrap.js';
import { authorizationHeader } from './credentials.js';

/** Starts a request to a gateway on a connection of its own, with the address's TLS settings and credentials. */
export function requestGateway(
  { host, port, ssl, auth }: GatewayAddress,
  options: Omit<RequestOptions, 'headers'> & { readonly headers?: Readonly<Record<string, string>> },
  onResponse: (response: IncomingMessage) => void,
): ClientRequest {
  const headers = { ...options.headers, ...authorizationHeader(auth), host: formatAddress({ host, port }) };
  return (ssl === undefined ? httpRequest : httpsRequest)({ ...options, ...ssl, host, port, headers, agent: false }, onResponse);
}
