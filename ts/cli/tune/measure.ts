import { setImmediate as nextTick } from 'node:timers/promises';
import { codecLoaders } from '@millrace/client/internal/core/compression/loaders';
import { brokerSettings } from '../../model/config/broker-config.js';
import { crc32c } from '../../native/codec.js';
import { copierOf } from '../../native/copy.js';
import { measureDisk, measureRoundTrip, probeUring } from '../../native/doctor.js';
import { availableResources } from '../../native/resources.js';
import { backendNames } from './backends.js';
import {
  type CodecPoint,
  type DepthPoint,
  type DrivePoint,
  type Measurements,
  type PreallocationLatency,
  type ReadPoint,
  type SyncPoint,
  type WriteKind,
  type WritePoint,
  writeKinds,
} from './measurements.js';
import { diskOf, topologyAt } from './topology.js';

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
      reads: await this.#reads(),
      roundTrip: await this.#step('loopback round trip', () => measureRoundTrip(this.#budgetMs * 2)),
      copyRate: await this.#step('memory copies', () => this.#copyRate()),
      crcRate: await this.#step('checksums', () => this.#rateOf(64 * 1024, crc32c)),
      codecs: await this.#codecs(),
    };
  }

  /** Takes the few measurements by which drives are compared. `path` is the drive's data directory. */
  async drive(path: string): Promise<DrivePoint> {
    const single = { depth: 1, size: 4096, areCoresAwake: false };
    const sync = await this.#bestOfRuns(
      [single],
      () => `${path}, syncs`,
      (params) => this.#sync(params),
      ({ p50Us }) => p50Us,
    );
    const fill = await this.#step(`${path}, segments`, () => this.#write('segment writes', this.#io));
    return { path, disk: diskOf(this.#directory), syncP50Us: sync[0]?.p50Us, syncP99Us: sync[0]?.p99Us, rate: fill?.rate };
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

  async #syncs(): Promise<readonly SyncPoint[]> {
    const each = (size: number, depths: readonly number[]) => depths.map((depth) => ({ depth, size, areCoresAwake: false }));
    const singles = [false, true].map((areCoresAwake) => ({ depth: 1, size: 4096, areCoresAwake }));
    const compared = [...singles, ...each(256 * 1024, [1, 2, 3, 4])];
    const curve = [...each(4096, [2, 3, 4, 8]), ...each(MiB, [1, 2, 3, 4])];
    const label = ({ depth, size }: SyncParams) => `synced writes, ${size / 1024} KiB at queue depth ${depth}`;
    const sync = (params: SyncParams) => this.#sync(params);
    const points = [...(await this.#bestOfRuns(compared, label, sync, ({ p50Us }) => p50Us))];
    for (const params of curve) {
      const point = await this.#step(label(params), () => sync(params));
      if (point !== undefined) points.push(point);
    }
    return points;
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
    const params = {
      io: this.#io,
      method: 'preallocate',
      areCoresAwake: false,
      size,
      depth: 1,
      budgetMs: this.#budgetMs,
    } as const;
    const { error, p50Us, p99Us } = measureDisk(this.#directory, { ...params, countMax: reservationsMax });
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

  async #reads(): Promise<readonly ReadPoint[]> {
    const points: ReadPoint[] = [];
    for (const size of [4096, 64 * 1024, MiB]) {
      for (const depth of [1, 4, 16]) {
        const bounds = { budgetMs: this.#budgetMs / runCount, countMax: 1_000_000 };
        const params = { io: this.#io, method: 'read', areCoresAwake: false, size, depth, ...bounds } as const;
        const label = `reads, ${size / 1024} KiB at queue depth ${depth}`;
        const { error, p50Us, p99Us, count, elapsedMs } = await this.#step(label, () => measureDisk(this.#directory, params));
        if (error === '') points.push({ size, depth, p50Us, p99Us, rate: (count * size) / 1000 / elapsedMs });
      }
    }
    return points;
  }

  /** Measures memory copy throughput with a buffer larger than the CPU caches. */
  #copyRate(): number {
    const copy = copierOf(() => undefined);
    const target = new Uint8Array(64 * MiB);
    return this.#rateOf(target.length, (source) => copy(target, 0, source));
  }

  #rateOf(size: number, work: (bytes: Uint8Array) => void): number {
    const bytes = new Uint8Array(size).fill(7);
    const { count, elapsedMs } = this.#repeat(() => work(bytes));
    return (count * size) / million / (elapsedMs / 1000);
  }

  /** Times repeated calls of `work`, after a warm-up for the JIT and for page faults. */
  #repeat(work: () => void): { readonly count: number; readonly elapsedMs: number } {
    const warmUntil = performance.now() + this.#budgetMs / 4;
    do work();
    while (performance.now() < warmUntil);
    const startedAt = performance.now();
    let count = 0;
    do {
      work();
      count += 1;
    } while (performance.now() - startedAt < this.#budgetMs / 2);
    return { count, elapsedMs: performance.now() - startedAt };
  }

  async #codecs(): Promise<readonly CodecPoint[]> {
    const text = new TextEncoder().encode(sample());
    const points: CodecPoint[] = [];
    for (const name of ['snappy', 'lz4', 'zstd', 'gzip'] as const) {
      this.#onProgress(`compression, ${name}`);
      const codec = await codecLoaders[name]();
      let count = 0;
      let compressedSize = 0;
      const startedAt = performance.now();
      do {
        compressedSize = (await codec.compress(text)).length;
        count += 1;
      } while (performance.now() - startedAt < this.#budgetMs / 2);
      points.push({
        name,
        rate: (count * text.length) / 1000 / (performance.now() - startedAt),
        ratio: compressedSize / text.length,
      });
    }
    return points;
  }
}

/** Typical JSON records: the same fields with varying values. */
function sample(): string {
  const record = (id: number) =>
    JSON.stringify({
      id,
      user: `user-${(id * 7919) % 10_007}`,
      amount: ((id * 31) % 9973) / 100,
      state: id % 3 === 0 ? 'open' : 'paid',
    });
  return Array.from({ length: 1000 }, (_, id) => record(id)).join('\n');
}
