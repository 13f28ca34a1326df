// The disk benchmarks of `millrace tune` and `millrace qualify`. They imitate the three ways in which a node writes: synced
// writes to its write-ahead journal, writes to segment files, and "direct appends", in which a partition's batches go straight to
// its segment and are synced there. choose.ts derives settings from the results.

import { setImmediate as nextTick } from 'node:timers/promises';
import { brokerSettings } from '../../model/config/broker-config.js';
import { diskOf } from '../../native/block-devices.js';
import { measureDisk, probeUring } from '../../native/doctor.js';
import { availableResources } from '../../native/resources.js';
import { backendNames } from './backends.js';
import {
  type DepthPoint,
  type DrivePoint,
  type Measurements,
  type PreallocationLatency,
  type SyncPoint,
  type WriteKind,
  type WritePoint,
  writeKinds,
} from './measurements.js';
import { topologyAt } from './topology.js';

const MiB = 2 ** 20;
const million = 1e6;

/** Maximum bytes written by one throughput measurement, regardless of its time budget. */
const fillSizeMax = 192 * MiB;

/** Maximum number of preallocations to measure. Each one briefly uses disk space. */
const reservationsMax = 32;

const runCount = 3;

/**
 * The journal and the segments get as much in flight as the default settings allow. Direct appends imitate 8 busy partitions.
 */
const writeWorkloads = {
  'journal writes': { method: 'synced', size: MiB, depth: brokerSettings['journal-writes-max'].default },
  'segment writes': { method: 'direct', size: MiB, depth: brokerSettings['segment-writes-max'].default / 4 },
  'direct appends': { method: 'direct-append', size: 256 * 1024, depth: 8 },
} as const;

type SyncParams = Pick<SyncPoint, 'depth' | 'size' | 'areCoresAwake'>;

type ProgressCallback = (label: string) => void;

/**
 * Runs the tuner's measurements. Each blocks this thread for its time budget and uses its own temporary file. Ctrl-C is
 * handled between measurements. `durationFactor` multiplies all budgets.
 */
export class MachineProbe {
  readonly #directory: string;
  readonly #budgetMs: number;
  readonly #onProgress: ProgressCallback;
  readonly #io: Measurements['io'] = probeUring().error === '' ? 'uring' : 'fallback';

  constructor(directory: string, durationFactor: number, onProgress: ProgressCallback) {
    this.#directory = directory;
    this.#budgetMs = 400 * durationFactor;
    this.#onProgress = onProgress;
  }

  async all(): Promise<Omit<Measurements, 'backgroundLoad'>> {
    return {
      topology: topologyAt(this.#directory),
      ...availableResources(),
      io: this.#io,
      syncs: await this.#syncs(),
      writes: await this.#writes(),
      preallocation: await this.#step('segment preallocation', () => this.#preallocation()),
      segmentWriteDepths: await this.#segmentWriteDepths(),
    };
  }

  /** Takes the few measurements by which drives are compared. `path` is the drive's data directory. */
  async drive(path: string): Promise<DrivePoint> {
    const single = { depth: 1, size: 4096, areCoresAwake: false };
    const sync = await this.#bestSyncs([single], () => `${path}, syncs`);
    const fill = await this.#step(`${path}, segments`, () => this.#write('segment writes', this.#io));
    const place = { path, disk: diskOf(this.#directory), numaNode: topologyAt(this.#directory).diskNode };
    return { ...place, syncP50Us: sync[0]?.p50Us, syncP99Us: sync[0]?.p99Us, rate: fill?.rate };
  }

  async #step<T>(label: string, measure: () => T | Promise<T>): Promise<T> {
    this.#onProgress(label);
    await nextTick();
    return measure();
  }

  /**
   * Measures the variants in interleaved runs, so that background noise affects all of them alike. Returns the best run of
   * each variant.
   */
  async #bestOfRuns<Variant, Point>(
    variants: readonly Variant[],
    label: (variant: Variant) => string,
    measure: (variant: Variant) => Point | undefined,
    costOf: (point: Point) => number,
  ): Promise<readonly Point[]> {
    const best = new Map<Variant, Point>();
    for (let run = 0; run < runCount; run++) {
      for (const variant of variants) {
        const point = await this.#step(label(variant), () => measure(variant));
        const previous = best.get(variant);
        if (point !== undefined && (previous === undefined || costOf(point) < costOf(previous))) best.set(variant, point);
      }
    }
    return [...best.values()];
  }

  #syncs(): Promise<readonly SyncPoint[]> {
    const singles = [false, true].map((areCoresAwake) => ({ depth: 1, size: 4096, areCoresAwake }));
    const compared = [...singles, ...[1, 2, 3, 4].map((depth) => ({ depth, size: 256 * 1024, areCoresAwake: false }))];
    const label = ({ depth, size }: SyncParams) => `synced writes, ${size / 1024} KiB at queue depth ${depth}`;
    return this.#bestSyncs(compared, label);
  }

