// Node entry point of the SDK: binds the portable core to `ws`, zlib and diagnostics channels.

import { type Client, type ConnectOptions, connectWith, type GatewayAddresses, type Runtime } from '../core/client.js';
import { systemClock } from '../core/clock.js';
import { codecLoaders } from '../core/compression/loaders.js';
import { DirectConnection } from '../core/direct/direct-connection.js';
import { version } from '../core/version.js';
import { observe } from './diagnostics.js';
import { gzip } from './gzip.js';
import { dial, dialWithSsl } from './websocket.js';

export * from '../core/index.js';

const runtime: Runtime = {
  name: `millrace-js/${version} node/${process.versions.node}`,
  dial,
  dialWithSsl,
  clock: systemClock,
  random: Math.random,
  codecs: { ...codecLoaders, gzip: async () => gzip },
  observe,
  directConnection: DirectConnection,
  onWake: () => () => undefined,
};

/**
 * Connects to the gateway of any node in the cluster, given as `host:port`, `ws://host:port` or `wss://host:port`. With several addresses, the client
 * uses the first that responds and moves to another when its node fails.
 */
export function connect(addresses: GatewayAddresses = '127.0.0.1:9080', options: ConnectOptions = {}): Promise<Client> {
  return connectWith(addresses, options, runtime);
}
