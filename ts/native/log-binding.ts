import type { Durability, TopicSettings } from '../model/topic-settings.js';
import type { Failure } from './failure.js';
import type { BindingConsensus } from './raft-binding.js';
import type { BindingDoorbell, BindingWakeup } from './ring-binding.js';

/** What native/src/binding/data_directory.rs, store.rs, trace.rs, inspection.rs, codec.rs and event_abi.rs export. */
export interface LogBinding {
  openDataDirectory(options: BindingOpenOptions, trace?: BindingTrace): BindingDataDirectory | Failure;
  openStore(directory: number, shard: number, monotonicMs: number, wallMs: number): BindingStore | Failure;
  createTrace(path: string): BindingTrace | Failure;
  inspectLog(options: BindingInspectOptions): BindingInspection;
  describeLogCodes(): string;
  crc32c(bytes: Uint8Array): number;
  copyInto(target: Uint8Array, at: number, source: Uint8Array): boolean;
  firstRecordWithoutKey(batch: Uint8Array, sizeMax: number): number | Failure;
  firstRecordOlderThan(batch: Uint8Array, timestamp: number, sizeMax: number): number | Failure;
  /** Returns null if the batch already uses this codec. */
  recompressBatch(batch: Uint8Array, compression: number, level: number, sizeMax: number): Uint8Array | Failure | null;
  decompressRecords(batch: Uint8Array, sizeMax: number): Uint8Array | Failure;
}

export type IoName = 'auto' | 'uring' | 'fallback';
/** Page cache mode for large segment writes. `auto` avoids the page cache where the kernel and the filesystem allow it. */
export type PageCacheUse = 'auto' | 'direct' | 'dontcache' | 'buffered';

/** Hardware-specific settings for each shard's log. An absent field keeps its default. */
export interface LogTuning {
  /** Maximum in-flight writes per journal. */
  readonly commitsMax?: number;
  /** While other journal writes are in flight, a write waits until it has this many bytes or one of them completes. */
  readonly commitSizeMin?: number;
  /**
   * A partition with at least this many bytes in one journal write bypasses the journal with a direct append to its
   * segment.
   */
  readonly depositSizeMin?: number;
  readonly segmentWritesMax?: number;
  /** Maximum bytes preallocated in a segment at once. */
  readonly segmentReserveMax?: number;
}

export interface BindingOpenOptions {
  readonly data: string;
  readonly mustExist: boolean;
  readonly journals?: string;
  readonly shards: number;
  readonly journalSize: number;
  readonly sync: 'linked' | 'dsync';
  readonly batchSizeMax: number;
  readonly setAsideCorrupt: boolean;
  readonly nodeId?: number;
  readonly io: IoName;
  readonly pageCache: PageCacheUse;
  readonly tuning?: LogTuning;
  readonly nonce: Uint8Array;
  readonly wallMs: number;
}

export interface Topic {
  /** The topic id as 32 hexadecimal digits. */
  readonly id: string;
  readonly name: string;
  readonly partitions: number;
  /** The complete settings with which the topic's partitions are created. */
  readonly settings: Required<TopicSettings>;
}

export interface RecoveryReport {
  readonly isFresh: boolean;
  readonly commits: number;
  readonly entries: number;
  readonly size: number;
  readonly cutSize: number;
  /**
   * Final journal writes whose direct appends did not all reach their segments. They were never acknowledged and are
   * discarded.
   */
  readonly tornCommits: readonly string[];
  readonly setAside: readonly string[];
  readonly damaged: readonly string[];
  /** Number of times the directory has been opened. */
  readonly incarnation: number;
  readonly io: 'uring' | 'fallback';
  /** Why "auto" did not choose io_uring, or empty. */
  readonly whyNotUring: string;
  /** The mode in use for large segment writes: direct I/O, dropped from the page cache once on disk, or buffered. */
  readonly pageCache: 'direct' | 'dontcache' | 'buffered';
  /** The requested maximum batch size, reduced if a journal cannot hold a batch that large. */
  readonly batchSizeMax: number;
}

export interface BindingDataDirectory {
  readonly id: number;
  report(): RecoveryReport;
  topics(): readonly Topic[];
  ensureTopic(name: string, partitions: number, settings: TopicSettings, freshId: Uint8Array): Topic | Failure;
  takeConsensus(): BindingConsensus | Failure;
  shardOf(topic: string, index: number): number | Failure;
  close(): void;
}

export interface NewPartition {
  /** The topic id as 32 hexadecimal digits. */
  readonly topic: string;
  readonly index: number;
  readonly leaderEpoch: number;
  readonly config: TopicSettings;
}

export interface PartitionState {
  readonly handle: number;
  readonly topic: string;
  readonly index: number;
  /**
   * The epoch under which this node leads the partition. After a start and before `lead`, the largest epoch that may have
   * written to it, or -1 if none.
   */
  readonly leaderEpoch: number;
  readonly logStart: number;
  readonly end: number;
  /** Readers may be served below this offset. */
  readonly localDurableOffset: number;
  readonly durability: Durability;
  readonly isDamaged: boolean;
  /** Total size of the segments, in bytes. */
  readonly size: number;
  readonly segmentsCount: number;
}

