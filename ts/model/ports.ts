// The interfaces between a node's subsystems. ts/broker supplies the real implementations, and simulators supply fakes. Every
// completion callback is called exactly once, on the caller's thread, and never before the call that received it has returned.
//
// Most of them are what a gateway needs. A gateway serves the client connections of one thread, and a shard stores the partitions
// of one thread. A gateway finds a partition's route in its `ClusterView`, and then calls that shard's `ShardPort` with the
// handle from the route: the shard's own number for the partition. The calls travel through rings, which are queues in shared
// memory.
//
// A file region is a byte range of a segment file that a socket can send with `sendfile`. A lease keeps those bytes unchanged
// until it is released. A visitor is a client with a limited token, typically a web page, whose records the node does not trust.

import type { Clock } from '@millrace/common/clock';
import type { Result } from '@millrace/common/result';
import type { ClockStatus } from '@millrace/protocol/admin/cluster-status';
import type { AdminRequest, ConnectionUsage, SettingDescription } from '@millrace/protocol/admin/generated/api';
import type { ClusterHealth } from '@millrace/protocol/admin/health';
import type { ClusterHistory } from '@millrace/protocol/admin/history';
import type { Reassignment } from '@millrace/protocol/admin/reassignment';
import type { NodeScrubStatus } from '@millrace/protocol/admin/scrub';
import type { Failure } from '@millrace/protocol/errors';
import type { TopicId } from '@millrace/protocol/ids';
import type { Isolation, Offset } from '@millrace/protocol/offset';
import type { ProduceRules, SchemaIdRule, SchemaUse, TopicCompression } from '@millrace/protocol/produce-rules';
import type { KeySet } from '@millrace/protocol/record-filter';
import type { ProducerIdentity, TransactionMarker } from '@millrace/protocol/records/marker';
import type { TopicConfigs, TopicDefaults } from '@millrace/protocol/topic-config';
import type { DescribedKind } from '@millrace/protocol/topic-kinds';
import type { ClusterNode } from './cluster.js';
import type { GroupConfig, GroupConfigTable } from './config/group-config.js';
import type { LogLevel } from './config/log-level.js';
import type { ClusterNodeConfigs } from './config/node-configs.js';
import type { Durability, KeyIndexSetting } from './config/topic-settings.js';
import type { DriveStatus, ReplicaDrives } from './drives.js';
import type { CompactionBounds, PartitionOffsets, ReadBounds } from './read-bounds.js';
import type { SecurityView } from './security/tables.js';
import type { ReplicaShards } from './shard-moves.js';

export interface SystemClock extends Clock {
  /**
   * The system clock, including jumps, or the cluster's time if that clock is wrong. Used to validate timestamps and tokens from
   * clients, whose clocks were presumably corrected along with the nodes'.
   */
  rawWallMs(): number;
}

export interface Random {
  bytes(size: number): Uint8Array;
}

// The data plane, as seen by a gateway.

/** Where a partition is served. Immutable: any change creates a new object. */
export interface PartitionRoute {
  readonly topicId: TopicId;
  readonly partition: number;
  /** The shard that holds the partition on this node, or would hold it. */
  readonly shard: number;
  /**
   * The shard's handle for the partition, valid until the node restarts. Negative if this node does not lead the partition,
   * or if the shard has not opened it.
   */
  readonly handle: number;
  /** The handle of this node's replica, if it has one that it does not lead. */
  readonly followerHandle?: number;
  /** `noNode` if the partition is offline. */
  readonly leader: number;
  readonly leaderEpoch: number;
  /** The leader epoch of the last unclean election, if there was one. */
  readonly uncleanEpoch?: number;
  /** Node IDs, with the preferred leader first. */
  readonly replicas: readonly number[];
  readonly isr: readonly number[];
  /** Eligible leader replicas: not in sync, but known to hold every committed record. */
  readonly elr: readonly number[];
  /** Present while the replicas are changing. */
  readonly reassignment?: Reassignment;
  readonly shards?: ReplicaShards;
  readonly drives?: ReplicaDrives;
  /** This node's replica is leaving `shard`, so its coordinator must stop. */
  readonly isMoving?: true;
  /** Why the shard could not open the partition. */
  readonly offlineReason?: Failure;
  /**
   * Why the partition rejects appends although it serves reads. For example, its log may not yet provide the durability
   * that the topic requires.
   */
  readonly produceRejection?: Failure;
  /** The in-sync replicas that are on full disks, if any. Not set for coordinators' topics, which stay writable. */
  readonly fullReplicas?: readonly number[];
}

