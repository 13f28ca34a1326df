import { networkInterfaces } from 'node:os';
import { assert } from '@millrace/common/assert';
import { type Address, isWildcard } from '@millrace/common/quantities';
import type { BrokerConfig } from '../../model/config/broker-config.js';
import { adminListenersOf } from '../../model/config/connection-config.js';
import type { GatewayProtocol, ListenerAddress, ListenerProtocol } from '../../model/config/listeners.js';
import type { PortClaim } from '../port-claim.js';

/** The addresses to claim, in the order in which `boundConfig` expects the claims. */
export function listenAddresses(config: BrokerConfig): readonly Address[] {
  const { gateway, kafka, peer } = config;
  return [...gateway, ...adminListenersOf(config), ...kafka, ...(peer === undefined ? [] : [peer])];
}

/**
 * Returns the configuration with the addresses that were actually bound: chosen ports replace port 0, and resolved IP
 * addresses replace the host names of Kafka listeners. The host names are still advertised to clients. Every advertised
 * address gets the protocol of its listener.
 */
export function boundConfig(config: BrokerConfig, claims: readonly PortClaim[]): BrokerConfig {
  const claimAt = (index: number) => {
    const claim = claims[index];
    assert(claim !== undefined, 'expected one port claim per listen address');
    return claim;
  };
  const gateway = mapListeners(config.gateway, ({ host }, index) => ({ host, port: claimAt(index).port }));
  const admin = adminListenersOf(config).map((listener) => ({ ...listener, port: claimAt(gateway.length).port }));
  const kafka = mapListeners(config.kafka, (_, index) => claimAt(gateway.length + admin.length + index));
  const kafkaAdvertised = config['kafka-advertised'] ?? config.kafka.map(({ host }) => ({ host, port: 0 }));
  return {
    ...config,
    gateway,
    'gateway-advertised': gateway.flatMap((listener) => gatewayNames(config, listener)),
    ...(admin.length > 0 && { 'admin-gateway': admin }),
    kafka,
    'kafka-advertised': mapListeners(kafka, (bound, index) => withPort(kafkaAdvertised[index] ?? bound, bound.port)),
    ...(config.peer && boundPeer(config, claimAt(gateway.length + admin.length + kafka.length))),
  };
}

type Listeners<P extends ListenerProtocol> = readonly [ListenerAddress<P>, ...ListenerAddress<P>[]];

/** Replaces the address of each listener, and keeps its protocol. */
function mapListeners<P extends ListenerProtocol>(
  [first, ...others]: Listeners<P>,
  addressOf: (listener: Address, index: number) => Address,
): Listeners<P> {
  const replace = (listener: ListenerAddress<P>, index: number) => {
    const { host, port } = addressOf(listener, index);
    return { protocol: listener.protocol, host, port };
  };
  return [replace(first, 0), ...others.map((listener, index) => replace(listener, index + 1))];
}

/** The advertised addresses of one bound gateway listener. There is at least one. */
function gatewayNames(config: BrokerConfig, { protocol, host, port }: ListenerAddress<GatewayProtocol>) {
  const given = (config['gateway-advertised'] ?? []).filter((name) => (name.protocol ?? config.gateway[0].protocol) === protocol);
  const names = given.length > 0 ? given : [{ host: advertisedHost(host, networkInterfaces()), port: 0 }];
  return names.map((name) => ({ protocol, ...withPort(name, port) }));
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
