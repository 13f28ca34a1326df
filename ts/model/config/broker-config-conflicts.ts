// Checks that individually valid broker settings are consistent with each other.

import { type Address, formatAddress, isWildcard } from '@millrace/common/quantities';
import { superUsersProblem } from './authorization-config.js';
import type { BrokerConfig, BrokerSettingName } from './broker-config.js';
import { adminListenersOf, connectionConflict } from './connection-config.js';
import { developmentConflict } from './development.js';
import { exposures } from './exposure.js';
import { failureTimeoutsConflict } from './failure-timeouts.js';
import { groupConfigSettingsConflict } from './group-config.js';
import { formatListener } from './listeners.js';
import { loginConflict } from './login-config.js';
import { peerTlsConflict, tlsConflict } from './tls-config.js';
import { topicDefaultsConflict } from './topic-defaults.js';

/** Returns an error message if settings contradict each other, or `undefined` if they are consistent. */
export function settingsConflict(config: BrokerConfig): string | undefined {
  const clusterProblem = developmentConflict(config) ?? clusterConflict(config);
  if (clusterProblem !== undefined) return clusterProblem;
  const superUsers = superUsersProblem(config['super.users']);
  if (superUsers !== undefined) return `super.users ${superUsers}`;
  if (config['security.enable'] && config['security.turn.off'])
    return 'security.turn.off and security.enable exclude each other; remove one of them';
  if (config['group.min.session.timeout.ms'] > config['group.max.session.timeout.ms'])
    return 'group.min.session.timeout.ms must not exceed group.max.session.timeout.ms';
  if (config['remote-storage']?.startsWith('s3://') === false)
    return `remote-storage is ${config['remote-storage']}; write it as s3://BUCKET/PREFIX`;
  if (config['io-trace'] !== undefined && config.data.includes(',')) return 'io-trace supports only one data directory';
  const [exposure] = config.insecure ? [] : exposures(config);
  if (exposure !== undefined) return `${exposure}: bind to 127.0.0.1, secure it (see millrace init --help), or pass --insecure`;
  return (
    protocolsConflict(config) ??
    tlsConflict(config, [...config.kafka, ...config.gateway, ...adminListenersOf(config)]) ??
    connectionConflict(config) ??
    peerTlsConflict(config) ??
    failureTimeoutsConflict(config) ??
    loginConflict(config) ??
    advertisedConflict(config) ??
    groupConfigSettingsConflict(config) ??
    topicDefaultsConflict(config, config['message-size-max'])
  );
}

function clusterConflict(config: BrokerConfig): string | undefined {
  const { quorum, peer, join, 'node-id': nodeId, 'peer-advertised': advertised } = config;
  if (quorum !== undefined && !quorum.some((voter) => voter.nodeId === nodeId)) {
    const listed = quorum.map((voter) => voter.nodeId).join(', ');
    return `quorum must include this node (${nodeId}), but it lists only ${listed}; use join to add a node to an existing cluster`;
  }
  if (quorum !== undefined && quorum.length > 1 && peer === undefined)
    return 'a quorum with more than one voter requires the peer setting';
  if (quorum !== undefined && ![1, 3, 5].includes(quorum.length))
    return `quorum must list 1, 3 or 5 nodes, not ${quorum.length}; start further nodes with join`;
  if (quorum !== undefined && new Set(quorum.map(({ address }) => formatAddress(address))).size < quorum.length)
    return 'quorum lists the same address for two nodes';
  if (join !== undefined && peer === undefined)
    return 'join requires the peer setting: add --peer HOST:PORT, the address on which this node listens for other nodes';
  if (peer !== undefined && isWildcard(peer) && advertised === undefined && quorum === undefined)
    return `peer is bound to a wildcard address (${formatAddress(peer)}): set peer-advertised to the address that other nodes should connect to`;
  return (
    wildcardConflict('peer-advertised', advertised && [advertised]) ??
    wildcardConflict(
      'quorum',
      quorum?.map(({ address }) => address),
    )
  );
}

function protocolsConflict(config: BrokerConfig): string | undefined {
  const { kafka, gateway } = config;
  if (new Set(gateway.map(({ protocol }) => protocol)).size < gateway.length)
    return 'gateway takes at most one http address and one https address';
  for (const [index, advertised] of (config['kafka-advertised'] ?? []).entries()) {
    const protocol = kafka[index]?.protocol;
    if (protocol !== undefined && (advertised.protocol ?? protocol) !== protocol)
      return `kafka-advertised has ${advertised.protocol}://${formatAddress(advertised)}, but the listener at that position is ${protocol}`;
  }
  const stray = config['gateway-advertised']?.find(
    ({ protocol }) => protocol !== undefined && !gateway.some((listener) => listener.protocol === protocol),
  );
  return stray && `gateway-advertised has ${formatListener(stray)}, but gateway has no ${stray.protocol} listener`;
}

/** Checks that advertised addresses are usable. Clients connect to the advertised address, so it cannot be a wildcard. */
function advertisedConflict(config: BrokerConfig): string | undefined {
  const { kafka, 'kafka-advertised': advertised } = config;
  if (advertised !== undefined && advertised.length !== kafka.length)
    return `kafka has ${kafka.length} addresses but kafka-advertised has ${advertised.length}: give one advertised address per listener, in the same order`;
  const wildcard = kafka.find(isWildcard);
  if (advertised === undefined && wildcard !== undefined)
    return `kafka is bound to a wildcard address (${formatAddress(wildcard)}): set kafka-advertised to the address that clients should connect to`;
  return wildcardConflict('kafka-advertised', advertised) ?? wildcardConflict('gateway-advertised', config['gateway-advertised']);
}

function wildcardConflict(setting: BrokerSettingName, addresses: readonly Address[] = []): string | undefined {
  const wildcard = addresses.find(isWildcard);
  if (wildcard === undefined) return undefined;
  return `${setting} contains the wildcard address ${formatAddress(wildcard)}, which clients cannot connect to: use an address of this host`;
}