export interface TopicRoute {
  readonly topicId: TopicId;
  readonly name: string;
  readonly durability: Durability;
  /** Maximum batch size in bytes. */
  readonly batchSizeMax: number;
  readonly isLogAppendTime: boolean;
  readonly rules: ProduceRules;
  /** Absent for a topic of the kind `events`. */
  readonly kind?: DescribedKind;
  /** Present if retention can delete the latest record of a key, although the topic does not ask for its keys to expire. */
  readonly losesRows?: true;
  /** Present if the topic sets `min.insync.replicas=1` itself, which says that a single replica is intended. */
  readonly acceptsOneReplica?: true;
  /** Present if the topic has tiered storage. */
  readonly isTiered?: true;
  /** Present if the topic is compacted. */
  readonly deleteRetentionMs?: number;
  readonly compactionLagMs?: number;
  readonly keyTtlMs?: number;
  /** Present if the topic is a read-only copy of another cluster's topic, which a mirror keeps up to date. */
  readonly isMirror?: true;
  /** Whether replicas keep an index of their records by key. Absent until a setting or a read by key has decided that. */
  readonly keyIndex?: KeyIndexSetting;
  /** `min.insync.replicas`, before it is capped by a partition's number of replicas. */
  readonly minInSyncReplicas: number;
  /** All partitions, indexed by partition number. */
  readonly partitions: readonly PartitionRoute[];
}

export interface Appended {
  readonly base: Offset;
  readonly next: Offset;
  readonly leaderEpoch: number;
  readonly logStart: Offset;
  /** The batch's log append time if the topic assigns one, and otherwise its largest timestamp. */
  readonly timestampMs: number;
  readonly durability: Durability;
  readonly isDuplicate: boolean;
}

export interface StoredBatch extends Appended {
  readonly isLogAppendTime: boolean;
}

/**
 * Whole batches in log order. In a compacted log their offsets may have gaps, also after `base`. The bytes are valid only until
 * the callback returns.
 */
export interface Batches {
  readonly parts: readonly Uint8Array[];
  /**
   * Set instead of `parts` if the batches are in a file region, which is leased until it is released. Only returned to
   * callers that accept file regions.
   */
  readonly file?: LeasedRegion;
  readonly size: number;
  readonly base: Offset;
  readonly next: Offset;
  /** Leader epoch of the last batch. */
  readonly leaderEpoch: number;
  /** Compaction rewrites batches. To get the same bytes again, pass this to `hold`. Only a local shard sets it. */
  readonly generation?: number | undefined;
}

export type { PartitionOffsets };

/** The producer's transactional batches from `firstOffset` up to its next marker are aborted. */
export interface AbortedTransaction {
  readonly producerId: number;
  readonly firstOffset: Offset;
}

export interface ReadResult extends ReadBounds {
  /** Absent if there is no data between the offset and the end of what the isolation level may read. */
  readonly batches?: Batches | undefined;
  /**
   * For a committed read: the aborted transactions that overlap the batches, ascending by first offset. Absent if none do.
   * Batches that have any are never returned as a file region.
   */
  readonly aborted?: readonly AbortedTransaction[] | undefined;
}

/** Which records a read of the key index wants. The result may have others too, so the caller filters it again. */
export interface KeyQuery {
  /** Absent if every key is wanted. */
  readonly keys?: KeySet | undefined;
  readonly isolation: Isolation;
  /** Only the last record of each key below `until` is wanted. */
  readonly isLatest?: boolean | undefined;
  /** Only the first record of each key and interval is wanted, counted from the offset at which the reader began. */
  readonly sampling?: { readonly intervalMs: number; readonly from: Offset } | undefined;
  readonly from: Offset;
  readonly until: Offset;
  readonly sizeMax: number;
  /** The client whose share of the index's memory the read uses. `KeyReads` sets it. */
  readonly sender?: string | undefined;
}

