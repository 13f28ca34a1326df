// The settings of a gateway in tests. A node computes its own from its configuration and memory.

import { assert } from '@millrace/common/assert';
import { fixedLimits, fixedSettings, type GatewaySettings, type SessionLimits } from '../../../ts/gateway/settings.js';
import { readBrokerConfig } from '../../../ts/model/config/broker-config-reader.js';
import { defaultFailureTimeouts } from '../../../ts/model/config/failure-timeouts.js';
import { createSharedTable } from '../../../ts/rpc/ring/shared-table.js';
import { loginSettingsOf } from '../../../ts/security/settings.js';

const mebibyte = 1 << 20;

const defaultConfig = readBrokerConfig({});
assert(defaultConfig.ok, 'the default configuration must be valid');
export const defaultLoginSettings = loginSettingsOf(defaultConfig.value);

export const defaultLimits: SessionLimits = {
  ...fixedLimits,
  messageSizeMax: 8 * mebibyte,
  batchSizeMax: mebibyte + 12,
  requestsMax: 1024,
  produceSizeInFlightMax: 32 * mebibyte,
  subscriptionsMax: 256,
  idleMsMax: 60_000,
};

export const defaultSettings: GatewaySettings = {
  ...fixedSettings,
  timeouts: defaultFailureTimeouts,
  login: defaultLoginSettings,
  quotas: { windowMs: 1000, windowsCount: 11 },
  requests: { elementsMax: 65_536, elementRate: 500, waitingSizeMax: 32 * mebibyte, visitorsSizeMax: 64 * mebibyte },
  hasAuditTopic: false,
  webSockets: {
    tls: undefined,
    poolSize: 32 * mebibyte,
    sharesPort: false,
    socketBuffers: { receive: undefined, send: undefined },
  },
  httpServer: 'node',
  kafka: {
    listeners: [],
    tls: undefined,
    sharesPort: false,
    poolSize: mebibyte,
    oversizeMemoryMax: mebibyte,
    requestMemoryMax: mebibyte,
    fastPathMemoryMax: 32 * mebibyte,
    fetchSessions: { countMax: 1000, sizeMax: mebibyte },
    newestConnections: createSharedTable(16),
    requestSizeMax: mebibyte,
    idleMs: 600_000,
    socketBuffers: { receive: undefined, send: undefined },
  },
  listeners: [{ protocol: 'http', host: '127.0.0.1', port: 9080, clientAuth: undefined }],
  advertised: [],
  runbooksUrl: '',
  origins: [],
  allowsLocalOrigins: false,
  limits: defaultLimits,
  waitingSizeMax: 32 * mebibyte,
  largeReadSizeMax: 16 * mebibyte,
  fetchMemoryMax: 32 * mebibyte,
  hasFollowerReads: true,
  latestValuesSizeMax: 32 * mebibyte,
  sharePartitionsSizeMax: 128 * mebibyte,
  messagesSizeMax: 32 * mebibyte,
};
