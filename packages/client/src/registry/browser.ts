// Browser entry point of @millrace/client/registry. A node also serves it as /sdk-registry.js.

import { onPage } from '../browser/page.js';
import type { GatewayAddresses } from '../core/client.js';
import { browserSender } from '../http/browser.js';
import { type RegistryOptions, registryHttp } from './api.js';
import { SchemaRegistry } from './client.js';

export * from './index.js';

/**
 * Returns a client of the schema registry, by default at the gateway that served this page. It takes the `auth` that `connect`
 * takes.
 */
export function schemaRegistry(addresses?: GatewayAddresses, options: RegistryOptions = {}): SchemaRegistry {
  return new SchemaRegistry(registryHttp(onPage(addresses), options, browserSender('schemaRegistry', options)));
}