export interface KeyRead extends CompactionBounds {
  /** The batches with every wanted record below `batches.next`. Their memory stays valid. If absent, read the log at `from`. */
  readonly batches?: Batches | undefined;
  /** Without batches: the record at `from` is wanted and no other near it, so reading one batch of the log is enough. */
  readonly isIsolated: boolean;
  /** Without batches: the read has taken one step of a long pass over the index, and the same query takes the next. */
  readonly isUnfinished?: boolean | undefined;
  /** The offsets that the index has. */
  readonly indexStart: number;
  readonly indexEnd: number;
  /** How long the read took on the index's thread. */
  readonly durationMs: number;
}

/** A position in a file that any thread may send from. The file number is never reused. */
export interface FileLocation {
  readonly file: number;
  readonly position: number;
}

/** Batches in a file, under a lease from their shard. */
export interface LeasedRegion {
  readonly size: number;
  /** `undefined` once the lease has ended, for example because the shard recalled it. */
  readonly location: FileLocation | undefined;
  release(): void;
}

/** Batches whose bytes stay valid until they are released. */
export interface HeldBatches extends Batches {
  /** Frees their buffer or returns it to its pool. Call it exactly once. Absent if there is nothing to free. */
  release?(): void;
}

/** The range to read with `hold`. */
export interface HeldRange {
  /** Reads the log as it was when batches of this generation were found. That fails once compaction has deleted their files. */
  readonly generation?: number | undefined;
  readonly offset: Offset;
  readonly sizeMax: number;
  /** Defaults to `read_uncommitted`. */
  readonly isolation?: Isolation | undefined;
}

export interface HeldRead extends ReadResult {
  readonly batches?: HeldBatches | undefined;
}

/** Nothing was read, because the first batch is larger than the requested size. */
export interface LargerBatch {
  readonly sizeNeeded: number;
}

/** Equivalent to `target.set(source, at)`, using the fastest method for the rings' shared memory. */
export type CopyInto = (target: Uint8Array, at: number, source: Uint8Array) => void;

/** The records that a search has found in a batch, in order, or an error if the records cannot be decoded. */
type FoundRecords<T> = Result<readonly T[], { readonly message: string }>;

/** A record that breaks a rule of its topic or of the client's token. */
export interface InvalidRecord {
  readonly index: number;
  readonly violation: 'missing-key' | 'timestamp';
  readonly timestamp: number;
}

/** What a visitor may write to one topic. Without `keys`, any key is allowed. */
export interface VisitorRules extends Partial<KeySet> {
  readonly batchSizeMax: number;
  readonly recordSizeMax: number;
  readonly headersMax: number;
  readonly authorHeaders: readonly (readonly [string, string])[];
}

export interface InvalidKey {
  readonly index: number;
  readonly violation: 'key-size' | 'partition';
}

/** Why a visitor's batch is not stored. */
export interface VisitorRefusal {
  readonly reason: 'compressed' | 'corrupt' | 'malformed' | 'too-large' | 'key' | 'key-size' | 'headers' | 'partition';
  readonly detail?: string;
  /** The record that breaks a rule, if it is not the batch as a whole. */
  readonly index?: number;
  /** The start of that record's key, with one character per byte. Absent if the key is null. */
  readonly key?: string;
}

/** Operations that decode the records of a whole batch. */
export interface RecordProcessor {
  /**
   * Estimates the work of reading every record of a batch: its decompressed size in bytes, plus 16 for each record and header.
   * Returns `undefined` as soon as the size exceeds `sizeMax`, or the number of records and headers exceeds `elementsMax`.
   */
  scanCost(batch: Uint8Array, sizeMax: number, elementsMax: number): number | undefined;
  /** Returns the header's largest timestamp if that is too far ahead, and otherwise whether `findInvalid` must follow. */
  checkHeader(batch: Uint8Array, rules: ProduceRules, nowMs: number): number | boolean;
  /** Returns the batch to store in place of a visitor's. All of its records have the timestamp `nowMs`. */
  rebuildForVisitor(
    batch: Uint8Array,
    rules: VisitorRules,
    partition: number,
    partitionsCount: number,
    nowMs: number,
  ): Result<Uint8Array, VisitorRefusal>;
  /** Lists the records that break a rule. This search and those for schema IDs stop once they have more than `countMax` results. */
  findInvalid(batch: Uint8Array, rules: ProduceRules, nowMs: number, countMax: number): FoundRecords<InvalidRecord>;
  /** Finds the first key that is too long for a state topic, or belongs to another partition. */
  findInvalidKey(batch: Uint8Array, partition: number, partitionsCount: number): InvalidKey | null;
  /** Lists the first use of each schema ID, skipping null keys and values. */
  findSchemaUses(batch: Uint8Array, rule: SchemaIdRule, countMax: number): FoundRecords<SchemaUse>;
  /** Lists each record that has the same schema ID as one of `wanted`, once. */
  findWithSchemaIds(batch: Uint8Array, wanted: readonly SchemaUse[], countMax: number): FoundRecords<SchemaUse>;
  /** Returns the same records with the given compression, or the batch itself if it already uses that compression. */
  recompress(batch: Uint8Array, compression: TopicCompression): Result<Uint8Array, { readonly message: string }>;
  crc32c(bytes: Uint8Array): number;
  /** Decompresses the records into `target`, and returns the part that it filled. */
  decompressInto(batch: Uint8Array, target: Uint8Array): Decompressed;
  /** Decompresses on another thread. */
  decompressInPool(batch: Uint8Array, sizeMax: number): Promise<Decompressed>;
}

