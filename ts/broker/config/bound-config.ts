import { networkInterfaces } from 'node:os';
import { assert } from '../../model/assert.js';
import type { BrokerConfig } from '../../model/broker-config.js';
import { type Address, isWildcard } from '../../model/quantities.js';
import type { PortClaim } from '../port-claim.js';

/**
 * Returns the configuration with the addresses that were actually bound: chosen ports replace port 0, and resolved IP
 * addresses replace the host names of Kafka listeners. The host names are still advertised to clients. The claims are the
 * gateway's, followed by one per Kafka listener, and the peer address's if there is one.
 */
export function boundConfig(config: BrokerConfig, [gateway, ...others]: readonly PortClaim[]): BrokerConfig {
  const [listeners, peer] = [others.slice(0, config.kafka.length), others[config.kafka.length]];
  assert(gateway !== undefined && listeners.length === config.kafka.length, 'expected one port claim per listen address');
  const kafkaAdvertised = config['kafka-advertised'] ?? config.kafka.map(({ host }) => ({ host, port: 0 }));
  const gatewayAdvertised = config['gateway-advertised'] ?? [
    { host: advertisedHost(config.gateway.host, networkInterfaces()), port: 0 },
  ];
  return {
    ...config,
    gateway: { host: config.gateway.host, port: gateway.port },
    'gateway-advertised': gatewayAdvertised.map((name) => withPort(name, gateway.port)),
    kafka: listeners.map(({ host, port }) => ({ host, port })),
    'kafka-advertised': kafkaAdvertised.map((name, index) => withPort(name, listeners[index]?.port ?? 0)),
    ...(peer && boundPeer(config, peer)),
  };
}

function boundPeer(config: BrokerConfig, { host, port }: PortClaim): Pick<BrokerConfig, 'peer' | 'peer-advertised'> {
  const inQuorum = config.quorum?.find(({ nodeId }) => nodeId === config['node-id'])?.address;
  const advertised = config['peer-advertised'] ?? inQuorum ?? { host: config.peer?.host ?? host, port };
  return { peer: { host, port }, 'peer-advertised': withPort(advertised, port) };
}

const withPort = ({ host, port }: Address, bound: number): Address => ({ host, port: port === 0 ? bound : port });

/**
 * Returns the host to advertise. For a wildcard bind this is the machine's first non-loopback address, preferring IPv4 to
 * IPv6.
 */
export function advertisedHost(bound: string, interfaces: ReturnType<typeof networkInterfaces>): string {
  if (!isWildcard({ host: bound })) return bound;
  const external = Object.values(interfaces).flatMap((addresses = []) => addresses.filter(({ internal }) => !internal));
  const found = external.find(({ family }) => family === 'IPv4') ?? external.find(({ scopeid }) => scopeid === 0);
  return found?.address ?? '127.0.0.1';
}
