// Node entry point of @millrace/client/registry. It uses node:http(s), because Node's fetch takes no TLS settings.

import { Agent as HttpAgent, request as httpRequest, type IncomingMessage } from 'node:http';
import { Agent as HttpsAgent, request as httpsRequest } from 'node:https';
import type { LookupFunction } from 'node:net';
import type { GatewayAddresses } from '../core/client.js';
import { checkSslOptions } from '../core/connection/ssl.js';
import { adviceFor, tlsOptionsOf } from '../node/tls.js';
import { SchemaRegistry } from './client.js';
import { RegistryHttp, type RegistryOptions, type Send } from './http.js';

export * from './index.js';

const responseSizeMax = 256 * 1024 * 1024;
/** Lookups come in bursts, so a connection is kept only briefly. */
const agentOptions = { keepAlive: true, timeout: 1_000, maxSockets: 8 };

export interface NodeRegistryOptions extends RegistryOptions {
  /** Replaces `dns.lookup` for the connections to a URL. */
  readonly lookupFor?: ((url: URL) => (hostname: string, options: never, callback: never) => void) | undefined;
}

/** Returns a client of the cluster's schema registry. It takes the addresses, `ssl` and `auth` that `connect` takes. */
export function schemaRegistry(addresses: GatewayAddresses = '127.0.0.1:9080', given: NodeRegistryOptions = {}): SchemaRegistry {
  const { lookupFor, ...options } = given;
  const { ssl } = options;
  if (typeof ssl === 'object') checkSslOptions(ssl);
  return new SchemaRegistry(
    new RegistryHttp(addresses, options, senderWith(typeof ssl === 'object' ? tlsOptionsOf(ssl) : {}, lookupFor)),
  );
}

function senderWith(tlsOptions: object, lookupFor: NodeRegistryOptions['lookupFor']): Send {
  const plain = { request: httpRequest, agent: new HttpAgent(agentOptions) };
  const secure = { request: httpsRequest, agent: new HttpsAgent({ ...agentOptions, ...tlsOptions }) };
  return async (url, { body, ...options }) => {
    const { request, agent } = url.startsWith('https:') ? secure : plain;
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      const onError = ({ message, code = '' }: NodeJS.ErrnoException) =>
        reject(new Error(options.signal.aborted ? 'the request timed out' : (message || code) + adviceFor(code)));
      request(url, { ...options, agent, lookup: lookupFor?.(new URL(url)) as LookupFunction | undefined }, resolve)
        .on('error', onError)
        .end(body);
    });
    return { status: response.statusCode ?? 0, text: await textOf(response) };
  };
}

async function textOf(response: IncomingMessage): Promise<string> {
  let text = '';
  for await (const chunk of response.setEncoding('utf8')) {
    text += chunk;
    if (text.length > responseSizeMax) throw new Error(`the response is larger than ${responseSizeMax} bytes`);
  }
  return text;
}
