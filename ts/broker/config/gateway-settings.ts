import { defaultSettings, type GatewaySettings } from '../../gateway/settings.js';
import type { BrokerConfig } from '../../model/broker-config.js';
import { formatAddress } from '../../model/quantities.js';
import { parseSuperUsers } from '../../model/security/principal.js';
import { createFailureMemory } from '../../security/failure-limiter.js';
import { loginSettingsOf } from '../../security/settings.js';
import type { MemoryPlan } from './memory.js';

/** Maximum number of partitions in a fast path fetch. Must match `native/src/fast_path/fetch.rs`. */
const fastPathPartitionsMax = 32;

/** Derives one gateway's settings from the broker config, the memory plan and the largest batch that the journals can hold. */
export function gatewaySettings(
  config: BrokerConfig,
  memory: MemoryPlan,
  gatewaysCount: number,
  batchSizeMax = config['message-size-max'],
): GatewaySettings {
  const [gateway] = config.gateway;
  const usesNativeSockets = config['websocket-implementation'] !== 'library';
  const socketBuffers = { receive: config['socket.receive.buffer.bytes'], send: config['socket.send.buffer.bytes'] };
  const webSockets = { poolSize: memory.messagesPoolSize, sharesPort: gatewaysCount > 1, socketBuffers };
  const inFlightMax = Math.min(config['in-flight-size-max'], memory.receiveSizeMax);
  return {
    ...defaultSettings,
    ...(usesNativeSockets ? { webSockets } : {}),
    authorization: config['security.enable']
      ? { superUsers: parseSuperUsers(config['super.users']), allowsEveryoneWithoutAcl: config['allow.everyone.if.no.acl.found'] }
      : undefined,
    login: { ...loginSettingsOf(config), failureMemory: createFailureMemory() },
    httpServer: config['http-server'],
    messagesSizeMax: memory.messagesPoolSize,
    kafka: {
      listeners: config.kafka.map((bound, index) => ({ ...bound, advertised: config['kafka-advertised']?.[index] ?? bound })),
      sharesPort: gatewaysCount > 1,
      poolSize: memory.kafkaPoolSize,
      oversizeMemoryMax: memory.kafkaPoolSize,
      requestMemoryMax: config['fast-path'] ? memory.kafkaRequestMemoryMax / 2 : memory.kafkaRequestMemoryMax,
      fastPathMemoryMax: memory.kafkaRequestMemoryMax / 2,
      fetchSessions: {
        countMax: Math.ceil(config['max.incremental.fetch.session.cache.slots'] / gatewaysCount),
        sizeMax: memory.fetchSessionsSize,
        partitionsMin: config['fast-path'] ? fastPathPartitionsMax + 1 : 1,
      },
      requestSizeMax: config['socket.request.max.bytes'],
      idleMs: config['connections.max.idle.ms'],
      socketBuffers,
      hasFastPath: config['fast-path'],
    },
    host: gateway.host,
    port: gateway.port,
    advertised: (config['gateway-advertised'] ?? []).map(formatAddress),
    origins: config.origins ?? defaultSettings.origins,
    limits: {
      ...defaultSettings.limits,
      messageSizeMax: config['message-size-max'],
      batchSizeMax,
      requestsMax: config['requests-max'],
      produceSizeInFlightMax: inFlightMax,
      subscriptionsMax: config['subscriptions-max'],
      idleMsMax: config['idle-seconds-max'] * 1000,
    },
    // Leave space for the largest response too, which a socket accepts only in several writes.
    unreadSizeMax: defaultSettings.unreadSizeMax + config['message-size-max'],
    unsentSizeMax: Math.min(defaultSettings.unsentSizeMax, memory.sendSizeMax),
    waitingSizeMax: memory.receiveSizeMax,
    largeReadSizeMax: memory.readSizeMax,
    fetchMemoryMax: memory.fetchSizeMax,
    sendsFiles: config['fetch-strategy'] !== 'buffer',
  };
}