/** The records of a batch, or `undefined` if they are larger than the caller allowed. */
export type Decompressed = Result<Uint8Array | undefined, { readonly message: string }>;

/** Limits client connections across all gateways. */
export interface ConnectionLimiter {
  /** Whether another WebSocket could log in now. */
  hasRoom(): boolean;
  /** The most HTTP connections that one thread may have now. */
  httpMax(): number;
  /**
   * Counts a connection against connections-per-address-max. Call it only for connections that the native sockets do not count.
   * Returns false if the address is at its limit.
   */
  enterAddress(host: string): boolean;
  leaveAddress(host: string): void;
  isProxy(host: string): boolean;
  /** The limiter of the admin listener, if there is one. */
  admin(): ConnectionLimiter | null;
  /** Reserves sockets from the file descriptors that the process does not need for files. Returns false if too few are left. */
  takeSockets(count: number): boolean;
  returnSockets(count: number): void;
}

/** Notification that the high watermark or the last stable offset has advanced. */
export interface Tail extends PartitionOffsets {
  /**
   * The batches that became readable since the last notification, if they are still in memory. Otherwise the watcher reads
   * them by offset.
   */
  readonly batches?: Batches | undefined;
  /**
   * Whether a committed reader may take the batches as they are: all are below the last stable offset, and no aborted
   * transaction overlaps them.
   */
  readonly isCommitted?: boolean | undefined;
}

export interface FoundOffset {
  readonly offset: Offset;
  readonly timestampMs: number;
  readonly leaderEpoch: number;
}

/** The state of an idempotent producer as of its last write to a partition. */
export interface KnownProducer {
  readonly producerId: number;
  readonly producerEpoch: number;
  /** Negative if the producer has not written in this epoch. */
  readonly lastSequence: number;
  readonly timestampMs: number;
  /** The epoch of the coordinator that wrote the producer's last marker, or -1. */
  readonly coordinatorEpoch: number;
  /** The first offset of the producer's open transaction, if it has one. */
  readonly transactionStart: Offset | undefined;
}

/** A transaction that has written to a partition and has no marker there yet. */
export interface OpenTransaction extends ProducerIdentity {
  readonly handle: number;
  readonly firstOffset: Offset;
  /** Wall-clock time at which this node appended its first batch. */
  readonly startedMs: number;
  readonly highWatermark: Offset;
}

/**
 * A shard's calls for transactions. A partition accepts a transactional batch only from a producer whose transaction is open
 * there or has been verified (KIP-890): call `beginVerification`, ask the coordinator, then call `confirmVerification`.
 */
export interface TransactionPort {
  /**
   * Responds with `open` if the partition already accepts this producer's batches, and otherwise with a guard.
   * `baseSequence` is that of the waiting batch, or -1. It keeps a later batch from becoming the producer's first.
   */
  beginVerification(
    handle: number,
    producer: ProducerIdentity,
    baseSequence: number,
    done: (result: Result<'open' | number, Failure>) => void,
  ): SubmitStatus;
  /**
   * Responds with false if a marker or a change of leader has voided the guard, or if a later coordinator than the one that
   * confirmed (`coordinatorEpoch`) has written a marker for the producer. The coordinator must then be asked again.
   */
  confirmVerification(
    handle: number,
    producer: ProducerIdentity,
    guard: number,
    done: (result: Result<boolean, Failure>) => void,
    coordinatorEpoch?: number,
  ): SubmitStatus;
  /** Appends a marker with acks=all. Repeating the call is safe. */
  writeMarker(handle: number, marker: TransactionMarker, done: (result: Result<Appended, Failure>) => void): SubmitStatus;
  /** Lists the open transactions of all partitions that the shard leads. If there are very many, only the oldest. */
  openTransactions(done: (result: Result<readonly OpenTransaction[], Failure>) => void): SubmitStatus;
}

