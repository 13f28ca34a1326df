// Browser entry point of @millrace/client/registry. A node also serves it as /sdk-registry.js.

import { defaultGateway } from '../browser/page.js';
import type { GatewayAddresses } from '../core/client.js';
import { invalidArgument } from '../core/errors.js';
import { SchemaRegistry } from './client.js';
import { RegistryHttp, type RegistryOptions, type Send } from './http.js';

export * from './index.js';

const send: Send = async (url, request) => {
  const response = await fetch(url, request);
  return { status: response.status, text: await response.text() };
};

/** Returns a client of the schema registry, by default at the gateway that served this page. It takes the `auth` that `connect` takes. */
export function schemaRegistry(addresses: GatewayAddresses = defaultGateway(), options: RegistryOptions = {}): SchemaRegistry {
  if (typeof options.ssl === 'object')
    throw invalidArgument('schemaRegistry: a browser uses its own certificates; set ssl to true');
  return new SchemaRegistry(new RegistryHttp(addresses, options, send));
}
