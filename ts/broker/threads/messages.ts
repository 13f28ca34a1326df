import type { Result } from '@millrace/common/result';
import type { ClockStatus } from '@millrace/protocol/admin/cluster-status';
import type { BalanceCounts } from '@millrace/protocol/admin/rebalance';
import type { Failure } from '@millrace/protocol/errors';
import type { ClusterCommands } from '../../cluster/node/admin-commands.js';
import type { ReportedCommits } from '../../coordinator/groups/group-commits.js';
import type { RecordViews } from '../../gateway/http/ports.js';
import type { SkippedTotal } from '../../gateway/share/queue-events.js';
import type { LogLevel } from '../../model/config/log-level.js';
import type { DriveStatus } from '../../model/drives.js';
import type { NodeCommands } from '../../model/ports.js';
import type { IsrProposal } from '../../model/replication.js';
import type { ServiceCall, ServiceName } from '../../model/services.js';
import type { TopicUsage } from '../../native/log.js';
import type { Suspect } from '../../shard/repair.js';
import type { LogLine } from './thread-log.js';

// What the cluster thread and the data threads tell each other. The cluster thread calls the public methods of `DataThread`.

/** The node's current health and usage. */
export interface NodeHealth {
  readonly isReady: boolean;
  readonly isStarting?: boolean;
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
  /** The open drives in the order of their shards, and then the others. The figures above are their totals. */
  readonly drives: readonly DriveStatus[];
  readonly logLevel: LogLevel;
  /** The records that share groups have skipped. Several threads may each have a total with the same labels. */
  readonly skipped?: readonly SkippedTotal[];
  /** The labels of each health condition that holds, and the index of the node's verdict in `verdicts`. */
  readonly verdict?: { readonly rank: number; readonly findings: readonly Readonly<Record<string, string>>[] } | undefined;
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
export interface ThreadUsage {
  /** The committed offsets of the groups that its shard coordinates. */
  readonly commits: ReportedCommits;
  readonly topics: readonly TopicUsage[];
  readonly skipped: readonly SkippedTotal[];
}

/** The commands that the cluster thread carries out itself, without the controller. */
export interface LocalCommands extends NodeCommands {
  readonly decodeRecords: RecordViews['decode'];
  readonly scanRecords: RecordViews['scan'];
  /** Starts the service if it is not running. */
  requireService(name: ServiceName): Promise<Result<void, Failure>>;
  /** Calls a service of this or another node. */
  callService(nodeId: number, call: ServiceCall): Promise<Result<unknown, Failure>>;
}

/** The commands that a gateway sends to the cluster thread. */
export type GatewayCommands = ClusterCommands & LocalCommands;

/** A starting node first opens its HTTP ports for its `status`, and later all ports for `clients`. */
export type ListenPurpose = 'status' | 'clients';

/** The addresses that a gateway listens on. */
export interface GatewayAddresses {
  /** The URL of each gateway listener, and then that of the admin listener. */
  readonly gateways: readonly string[];
  readonly kafka: readonly string[];
}

/** The cluster thread, as a data thread calls it. */
export interface ClusterThread {
  /** Runs the method of `GatewayCommands` that has this name. */
  command(name: string, args: readonly unknown[]): Promise<Result<unknown, Failure>>;
  offline(shard: number, reason: string): void;
  isrProposals(proposals: readonly IsrProposal[]): void;
  linkOverdue(nodeId: number): void;
  noSpace(shard: number): void;
  suspects(suspects: readonly Suspect[]): void;
  coordinatorProblem(shard: number, problem: string): void;
  log(line: LogLine): void;
  usage(usage: ThreadUsage): void;
}