export interface PartitionDescription extends PartitionOffsets {
  /**
   * False on a follower, and on a new leader until its high watermark has reached the start of its epoch. An earlier leader
   * may have reported a higher one, so it must not be given out as the latest offset (KIP-207).
   */
  readonly isHighWatermarkKnown: boolean;
  /** The highest position that a consumer can have reached. Between the high watermark and here, it waits. */
  readonly logEnd: Offset;
  readonly leaderEpoch: number;
  readonly size: number;
  readonly segmentsCount: number;
  /** The part of `size` that is the key index, if the replica has one. */
  readonly keyIndexSize?: number;
  /** Present if the partition has other replicas. */
  readonly replication?: ReplicationProgress;
  /** Present if the topic is compacted, once the log cleaner has surveyed the partition. */
  readonly compaction?: CompactionState;
  /** Present if the topic has tiered storage. `size` and `segmentsCount` then cover only the local log. */
  readonly tiering?: TieringState;
}

export interface TieringState {
  /** False until a new leader has learned what the bucket holds. `logStart` is a lower bound until then. */
  readonly isLogStartKnown: boolean;
  readonly localStartOffset: Offset;
  /** The first offset that has not been uploaded. */
  readonly remoteEndOffset: Offset;
  readonly remoteSize: number;
  /** Bytes of sealed segments that are not uploaded yet. */
  readonly uploadLagSize: number;
}

export interface CompactionState {
  /** The log is compacted below this offset. */
  readonly cleanedOffset: Offset;
  /** Size of the segments that are not compacted, including the active one. */
  readonly dirtySize: number;
  /** Whether the last attempt to compact the log failed. */
  readonly isUncleanable: boolean;
}

/** How far each replica has come, as the leader knows it. */
export interface ReplicationProgress {
  readonly logEnd: Offset;
  /** The durable end of each follower that has reported one in this leader epoch. */
  readonly followers: readonly { readonly nodeId: number; readonly end: Offset }[];
}

/**
 * Whether a call was accepted. `full` means that the ring had no space and the call had no effect: the caller waits for
 * `onSpace` and retries its calls in their original order.
 */
export type SubmitStatus = 'accepted' | 'full' | 'closed';

/**
 * Two further outcomes of an append. `blocked`: appends to this partition must wait for an earlier one that is in flight,
 * while other partitions may continue. `unordered`: the batch was accepted but bypasses the ring, so appends from other writers
 * may overtake it until its callback runs.
 */
export type AppendSubmitStatus = SubmitStatus | 'blocked' | 'unordered';

/** Whether an append is acknowledged once the leader has stored it, or once all in-sync replicas have. */
export type Acks = 'leader' | 'all';

/**
 * The flow that a transactional request belongs to. In the classic flow (0) the client adds partitions itself. In that of
 * KIP-890 (2) the partition's leader adds them, and every transaction has its own producer epoch.
 */
export type TransactionVersion = 0 | 2;

/** The transaction that a write belongs to. The batch itself names the producer. */
export interface TransactionContext {
  readonly transactionalId: string;
  readonly transactionVersion: TransactionVersion;
}

/**
 * An import is several batches that keep their offsets, and is stored only if the log ends at `offset`. The other kinds are for
 * one record, whose key must have no record from `offset` on, or its latest one at `offset`.
 */
export interface AppendCondition {
  readonly offset: Offset;
  readonly kind: 'import' | 'unchanged-from' | 'latest-at';
}

export type AppendContext = TransactionContext | AppendCondition;

