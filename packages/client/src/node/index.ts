// Node entry point of the SDK.

import { type Client, type ConnectOptions, connectWith, type GatewayAddresses } from '../core/client.js';
import { parseAddresses } from '../core/connection/gateway-url.js';
import { ConnectionError } from '../core/errors.js';
import { apacheKafkaHint, speaksKafka } from './kafka-port.js';
import { nodeRuntime } from './runtime.js';

export * from '../core/index.js';

/**
 * Connects to the gateway of any node in the cluster, given as `host:port`, `ws://host:port` or `wss://host:port`. With several
 * addresses, the client uses one that responds and moves to another when its node fails.
 */
export async function connect(addresses: GatewayAddresses = '127.0.0.1:9080', options: ConnectOptions = {}): Promise<Client> {
  try {
    return await connectWith(addresses, options, nodeRuntime);
  } catch (error) {
    const kafka = error instanceof ConnectionError && error.code === 'connection-failed' && (await findKafkaPort(addresses));
    if (!kafka) throw error;
    throw new ConnectionError('connection-failed', `${kafka} is a Kafka port, not a Millrace gateway`, false, apacheKafkaHint);
  }
}

const probeTimeoutMs = 1_000;

async function findKafkaPort(addresses: GatewayAddresses): Promise<string | undefined> {
  const urls = parseAddresses(addresses, false);
  const probes = urls.map(({ hostname, port }) =>
    speaksKafka({ host: hostname.replace(/^\[|]$/g, ''), port: Number(port) }, AbortSignal.timeout(probeTimeoutMs)),
  );
  return urls[(await Promise.all(probes)).indexOf(true)]?.host;
}
