// Decides when each upload of tiered storage runs. In each of its periodic rounds, manager.ts offers the tiered partitions that
// this node leads, with a snapshot of their local logs. This file starts a `SegmentUpload` (segment-upload.ts) for each closed
// ("sealed") segment that the bucket lacks, a few at a time.

import { randomBytes } from 'node:crypto';
import { MillraceError } from '@millrace/client';
import { RateLimiter } from '../rate-limiter.js';
import { logKeyOf } from './catalog.js';
import type { LedLog, TierPorts } from './ports.js';
import { nextUpload, type Upload } from './rules.js';
import { SegmentUpload } from './segment-upload.js';

/** Maximum segments that are uploaded at a time. Each upload holds up to four chunks in memory. */
const uploadsMax = 3;
/** A damaged local segment fails every upload until it is repaired, and each attempt costs requests. */
const failurePauseMs = 30_000;
/**
 * These mean that the log has changed since the manager's snapshot of it. They are not reported, and the next round has a new
 * one.
 */
const expectedErrors: ReadonlySet<string> = new Set(['not-leader', 'unknown-partition', 'offset-out-of-range']);

/** Uploads the sealed segments of the partitions that this node leads. It goes round-robin, one segment per partition. */
export class Uploader {
  readonly #ports: TierPorts;
  readonly #limiter: RateLimiter;
  /** The partitions that may have something to upload, by `logKeyOf`, in round-robin order. */
  readonly #queue = new Map<string, LedLog>();
  readonly #running = new Set<string>();
  readonly #paused = new Set<string>();

  constructor(ports: TierPorts, bytesPerSecond: () => number | undefined) {
    this.#ports = ports;
    this.#limiter = new RateLimiter(ports.clock, bytesPerSecond);
  }

  /**
   * Takes the tiered partitions that this node now leads, and starts the uploads that are due. The manager calls it every round.
   */
  offer(logs: readonly LedLog[]): void {
    const led = new Map(logs.map((log) => [logKeyOf(log.local), log]));
    for (const key of this.#queue.keys()) if (!led.has(key)) this.#queue.delete(key);
    for (const [key, log] of led) this.#queue.set(key, log);
    this.#startUploads();
  }

  #startUploads(): void {
    for (const [key, log] of this.#queue) {
      if (this.#running.size >= uploadsMax) return;
      if (this.#running.has(key) || this.#paused.has(key)) continue;
      const upload = nextUpload(this.#ports.catalog.logOf(log.local), log.local, randomBytes(4).toString('hex'));
      if (upload === undefined) this.#queue.delete(key);
      else void this.#run(key, log, upload);
    }
  }

  async #run(key: string, log: LedLog, upload: Upload): Promise<void> {
    this.#running.add(key);
    const segment = new SegmentUpload(this.#ports, log, upload, (size) => this.#limiter.take(size));
    const isStored = await segment.run().catch((error) => this.#onFailure(key, error));
    this.#running.delete(key);
    const latest = this.#queue.get(key);
    this.#queue.delete(key);
    if (isStored === true && latest !== undefined) this.#queue.set(key, latest);
    this.#startUploads();
  }

  #onFailure(key: string, error: unknown): void {
    if (error instanceof MillraceError && expectedErrors.has(error.code)) return;
    this.#ports.report('upload a segment', new Error(`${key}: ${(error as Error).message}`));
    if (error instanceof MillraceError && error.code !== 'corrupt-log') return;
    this.#paused.add(key);
    this.#ports.clock.after(failurePauseMs, () => this.#paused.delete(key));
  }
}