/** One topic's disk usage on a shard. */
export interface TopicUsage {
  readonly topicId: string;
  readonly partitionsCount: number;
  /** Total size of all segments, in bytes. */
  readonly size: number;
  readonly segmentsCount: number;
  /** Bytes appended since the store was opened. */
  readonly appendedSize: number;
}

export interface EpochEnd {
  /** The largest known epoch that does not exceed the requested one. */
  readonly leaderEpoch: number;
  readonly end: number;
}

export interface StoreCounters {
  /** Number of N-API calls into the store. */
  readonly crossings: number;
  readonly systemCalls: number;
  readonly turns: number;
  readonly appendedBatches: number;
  readonly appendedSize: number;
  readonly segmentWrites: number;
  readonly segmentSize: number;
  /** Segment bytes that were copied into aligned bounce buffers for direct I/O. */
  readonly stagedSize: number;
  readonly checkpoints: number;
  readonly fileSyncs: number;
  /** Bytes prefetched and verified by read-ahead. */
  readonly readAheadSize: number;
  readonly commits: number;
  /** Seconds during which at least one journal write was in flight. */
  readonly commitTime: number;
  readonly journalEntries: number;
  readonly journalSize: number;
  /** Fraction of the journal currently in use. 1 means that a write is waiting for space. */
  readonly journalUsed: number;
  /** Bytes read from files and copied out to JavaScript for sending. */
  readonly takenSize: number;
}

export type PartitionOperation = 'truncate' | 'log-start' | 'reset' | 'delete' | Durability;

export interface BindingStore {
  attachRing(memory: Uint8Array, producer?: BindingDoorbell): number | Failure;
  beforeSleep(): boolean;
  awake(): void;
  partitions(): readonly PartitionState[];
  topics(): readonly TopicUsage[];
  partition(handle: number): PartitionState | null;
  createPartitions(requestId: number, partitions: readonly NewPartition[]): readonly number[] | Failure;
  append(partition: number, requestId: number, origin: number, batch: Uint8Array): Failure | null;
  control(partition: number, requestId: number, operation: PartitionOperation, to: number): Failure | null;
  configure(partition: number, config: TopicSettings): Failure | null;
  lead(partition: number, leaderEpoch: number): Failure | null;
  epochEnd(partition: number, leaderEpoch: number): EpochEnd | null;
  producers(partition: number, words: Float64Array): number;
  applyRetention(): number;
  tick(monotonicMs: number, wallMs: number, words: Float64Array): void;
  takeAdvances(words: Float64Array): number;
  wait(monotonicMs: number, wallMs: number, words: Float64Array): void;
  takeEvents(words: Float64Array): void;
  extent(partition: number, words: Float64Array): boolean;
  read(
    partition: number,
    requestId: number,
    offset: number,
    limit: number,
    sizeMax: number,
    allowFileRegion: boolean,
    words: Float64Array,
  ): number;
  releaseLease(lease: number): void;
  readTails(wanted: Float64Array, count: number, words: Float64Array): number;
  takeRead(partition: number, requestId: number, target: Uint8Array): number | null;
  find(partition: number, requestId: number, timestamp: number): Failure | null;
  wakeupDescriptor(): number;
  watch(callback: () => void): BindingWakeup | string;
  isIdle(): boolean;
  counters(): StoreCounters | null;
  timeJournalWrites(bounds: readonly number[]): void;
  takeJournalWriteTimes(): readonly number[];
  close(monotonicMs: number, wallMs: number): Failure | null;
  release(): void;
}

export interface BindingTrace {
  note(kind: number, bytes: Uint8Array): void;
  flush(): Failure | null;
}

export interface BindingInspectOptions {
  readonly path: string;
  readonly isSegment: boolean;
  readonly journals?: string;
  readonly io: IoName;
}

export interface Finding {
  readonly kind: 'torn-tail' | 'torn-commit' | 'torn-metadata' | 'corrupt-batch' | 'corrupt' | 'damaged-copy' | 'unknown';
  readonly message: string;
  /** The topic name. Empty if the finding is not about one partition. */
  readonly topic: string;
  readonly partition: number;
}

export interface BindingInspection {
  isRunning(): boolean;
  readSize(): number;
  cancel(): void;
  /** Call after the inspection has ended. Null means that its results can be queried. */
  failure(): Failure | null;
  outcome(): 'clean' | 'torn-tail' | 'corrupt';
  findings(): readonly Finding[];
  topics(): readonly BindingTopicName[];
  nextBatches(words: Float64Array): number;
  batchBytes(number: number): Uint8Array | Failure;
  close(): void;
}

export interface BindingTopicName {
  /** The topic id as 32 hexadecimal digits. */
  readonly id: string;
  readonly name: string;
}
