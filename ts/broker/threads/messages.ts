import type { MessagePort } from 'node:worker_threads';
import type { Result } from '@millrace/common/result';
import type { ClockStatus } from '@millrace/protocol/admin/cluster-status';
import type { ReplicaUsage } from '@millrace/protocol/admin/node-usage';
import type { BalanceCounts } from '@millrace/protocol/admin/rebalance';
import type { Failure } from '@millrace/protocol/errors';
import type { PartitionName } from '@millrace/protocol/ids';
import type { ViewChange } from '../../cluster/view.js';
import type { SkippedTotal } from '../../gateway/share/queue-events.js';
import type { HostResult, ShardAssignment } from '../../model/assignment.js';
import type { LogLevel } from '../../model/config/log-level.js';
import type { ClusterCommands, ConnectionUsage, NodeCommands } from '../../model/ports.js';
import type { IsrProposal, ReplicaLogEnd, RoleUpdate } from '../../model/replication.js';
import type { ServiceName } from '../../model/services.js';
import type { HandoverCall, HandoverResult } from '../../model/shard-moves.js';
import type { TopicUsage } from '../../native/log.js';
import type { AcceptedConnection } from '../../rpc/peer/hello.js';
import type { RepairCall, StepOutcome, Suspect } from '../../shard/repair.js';
import type { GroupLagInput, GroupLagReport } from '../health/group-lags.js';
import type { CleaningCall } from './remote-cleaning.js';
import type { LogLine } from './thread-log.js';

// The messages that the cluster thread and the data threads exchange over their message ports.

/** The node's current health and usage. */
export interface NodeHealth {
  readonly isReady: boolean;
  /** Why appends are rejected. Absent if they are accepted. */
  readonly produceRejection?: Failure;
  /** Human-readable reasons why the node is not ready, for /readyz, the console and the log. */
  readonly reasons: readonly string[];
  /** Topic usage as of the last report, with one entry per topic and shard. */
  readonly usage: readonly TopicUsage[];
  readonly diskFree: number;
  readonly diskSize: number;
  /** Bytes left before produce requests are rejected. */
  readonly diskHeadroom: number;
  readonly logLevel: LogLevel;
  readonly groups: GroupLagReport;
  /** The records that share groups have skipped. Several threads may each have a total with the same labels. */
  readonly skipped?: readonly SkippedTotal[];
  readonly balance?: BalanceCounts;
  readonly controllerExceptionsCount?: number;
  readonly clocks?: ClockStatus | undefined;
  /** Absent if the node has no certificate. */
  readonly tls?: TlsStatus;
  /** Absent if nodes do not use TLS. */
  readonly peerTls?: TlsStatus;
  readonly isDiskStalled?: boolean;
  /** Connections to the peer port that were rejected since the node started. Absent if there are none. */
  readonly rejectedPeersCount?: number;
  /** How much longer the node may serve clients (../health/metadata-lease.ts). Absent if there is no limit. */
  readonly leaseRemainingMs?: number | undefined;
}

export interface TlsStatus {
  /** When the certificate in use expires, in milliseconds since 1970. */
  readonly expiresAtMs: number;
  /** Whether the files on disk are unusable, so that earlier ones are still in use. */
  readonly hasReloadFailed: boolean;
}

/** The usage report that a data thread sends every few seconds. */
export interface ThreadUsage extends GroupLagInput {
  readonly topics: readonly TopicUsage[];
  readonly skipped: readonly SkippedTotal[];
}

export type CommandName = keyof ClusterCommands | keyof NodeCommands | 'decodeRecords' | 'requireService';

export interface CommandCall {
  readonly name: CommandName;
  readonly args: readonly unknown[];
}

/** A starting node first opens its HTTP ports for its `status`, and later all ports for `clients`. */
export type ListenPurpose = 'status' | 'clients';

/** The addresses that a gateway listens on. */
export interface GatewayAddresses {
  /** The URL of each gateway listener, and then that of the admin listener. */
  readonly gateways: readonly string[];
  readonly kafka: readonly string[];
}

export type ToDataThread =
  | { readonly kind: 'assign'; readonly number: number; readonly assignment: ShardAssignment }
  | { readonly kind: 'roles'; readonly update: RoleUpdate }
  | { readonly kind: 'view'; readonly change: ViewChange }
  | { readonly kind: 'peer-connection'; readonly connection: AcceptedConnection }
  | { readonly kind: 'log-ends'; readonly id: number; readonly shard: number; readonly names: readonly PartitionName[] }
  | { readonly kind: 'cleaning'; readonly id: number; readonly shard: number; readonly call: CleaningCall }
  | { readonly kind: 'handover'; readonly id: number; readonly shard: number; readonly call: HandoverCall }
  | {
      readonly kind: 'repair';
      readonly id: number;
      readonly shard: number;
      readonly name: PartitionName;
      readonly call: RepairCall;
    }
  | { readonly kind: 'pause-replication'; readonly isPaused: boolean }
  | { readonly kind: 'service'; readonly name: ServiceName; readonly port: MessagePort }
  | { readonly kind: 'tier'; readonly shard: number; readonly port: MessagePort }
  | { readonly kind: 'listen'; readonly purpose: ListenPurpose }
  | { readonly kind: 'command-result'; readonly id: number; readonly result: Result<unknown, Failure> }
  | { readonly kind: 'health'; readonly health: NodeHealth }
  | { readonly kind: 'replica-usage'; readonly id: number }
  | { readonly kind: 'list-connections'; readonly id: number }
  | { readonly kind: 'drain'; readonly reason: string; readonly reconnectAfterMs: number }
  | { readonly kind: 'close' };

export type FromDataThread =
  | { readonly kind: 'opened' }
  | { readonly kind: 'assigned'; readonly number: number; readonly shard: number; readonly results: readonly HostResult[] }
  | { readonly kind: 'view-applied'; readonly version: number }
  | { readonly kind: 'listening'; readonly addresses: readonly Result<GatewayAddresses, string>[] }
  | { readonly kind: 'usage'; readonly usage: ThreadUsage }
  | { readonly kind: 'replica-usage'; readonly id: number; readonly replicas: readonly ReplicaUsage[] }
  | { readonly kind: 'connections'; readonly id: number; readonly connections: readonly ConnectionUsage[] }
  | { readonly kind: 'command'; readonly id: number; readonly call: CommandCall }
  | { readonly kind: 'offline'; readonly shard: number; readonly reason: string }
  | { readonly kind: 'isr-proposals'; readonly proposals: readonly IsrProposal[] }
  | { readonly kind: 'log-ends'; readonly id: number; readonly ends: readonly ReplicaLogEnd[] }
  | { readonly kind: 'cleaning'; readonly id: number; readonly result: unknown }
  | { readonly kind: 'handover'; readonly id: number; readonly result: HandoverResult }
  | { readonly kind: 'repair'; readonly id: number; readonly outcome: StepOutcome }
  | { readonly kind: 'suspects'; readonly suspects: readonly Suspect[] }
  | { readonly kind: 'no-space' }
  | { readonly kind: 'coordinator-problem'; readonly shard: number; readonly problem: string }
  | { readonly kind: 'log'; readonly line: LogLine }
  | { readonly kind: 'drained' }
  | { readonly kind: 'closed'; readonly problems: readonly string[] };
