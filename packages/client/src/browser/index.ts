// Browser entry point of the SDK, for the npm package, /sdk.js and the console.

import { type Client, type ConnectOptions, connectWith, type GatewayAddresses } from '../core/client.js';
import { onPage } from './page.js';
import { browserRuntime } from './runtime.js';

export * from '../core/index.js';

/**
 * Connects to a gateway, by default the one that served this page. With several addresses, the client uses a random one that
 * responds and moves to another when its node fails.
 */
export function connect(addresses?: GatewayAddresses, options: ConnectOptions = {}): Promise<Client> {
  return connectWith(onPage(addresses), options, browserRuntime);
}
