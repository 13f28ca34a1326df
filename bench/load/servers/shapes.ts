import type { Durability } from '../../harness/node.js';
import type { Codec } from '../batches.js';
import type { Acks } from '../wires.js';

/** The shape of a produce workload: what producers send and where. */
export interface Shape {
  readonly durability: Durability;
  readonly acks: Acks;
  /** Size of a record's value. In a compressed batch it is approximate, because values consist of whole log lines. */
  readonly recordSize: number;
  /** Batch size before compression. A larger record gets a batch to itself. */
  readonly batchSize: number;
  readonly codec?: Codec;
  /** If set, each batch has this many keyed records instead of being full. */
  readonly keyed?: number;
  readonly partitions: number;
  readonly producers: number;
}

export const defaultShape: Shape = {
  durability: 'buffered',
  acks: 'all',
  recordSize: 100,
  batchSize: 64 << 10,
  partitions: 1,
  producers: 1,
};

/** Shapes by case name. Each differs from the default in one respect, and some also in durability. */
export const shapes: ReadonlyMap<string, Shape> = new Map([
  ['page cache', defaultShape],
  ['synced', { ...defaultShape, durability: 'fsync' }],
  ['100 B records', defaultShape],
  ['1 KiB records', { ...defaultShape, recordSize: 1 << 10 }],
  ['64 KiB records', { ...defaultShape, recordSize: 64 << 10 }],
  ['1 MiB records', { ...defaultShape, recordSize: 1 << 20 }],
  ['8 partitions', { ...defaultShape, partitions: 8 }],
  ['256 partitions', { ...defaultShape, partitions: 256 }],
  ['2000 partitions', { ...defaultShape, partitions: 2000 }],
  ['small keyed batches', { ...defaultShape, keyed: 5, partitions: 8 }],
  ['gzip', { ...defaultShape, codec: 'gzip' }],
  ['snappy', { ...defaultShape, codec: 'snappy' }],
  ['lz4', { ...defaultShape, codec: 'lz4' }],
  ['zstd', { ...defaultShape, codec: 'zstd' }],
  ['acks 1', { ...defaultShape, acks: 'leader' }],
  ['acks 0', { ...defaultShape, acks: 'none' }],
  ['8 producers', { ...defaultShape, producers: 8 }],
  ['64 producers', { ...defaultShape, producers: 64 }],
  // The cost of durable acknowledgements when a journal write holds a little data from many sources, or a lot from few.
  ['64 synced producers', { ...defaultShape, producers: 64, durability: 'fsync' }],
  ['256 synced partitions', { ...defaultShape, partitions: 256, durability: 'fsync' }],
  ['1 MiB synced records', { ...defaultShape, recordSize: 1 << 20, durability: 'fsync' }],
  ['small synced batches', { ...defaultShape, keyed: 5, partitions: 8, durability: 'fsync' }],
]);

const syncedShape: Shape = { ...defaultShape, durability: 'fsync', partitions: 8 };

/** The shapes in which two builds are compared, by case name. */
export const buildShapes: ReadonlyMap<string, Shape> = new Map(
  Object.entries({ '100 B': 100, '1 KiB': 1 << 10 }).flatMap(([size, recordSize]): (readonly [string, Shape])[] => [
    [size, { ...syncedShape, recordSize }],
    [`${size} buffered`, { ...syncedShape, recordSize, durability: 'buffered' }],
    ...(['gzip', 'snappy', 'lz4', 'zstd'] as const).map(
      (codec) => [`${size} ${codec}`, { ...syncedShape, recordSize, codec }] as const,
    ),
  ]),
);
