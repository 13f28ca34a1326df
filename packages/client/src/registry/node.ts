// Node entry point of @millrace/client/registry.

import type { GatewayAddresses } from '../core/client.js';
import { type LookupFor, nodeSender } from '../http/node.js';
import { type RegistryOptions, registryHttp } from './api.js';
import { SchemaRegistry } from './client.js';

export * from './index.js';

export interface NodeRegistryOptions extends RegistryOptions {
  /** Replaces `dns.lookup` for the connections to a URL. */
  readonly lookupFor?: LookupFor | undefined;
}

/** Returns a client of the cluster's schema registry. It takes the addresses, `ssl` and `auth` that `connect` takes. */
export function schemaRegistry(addresses: GatewayAddresses = '127.0.0.1:9080', given: NodeRegistryOptions = {}): SchemaRegistry {
  const { lookupFor, ...options } = given;
  return new SchemaRegistry(registryHttp(addresses, options, nodeSender(options, lookupFor)));
}
