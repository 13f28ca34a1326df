// Browser entry point of the npm package. It loads the extras on first use, so a bundler puts them in a file of their own.

import { type Client, type ConnectOptions, connectWith, type GatewayAddresses } from '../core/client.js';
import { onDemand } from './on-demand.js';
import { defaultGateway } from './page.js';
import { browserRuntime } from './runtime.js';

export * from '../core/index.js';

const runtime = { ...browserRuntime, ...onDemand };

/**
 * Connects to a gateway, by default the one that served this page. With several addresses, the client uses the first that
 * responds and moves to another when its node fails.
 */
export function connect(addresses: GatewayAddresses = defaultGateway(), options: ConnectOptions = {}): Promise<Client> {
  return connectWith(addresses, options, runtime);
}
