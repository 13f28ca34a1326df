// Translates the node's configuration into the settings of its *gateways*: the client-facing half of each data thread, which
// serves Kafka, WebSocket and HTTP connections. node.ts calls it once at startup, and sends the result to every data thread. The
// shared tables that it creates let those threads enforce quotas and login throttling together.

import { formatAddress } from '@millrace/common/quantities';
import { parseSuperUsers } from '@millrace/protocol/security/principal';
import { fixedLimits, fixedSettings, type GatewaySettings } from '../../gateway/settings.js';
import type { BrokerConfig } from '../../model/config/broker-config.js';
import { adminListenersOf } from '../../model/config/connection-config.js';
import { failureTimeoutsOf } from '../../model/config/failure-timeouts.js';
import { type ListenerAddress, usesTls } from '../../model/config/listeners.js';
import { clientAuthOf } from '../../model/config/tls-config.js';
import type { NodePolicy } from '../../model/security/node-policies.js';
import { createSharedTable } from '../../rpc/ring/shared-table.js';
import { createFailureMemory } from '../../security/failure-limiter.js';
import { loginSettingsOf } from '../../security/settings.js';
import type { MemoryPlan } from './memory.js';

/**
 * Derives one gateway's settings from the broker config, the memory plan, the largest batch that the journals can hold and the
 * id of the TLS credentials.
 */
export function gatewaySettings(
  config: BrokerConfig,
  memory: MemoryPlan,
  gatewaysCount: number,
  batchSizeMax = config['message-size-max'],
  credentialsId?: number,
): GatewaySettings {
  const withClientAuth = <L extends ListenerAddress>(listener: L) => ({
    ...listener,
    clientAuth: clientAuthOf(config, listener.protocol),
  });
  const tlsFor = (listeners: readonly ListenerAddress[]) =>
    credentialsId !== undefined && listeners.some(({ protocol }) => usesTls(protocol))
      ? { credentialsId, handshakeMs: config['ssl-handshake-timeout-ms'] }
      : undefined;
  const listeners = [...config.gateway, ...adminListenersOf(config).map((listener) => ({ ...listener, isAdmin: true as const }))];
  const socketBuffers = { receive: config['socket.receive.buffer.bytes'], send: config['socket.send.buffer.bytes'] };
  const inFlightMax = Math.min(config['in-flight-size-max'], memory.receiveSizeMax);
  return {
    ...fixedSettings,
    timeouts: failureTimeoutsOf(config),
    webSockets: { poolSize: memory.messagesPoolSize, sharesPort: gatewaysCount > 1, socketBuffers, tls: tlsFor(listeners) },
    authorization: nodePolicyOf(config),
    login: { ...loginSettingsOf(config), failureMemory: createFailureMemory() },
    quotas: {
      windowMs: config['quota.window.size.seconds'] * 1000,
      windowsCount: config['quota.window.num'],
      defaults: {
        request_percentage: config['quota.default.request.percentage'],
        max_connections: config['quota.default.max.connections'],
      },
      superUsers: nodePolicyOf(config)?.superUsers,
      memory: { buckets: createSharedTable(), connections: createSharedTable() },
    },
    requests: {
      elementsMax: config['request.elements.max'],
      elementRate: config['quota.request.element.rate'],
      waitingSizeMax: memory.receiveSizeMax,
      visitorsSizeMax: memory.visitorsSizeMax,
      elementQuotas: createSharedTable(),
    },
    hasAuditTopic: config['security.enable'] && config['audit.log.enable'],
    hasFollowerReads: config['follower-reads'],
    httpServer: config['http-server'],
    messagesSizeMax: memory.messagesPoolSize,
    kafka: {
      listeners: config.kafka.map((bound, index) => ({
        ...withClientAuth(bound),
        advertised: config['kafka-advertised']?.[index] ?? bound,
      })),
      tls: tlsFor(config.kafka),
      sharesPort: gatewaysCount > 1,
      poolSize: memory.kafkaPoolSize,
      oversizeMemoryMax: memory.kafkaPoolSize,
      requestMemoryMax: memory.kafkaRequestMemoryMax / 2,
      fastPathMemoryMax: memory.kafkaRequestMemoryMax / 2,
      fetchSessions: {
        countMax: Math.ceil(config['max.incremental.fetch.session.cache.slots'] / gatewaysCount),
        sizeMax: memory.fetchSessionsSize,
      },
      newestConnections: createSharedTable(),
      requestSizeMax: config['socket.request.max.bytes'],
      idleMs: config['connections.max.idle.ms'],
      socketBuffers,
    },
    listeners: listeners.map(withClientAuth),
    advertised: (config['gateway-advertised'] ?? []).map(formatAddress),
    runbooksUrl: runbooksUrlOf(config),
    origins: config.origins ?? [],
    allowsLocalOrigins: config.dev,
    limits: {
      ...fixedLimits,
      messageSizeMax: config['message-size-max'],
      batchSizeMax,
      requestsMax: config['requests-max'],
      produceSizeInFlightMax: inFlightMax,
      subscriptionsMax: config['subscriptions-max'],
      idleMsMax: config['idle-seconds-max'] * 1000,
    },
    // Leave space for the largest response too, which a socket accepts only in several writes.
    unreadSizeMax: fixedSettings.unreadSizeMax + config['message-size-max'],
    unsentSizeMax: Math.min(fixedSettings.unsentSizeMax, memory.sendSizeMax),
    waitingSizeMax: memory.receiveSizeMax,
    largeReadSizeMax: memory.readSizeMax,
    latestValuesSizeMax: config['latest-values-memory'] ?? memory.latestValuesSize,
    sharePartitionsSizeMax: memory.sharePartitionsSizeMax,
    fetchMemoryMax: memory.fetchSizeMax,
  };
}

/** Returns `undefined` if security is off. */
export function nodePolicyOf(config: BrokerConfig): NodePolicy | undefined {
  if (!config['security.enable']) return undefined;
  return {
    superUsers: parseSuperUsers(config['super.users']),
    allowsEveryoneWithoutAcl: config['allow.everyone.if.no.acl.found'],
  };
}

/** The runbooks are served with the console, on the admin port if there is one. */
function runbooksUrlOf(config: BrokerConfig): string {
  const advertised = config['gateway-advertised']?.[0] ?? config.gateway[0];
  const { protocol = 'http', port } = adminListenersOf(config)[0] ?? advertised;
  return `${protocol}://${formatAddress({ host: advertised.host, port })}/runbooks.html`;
}
