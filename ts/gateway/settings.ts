import { defaultVisitorLimits, recordBurstMs, type VisitorLimits } from '@millrace/protocol/security/visitor';
import type { FailureTimeouts } from '../model/config/failure-timeouts.js';
import type { GatewayProtocol, KafkaProtocol, ListenerAddress } from '../model/config/listeners.js';
import type { ClientAuth } from '../model/config/tls-config.js';
import type { NodePolicy } from '../model/security/node-policies.js';
import type { SharedTableMemory } from '../rpc/ring/shared-table.js';
import type { LoginSettings } from '../security/settings.js';
import type { QuotaSettings } from './quotas/quota-enforcer.js';
import type { RequestSettings } from './requests/scheduler.js';

/** A listener for Kafka clients. */
export interface KafkaListenerSettings {
  readonly protocol: KafkaProtocol;
  /** Set exactly if the protocol uses TLS. */
  readonly clientAuth: ClientAuth | undefined;
  /** An IP address, not a host name. */
  readonly host: string;
  readonly port: number;
  /** The address that Metadata responses advertise to clients of this listener. */
  readonly advertised: { readonly host: string; readonly port: number };
}

/** A listener for WebSocket and HTTP clients. Port 0 picks a free port. */
export interface GatewayListenerSettings extends ListenerAddress<GatewayProtocol> {
  /** Set exactly if the protocol uses TLS. */
  readonly clientAuth: ClientAuth | undefined;
  /** If one listener has this set, the others serve only applications. */
  readonly isAdmin?: true;
}

/** Settings for native sockets that have a TLS listener. */
export interface TlsSettings {
  /** Identifies the node's certificate, key and authorities in native code. */
  readonly credentialsId: number;
  readonly handshakeMs: number;
}

/** Kernel buffer sizes for each connection. `undefined` leaves the size to the kernel. */
export interface SocketBuffers {
  readonly receive: number | undefined;
  readonly send: number | undefined;
}

export interface KafkaSettings {
  readonly listeners: readonly KafkaListenerSettings[];
  readonly tls: TlsSettings | undefined;
  /** Whether other gateway threads of this node listen on the same port. */
  readonly sharesPort: boolean;
  /** Size of the receive buffer pool, in bytes. */
  readonly poolSize: number;
  /** Memory budget for frames that are too large for the receive pool. */
  readonly oversizeMemoryMax: number;
  /** Memory budget for in-flight requests and unsent responses, excluding record data. */
  readonly requestMemoryMax: number;
  readonly fetchSessions: { readonly countMax: number; readonly sizeMax: number };
  /** Shared by the node's gateway threads; see kafka/replaced-connections.ts. */
  readonly newestConnections: SharedTableMemory;
  readonly requestSizeMax: number;
  readonly idleMs: number;
  readonly socketBuffers: SocketBuffers;
  /** Memory budget for in-flight fast-path requests. */
  readonly fastPathMemoryMax: number;
}

/** Settings for the sockets of WebSocket and HTTP clients. */
export interface WebSocketSettings {
  readonly tls: TlsSettings | undefined;
  /** Size of the receive buffer pool, in bytes. */
  readonly poolSize: number;
  /** Whether other gateway threads of this node listen on the same port. */
  readonly sharesPort: boolean;
  readonly socketBuffers: SocketBuffers;
}

/** The limits that the WebSocket server announces in Welcome and enforces. */
export interface SessionLimits {
  readonly messageSizeMax: number;
  readonly batchSizeMax: number;
  readonly batchRecordsMax?: number;
  readonly requestsMax: number;
  readonly produceSizeInFlightMax: number;
  readonly subscriptionsMax: number;
  readonly creditMax: number;
  readonly fetchSizeMax: number;
  readonly idleMsMax: number;
  /** How long a connection may take to send Hello and log in. Not announced. */
  readonly helloMsMax: number;
  /** Maximum size of a message before Welcome, if that is below `messageSizeMax`. Not announced. */
  readonly helloSizeMax?: number | undefined;
}

export type AuthorizationSettings = NodePolicy;

