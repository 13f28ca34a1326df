// The cluster's members and its metadata quorum, as every subsystem sees them.

import type { Departure, NodeState, VoterStatus } from '@millrace/protocol/admin/cluster-status';
import type { Failure } from '@millrace/protocol/errors';
import type { Assignments } from './config/topic-changes.js';
import type { NodeDrive } from './drives.js';

/** The node ID that means "no node", for a partition without a leader or a cluster without a known controller. */
export const noNode = 0;

/** The versions of the metadata records that this release can read and write (decision 0095). */
export const metadataVersions = { min: 1, max: 1 } as const;

/** The replication factor of a new topic that has no other. With two replicas, either node's failure would stop writes. */
export function automaticReplicationFactor(nodes: Iterable<{ readonly departure?: Departure | undefined }>): number {
  return [...nodes].filter(({ departure }) => departure === undefined).length >= 3 ? 3 : 1;
}

export interface DepartureRequest {
  readonly nodeId: number;
  /** If undefined, the node stays after all. */
  readonly departure: Departure | undefined;
  /** Bytes per second for each node, or 0 for no limit. By default a drain keeps its throttle, or gets `rebalance-throttle`. */
  readonly throttle?: number | undefined;
}

/** A node's connections to another running node do not work. */
export interface FailingLink {
  readonly to: number;
  /** Connections open, but carry only small packets. */
  readonly dropsLargePackets: boolean;
}

/** A registered node. Immutable: any change creates a new object. */
export interface ClusterNode {
  readonly nodeId: number;
  /** Increases with each registration, so it identifies one run of the node. */
  readonly brokerEpoch: number;
  readonly state: NodeState;
  /** Set while the node is being drained or removed. */
  readonly departure?: Departure;
  /** The nodes that this node cannot reach. Absent if there are none. The list outlasts a restart. */
  readonly failingLinks?: readonly FailingLink[];
  readonly isDiskFull?: boolean;
  readonly rack?: string | undefined;
  readonly shardsCount: number;
  /** The node's drives. Absent if the node has never had more than one data directory. */
  readonly drives?: readonly NodeDrive[] | undefined;
  /** The Millrace release that the node runs. */
  readonly version: string;
  /** The metadata versions that the node can read. */
  readonly metadataVersions: { readonly min: number; readonly max: number };
  /** The advertised peer address, as HOST:PORT. A node that was started without `--peer` has none. */
  readonly peer?: string | undefined;
  /** The advertised address of each gateway listener as `formatListener` writes it, separated by commas. */
  readonly gateway: string;
  /** The advertised address of each Kafka listener, as `formatListener` writes it. */
  readonly kafka: readonly string[];
}

/** One node's replica of the metadata log, as the controller sees it. */
export interface QuorumMember {
  readonly nodeId: number;
  readonly isVoter: boolean;
  /** The index of the last entry that the node is known to have stored. */
  readonly logEnd: number;
  /** Time since the controller last heard from the node. `undefined` if it never has. */
  readonly silentMs: number | undefined;
}

export interface QuorumDescription {
  readonly controllerId: number;
  /** Raft's term. */
  readonly quorumEpoch: number;
  readonly commitIndex: number;
  readonly members: readonly QuorumMember[];
  /** The current and the wanted voters. */
  readonly voters: VoterStatus;
  /** At most 100 partitions, sorted by topic name. */
  readonly elections: readonly PendingElection[];
}

/** An offline partition that has a running replica, but waits for others before it elects a leader. */
export interface PendingElection {
  readonly topic: string;
  readonly partition: number;
  /** The nodes that may have committed records, and have not reported their logs. */
  readonly absent: readonly number[];
  /** Undefined if only those nodes or an operator can end the wait. */
  readonly remainingMs: number | undefined;
}

export interface LeaderElectionRequest {
  readonly kind: 'preferred' | 'unclean';
  /** If absent, every partition that needs this kind of election gets one. */
  readonly partitions?: readonly { readonly topic: string; readonly partition: number }[];
}

export interface LeaderElectionResult {
  readonly topic: string;
  readonly partition: number;
  /** Absent if a leader was elected. */
  readonly failure?: Failure;
}

export interface NewTopic {
  readonly name: string;
  /** Defaults to the broker setting. */
  readonly partitions?: number;
  readonly replicationFactor?: number | undefined;
  /** Explicit replica assignment, as an alternative to `partitions` and `replicationFactor`. */
  readonly assignments?: Assignments;
  readonly configs: Readonly<Record<string, string>>;
}