  #bestSyncs(variants: readonly SyncParams[], label: (params: SyncParams) => string): Promise<readonly SyncPoint[]> {
    const measure = (params: SyncParams) => this.#sync(params);
    return this.#bestOfRuns(variants, label, measure, ({ p50Us }) => p50Us);
  }

  #sync(params: SyncParams): SyncPoint | undefined {
    const workload = { io: this.#io, method: 'synced', budgetMs: this.#budgetMs / runCount, countMax: 1_000_000 } as const;
    const { error, p50Us, p99Us, count, elapsedMs } = measureDisk(this.#directory, { ...workload, ...params });
    return error === '' ? { ...params, p50Us, p99Us, countPerSecond: (count * 1000) / elapsedMs } : undefined;
  }

  #writes(): Promise<readonly WritePoint[]> {
    const backends = this.#io === 'uring' ? (['uring', 'fallback'] as const) : (['fallback'] as const);
    return this.#bestOfRuns(
      writeKinds.flatMap((kind) => backends.map((io) => ({ kind, io }))),
      ({ kind, io }) => `${kind}, ${backendNames[io]}`,
      ({ kind, io }) => this.#write(kind, io),
      ({ rate }) => 1 / rate,
    );
  }

  #write(kind: WriteKind, io: WritePoint['io']): WritePoint | undefined {
    const workload = writeWorkloads[kind];
    const bounds = { budgetMs: this.#budgetMs, countMax: fillSizeMax / workload.size };
    const before = process.cpuUsage();
    const { error, count, elapsedMs } = measureDisk(this.#directory, { io, areCoresAwake: false, ...workload, ...bounds });
    const { user, system } = process.cpuUsage(before);
    const written = (count * workload.size) / million;
    return error === '' ? { kind, io, rate: (written * 1000) / elapsedMs, cpu: (user + system) / 1000 / written } : undefined;
  }

  #preallocation(): PreallocationLatency | undefined {
    const size = 16 * MiB;
    const params = { io: this.#io, method: 'preallocate', areCoresAwake: false, size, depth: 1 } as const;
    const bounds = { budgetMs: this.#budgetMs, countMax: reservationsMax };
    const { error, p50Us, p99Us } = measureDisk(this.#directory, { ...params, ...bounds });
    return error === '' ? { size, p50Us, p99Us } : undefined;
  }

  /** Measures segment write throughput by queue depth, to find the depth at which the disk saturates. */
  #segmentWriteDepths(): Promise<readonly DepthPoint[]> {
    const size = 256 * 1024;
    const depthPoint = (depth: number): DepthPoint | undefined => {
      const params = { io: this.#io, method: 'direct', areCoresAwake: false, size, depth, budgetMs: this.#budgetMs / 2 } as const;
      const { error, count, elapsedMs } = measureDisk(this.#directory, { ...params, countMax: fillSizeMax / 2 / size });
      return error === '' ? { depth, rate: (count * size) / 1000 / elapsedMs } : undefined;
    };
    return this.#bestOfRuns(
      [4, 16, 64],
      (depth) => `segment writes at queue depth ${depth}`,
      depthPoint,
      ({ rate }) => 1 / rate,
    );
  }
}