/** One gateway's interface to one shard. Calls of the same kind for the same partition start in call order. */
export interface ShardPort {
  /** The batch is copied before this returns. `acks` defaults to `all`. Only a remote shard uses a transaction context. */
  append(
    handle: number,
    batch: Uint8Array,
    done: (result: Result<Appended, Failure>) => void,
    acks?: Acks,
    context?: AppendContext,
  ): AppendSubmitStatus;
  /** Absent on a shard of another node. */
  readonly transactions?: TransactionPort | undefined;
  /**
   * Reads whole batches, starting with the one that contains `offset`. Returns at most `sizeMax` bytes, but always at least
   * one batch. Set `allowFileRegion` if the caller can send from file regions. `isolation` defaults to `read_uncommitted`.
   */
  read(
    handle: number,
    offset: Offset,
    sizeMax: number,
    done: (result: Result<ReadResult, Failure>) => void,
    allowFileRegion?: boolean,
    isolation?: Isolation,
  ): SubmitStatus;
  /**
   * Like `read`, but the bytes stay usable after the callback. They are copied or read into memory that the caller has
   * reserved, and never exceed `sizeMax`.
   */
  hold(handle: number, range: HeldRange, done: (result: Result<HeldRead | LargerBatch, Failure>) => void): SubmitStatus;
  /**
   * Takes one step of a read by key, using the replica's key index, which lists where each key's records are. It opens the index
   * if necessary. The result is `undefined` if there is none, as when the topic has turned it off.
   */
  select(handle: number, query: KeyQuery, done: (result: Result<KeyRead | undefined, Failure>) => void): SubmitStatus;
  /** Finds the first record at or after the timestamp. The result is `undefined` if the isolation level may read none. */
  find(
    handle: number,
    timestampMs: number,
    done: (result: Result<FoundOffset | undefined, Failure>) => void,
    isolation?: Isolation,
  ): SubmitStatus;
  /** Returns the largest leader epoch that is not above the requested one, and that epoch's end offset. */
  epochEnd(
    handle: number,
    leaderEpoch: number,
    done: (result: Result<{ readonly leaderEpoch: number; readonly end: Offset }, Failure>) => void,
  ): SubmitStatus;
  /** Works on any replica of this node, even on a follower that may not serve consumers. */
  describe(handle: number, done: (result: Result<PartitionDescription, Failure>) => void): SubmitStatus;
  /**
   * Advances the log start offset to `to`, or to the high watermark if `to` is undefined. Responds with the log start
   * offset once the change is durable. The log start offset never decreases.
   */
  raiseLogStart(handle: number, to: Offset | undefined, done: (result: Result<Offset, Failure>) => void): SubmitStatus;
  /**
   * Lists the partition's known producers, most recent writer first. If there are very many, only the most recent are
   * returned.
   */
  producers(handle: number, done: (result: Result<readonly KnownProducer[], Failure>) => void): SubmitStatus;
  /**
   * Calls `tail` whenever the high watermark or the last stable offset advances, until `unwatch`. Each gateway may have one
   * watcher per partition. A shard of another node calls `ended` if it cannot continue.
   */
  watch(
    handle: number,
    tail: (tail: Tail) => void,
    done: (result: Result<PartitionOffsets, Failure>) => void,
    ended?: (failure: Failure) => void,
  ): SubmitStatus;
  unwatch(handle: number): void;
  /** Calls back once, when a call that was not accepted is worth retrying. */
  onSpace(callback: () => void): void;
}

// The control plane, as seen by a gateway.

/** Commands that apply to the receiving node and not to the whole cluster. */
export interface NodeCommands {
  /**
   * Sets the log level until the next restart, or the next change of the `log-level` setting. Resolves once all threads have been
   * notified.
   */
  setLogLevel(level: LogLevel): Promise<Result<void, Failure>>;
  /** Samples traffic for one second and returns the busiest connections, busiest first. */
  listConnections(): Promise<Result<readonly ConnectionUsage[], Failure>>;
  /** Asks every node for the state of its scrub and repairs. With `starts`, each first starts a scrub. */
  scrub(starts: boolean): Promise<Result<readonly NodeScrubStatus[], Failure>>;
  /** Merges the histories of all nodes. The events are not filtered by any permission. */
  describeHistory(request: HistoryRequest): Promise<Result<ClusterHistory, Failure>>;
  describeHealth(): Promise<Result<ClusterHealth, Failure>>;
}

/** With a topic or a group, the points have only the figure of that subject. */
export type HistoryRequest = NonNullable<AdminRequest<'describeHistory'>> & { readonly topic?: string; readonly group?: string };

export type { ConnectionUsage };