export interface GatewaySettings {
  readonly timeouts: FailureTimeouts;
  readonly login: LoginSettings;
  readonly quotas: QuotaSettings;
  readonly requests: RequestSettings;
  /** Whether security events are written to the audit topic. */
  readonly hasAuditTopic: boolean;
  /** If absent, security is off and every request is allowed. */
  readonly authorization?: AuthorizationSettings | undefined;
  readonly webSockets: WebSocketSettings;
  /** The HTTP server. `node` is node:http, and `library` is uWebSockets.js. */
  readonly httpServer: 'node' | 'library';
  readonly kafka: KafkaSettings;
  readonly listeners: readonly GatewayListenerSettings[];
  /** Host names by which clients know this node, with or without a port. */
  readonly advertised: readonly string[];
  readonly runbooksUrl: string;
  /** Additional origins whose web pages may use this node. */
  readonly origins: readonly string[];
  readonly allowsLocalOrigins: boolean;
  readonly limits: SessionLimits;
  /** Maximum bytes sent to subscribers but not yet accepted by their sockets, across all connections. */
  readonly unsentSizeMax: number;
  /** A connection must be stalled for at least this long before it may be closed to free memory. */
  readonly stallMsMin: number;
  /** Maximum bytes of batches queued for space in one shard's ring. */
  readonly waitingSizeMax: number;
  readonly waitingCallsMax: number;
  /** Memory budget for batches too large for a ring, on their way from files to sockets. */
  readonly largeReadSizeMax: number;
  /** Memory budget for Kafka fetch data, held from the read until the socket accepts it. */
  readonly fetchMemoryMax: number;
  /** Whether this node sends Kafka consumers to followers, and serves its subscribers from its own. */
  readonly hasFollowerReads: boolean;
  /** Maximum number of in-flight catch-up reads for subscribers. */
  readonly readsMax: number;
  /** Memory budget for the views of topics, which all threads share. */
  readonly latestValuesSizeMax: number;
  /** Written by the mirror service; see partitions/ends.ts. */
  readonly mirrorTimes?: SharedTableMemory;
  /** Memory budget for the share partitions of this thread's shard. */
  readonly sharePartitionsSizeMax: number;
  /** Maximum number of fetches waiting for data. */
  readonly waitingFetchesMax: number;
  readonly partitionsPerConnectionMax: number;
  /** Maximum number of group members of all WebSocket connections. */
  readonly membersMax: number;
  /** Memory budget for messages too large for the receive pool. Fragmented messages have a separate budget of the same size. */
  readonly messagesSizeMax: number;
  readonly bodySizeMax: number;
  readonly bodiesSizeMax: number;
  /** Maximum number of records in one REST request or response. */
  readonly restRecordsMax: number;
  /** Maximum bytes of unread responses on one connection. */
  readonly unreadSizeMax: number;
}

const mebibyte = 1 << 20;

/** The limits that no broker setting changes. */
export const fixedLimits = {
  creditMax: 64 * mebibyte,
  fetchSizeMax: mebibyte,
  helloMsMax: 10_000,
} satisfies Partial<SessionLimits>;

/** The settings that no broker setting replaces. */
export const fixedSettings = {
  unsentSizeMax: 64 * mebibyte,
  stallMsMin: 1_000,
  waitingCallsMax: 20_000,
  readsMax: 32,
  waitingFetchesMax: 20_000,
  partitionsPerConnectionMax: 10_000,
  membersMax: 20_000,
  bodySizeMax: mebibyte,
  bodiesSizeMax: 16 * mebibyte,
  restRecordsMax: 1_000,
  unreadSizeMax: 4 * mebibyte,
} satisfies Partial<GatewaySettings>;

/**
 * How long a drain waits for group members to leave and for audit events to be stored. The partitions of the other members are
 * held until their session timeout.
 */
export const membersDrainMs = 1_000;

/** Maximum bytes of batches in one Kafka Fetch response. */
export const fetchResponseSizeMax = 8 << 20;
/**
 * The transport accepts 1 MiB more than the protocol limit, so that a slightly oversized message gets an error response
 * before the connection closes.
 */
export const receivedSizeMax = (messageSizeMax: number) => messageSizeMax + 1024 * 1024;

export function sessionLimitsOf({ limits, login, authorization }: GatewaySettings) {
  return authorization === undefined ? limits : { ...limits, helloMsMax: login.timeoutMs, helloSizeMax: login.requestSizeMax };
}

/** A visitor's message may exceed its batch size by this much, for a token or the positions of a subscription. */
const visitorOverhead = 32 << 10;

/** Lowers a node's limits to those of a visitor. */
export function visitorLimitsOf(limits: SessionLimits, visitor: Partial<VisitorLimits>): SessionLimits {
  const { maxBatchSize, maxSubscriptions, producerRecordRate } = { ...defaultVisitorLimits, ...visitor };
  const messageSizeMax = Math.min(
    limits.messageSizeMax,
    Math.max(maxBatchSize, defaultVisitorLimits.maxBatchSize) + visitorOverhead,
  );
  return {
    ...limits,
    messageSizeMax,
    batchSizeMax: Math.min(limits.batchSizeMax, maxBatchSize),
    batchRecordsMax: Math.min((producerRecordRate * recordBurstMs) / 1000, 2 ** 31),
    produceSizeInFlightMax: Math.min(limits.produceSizeInFlightMax, 4 * messageSizeMax),
    subscriptionsMax: Math.min(limits.subscriptionsMax, maxSubscriptions),
  };
}

export function sendBudgetSettings({ unsentSizeMax, stallMsMin, unreadSizeMax }: GatewaySettings) {
  return { sizeMax: unsentSizeMax, roundSizeMax: 64 * 1024, stallMsMin, unreadSizeMax };
}

export function cursorSettings({ limits, latestValuesSizeMax, unreadSizeMax }: GatewaySettings) {
  const roundSize = Math.min(256 * 1024, Math.ceil(unreadSizeMax / 4));
  return { pushSizeMax: limits.fetchSizeMax, roundSize, latestValuesSizeMax, stepCost: 1024 };
}
