// Node entry point of the SDK.

import { type Client, type ConnectOptions, connectWith, type GatewayAddresses } from '../core/client.js';
import { nodeRuntime } from './runtime.js';

export * from '../core/index.js';

/**
 * Connects to the gateway of any node in the cluster, given as `host:port`, `ws://host:port` or `wss://host:port`. With several addresses, the client
 * uses the first that responds and moves to another when its node fails.
 */
export function connect(addresses: GatewayAddresses = '127.0.0.1:9080', options: ConnectOptions = {}): Promise<Client> {
  return connectWith(addresses, options, nodeRuntime);
}