export interface DebugLog {
  /** Logs diagnostic detail. It costs very little when debug logging is off. */
  debug(fields: Readonly<Record<string, unknown>>, text: string): void;
  /**
   * Logs an event that an operator should see by default. Rate-limited: beyond a per-second limit, messages are only
   * counted. Lines with the same `onceKey` are logged once an hour, whichever thread they come from.
   */
  info(fields: Readonly<Record<string, unknown>>, text: string, onceKey?: string): void;
  /** Logs an internal error. It is rate-limited like `info`. */
  error?(fields: Readonly<Record<string, unknown>>, text: string): void;
}

/** A gateway's immutable snapshot of the cluster metadata. Each change replaces the whole view. */
export interface ClusterView {
  readonly clusterId: string;
  readonly nodeId: number;
  /** All registered nodes, including fenced ones, in order of their IDs. */
  readonly nodes: readonly ClusterNode[];
  /** `noNode` during an election, and while this node cannot reach the quorum. */
  readonly controllerId: number;
  /** Nodes whose process this node knows to have ended, although the controller has not fenced them yet. */
  readonly deadNodes: readonly number[];
  /** The node IDs of the voters, as of the metadata that this node has applied. */
  readonly voters: readonly number[];
  /** The version of the metadata records that the cluster writes. Every registered node can read it. */
  readonly metadataVersion: number;
  readonly nodeConfigs: ClusterNodeConfigs;
  /** The first producer ID of a cluster that `millrace cluster recover` has built. */
  readonly producerIdsStart?: number | undefined;
  readonly autoCreateTopics: boolean;
  /** The cluster's defaults for configs that a topic does not set. */
  readonly topicDefaults: TopicDefaults;
  topic(name: string): TopicRoute | undefined;
  topicById(id: TopicId): TopicRoute | undefined;
  topics(): Iterable<TopicRoute>;
  /** The configs set explicitly on the topic. */
  configsOf(name: string): TopicConfigs | undefined;
  /** The values in effect for a group, which need not exist. */
  groupConfigOf(groupId: string): GroupConfig;
  readonly groupConfigs: Pick<GroupConfigTable, 'describe' | 'groupIds'>;
  /** The same object in every view. */
  readonly security: SecurityView;
}

/** Provides the current cluster view and notifies of changes. */
export interface ClusterWatch {
  readonly view: ClusterView;
  /**
   * Registers a callback that runs after each change, with the topics that were created, changed or deleted. The list is
   * empty if only the nodes or the controller changed.
   */
  onChange(callback: (changed: readonly { readonly name: string; readonly topicId: TopicId }[]) => void): void;
}

/** The current value of one topic config. */
export interface ConfigDescription {
  readonly name: string;
  readonly value: string;
  readonly source: 'default' | 'node' | 'topic';
  readonly documentation: string;
  readonly isReadOnly: boolean;
}

/** One setting as the node was started with it. */
export interface NodeSetting extends Pick<SettingDescription, 'name' | 'type' | 'documentation' | 'aliasOf'> {
  /** The value from the node's options, environment or file. Absent if it equals the default. */
  readonly given?: string | undefined;
  /** Absent if the setting has no default, or if the default depends on the cluster. */
  readonly builtIn?: string | undefined;
}

/** The node's own status, as reported over the network. */
export interface NodeView {
  readonly version: string;
  uptimeMs(): number;
  /** Human-readable reasons why the node is not ready. Empty if it is ready. */
  notReadyReasons(): readonly string[];
  /** Why appends are currently rejected (the disk is full or has failed), or `undefined` if they are accepted. */
  produceRejection(): Failure | undefined;
  /** Why the node currently serves nothing but its status: it is starting, or its users and ACLs may be too old. */
  clientRejection(): Failure | undefined;
  /** Whether the node has not served clients yet. Its view may then lack all topics. */
  isStarting(): boolean;
  /**
   * Counts the partitions that are offline although the node is ready, separately for user topics and for group
   * coordinators.
   */
  offlineCounts(): { readonly partitions: number; readonly coordinators: number };
  /** Absent until the node has looked at its clock. */
  clocks(): ClockStatus | undefined;
  dataSize(): number;
  diskFree(): number;
  /** The node's data directories. Their sizes may be a few seconds old. */
  drives(): readonly DriveStatus[];
  /** The settings that the node was started with. */
  readonly settings: readonly NodeSetting[];
  logLevel(): LogLevel;
  /** All configs of an existing topic. */
  configsOf(topic: string): readonly ConfigDescription[];
}
