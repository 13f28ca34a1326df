import type { Topology } from './topology.js';

// Raw results of the tuner's measurements. Times are in microseconds, rates in MB/s (10^6 bytes), and CPU cost in
// milliseconds per MB.

/** Synced journal writes. */
export interface SyncPoint {
  readonly size: number;
  /** Number of writes in flight at once. */
  readonly depth: number;
  readonly areCoresAwake: boolean;
  readonly p50Us: number;
  readonly p99Us: number;
  readonly countPerSecond: number;
}

/** The ways in which a node writes large amounts of data. */
export const writeKinds = ['journal writes', 'segment writes', 'direct appends'] as const;
export type WriteKind = (typeof writeKinds)[number];

/** One kind of write with one I/O backend, including its syncs. */
export interface WritePoint {
  readonly kind: WriteKind;
  readonly io: Measurements['io'];
  readonly rate: number;
  readonly cpu: number;
}

/** Throughput with `depth` writes of 256 KiB in flight. */
export interface DepthPoint {
  readonly depth: number;
  readonly rate: number;
}

/** Latency of preallocating `size` bytes for a segment. */
export interface PreallocationLatency {
  readonly size: number;
  readonly p50Us: number;
  readonly p99Us: number;
}

/** One of several drives. A figure is absent if its measurement has failed. */
export interface DrivePoint {
  readonly path: string;
  readonly disk: string;
  readonly numaNode?: number | undefined;
  /** The latency of one synced 4 KiB write. */
  readonly syncP50Us: number | undefined;
  readonly syncP99Us: number | undefined;
  /** Segment write throughput. */
  readonly rate: number | undefined;
}

export interface Measurements {
  /** Present if the node has several drives. All other measurements are those of the first. */
  readonly drives?: readonly DrivePoint[];
  readonly topology: Topology;
  /** The cores and the memory that the cgroup allows. */
  readonly coresCount: number;
  readonly memorySize: number;
  /** CPU used by other programs during the measurements, where 1 is one core. */
  readonly backgroundLoad: number;
  readonly io: 'uring' | 'fallback';
  readonly syncs: readonly SyncPoint[];
  readonly writes: readonly WritePoint[];
  readonly preallocation: PreallocationLatency | undefined;
  readonly segmentWriteDepths: readonly DepthPoint[];
}
