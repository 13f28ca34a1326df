// Part of tiered storage. The *catalog* (catalog.ts) lists the segments in the bucket. It marks one as *discarded* when retention
// has passed it, its topic is deleted, or its upload was given up. A backup that still refers to it *holds* it (holds.ts).
//
// Deletes the objects of discarded segments. A *sweep* lists a segment's folder and deletes everything in it.
//
// One sweep is not enough. Say a leader is killed with a PUT in flight, and its successor discards the upload. The PUT can create
// its object after the sweep, and nothing would ever delete it. So the sweep is repeated at doubling intervals, and the catalog
// keeps the entry until the sweeps span `watchMs`. See invariants 3 and 4 in docs/internals/tiered-storage.md.

import type { DiscardedSegment } from './catalog.js';
import { Holds } from './holds.js';
import { type TierPorts, writeAll } from './ports.js';
import { folderOf } from './segment-index.js';

/**
 * How long a discarded segment stays in the catalog after its first sweep. A request that a killed or deposed leader has sent can
 * still create an object. S3 rejects a signature after 15 minutes, and our client ends a request after 10.
 */
const watchMs = 30 * 60_000;
const sweepIntervalMsMin = 1000;
const sweepsInFlightMax = 8;

type Discarded = readonly [key: string, segment: DiscardedSegment];

/**
 * Deletes the objects of discarded segments that no backup holds, and nothing else. Runs on the node that leads the catalog's
 * topic.
 */
export class Collector {
  readonly #ports: TierPorts;
  /**
   * When this node's first and last successful sweeps began, in monotonic time, which a wrong clock cannot move. A segment that
   * is discarded again has a new entry, and so starts over.
   */
  readonly #sweeps = new WeakMap<DiscardedSegment, { readonly firstMs: number; readonly lastMs: number }>();
  readonly #holds = new Holds();
  #isRunning = false;

  constructor(ports: TierPorts) {
    this.#ports = ports;
  }

  /** Does nothing while an earlier call is running. Never rejects. */
  async collect(): Promise<void> {
    const { catalog, topic, metrics, report } = this.#ports;
    if (!topic.isLeader) metrics.gauge('heldSegments').set(0);
    if (this.#isRunning || !topic.isLeader) return;
    this.#isRunning = true;
    const due = await this.#withoutHeld([...catalog.discarded].filter(([, segment]) => this.#isDue(segment)));
    await Promise.all(Array.from({ length: sweepsInFlightMax }, () => this.#sweepAll(due)));
    await writeAll(
      topic,
      () => [...catalog.discarded],
      ([key, segment]) => (this.#watchedMs(segment) >= watchMs ? [[key, null]] : []),
    ).catch((error) => report('update its metadata', error));
    this.#isRunning = false;
  }

  async #withoutHeld(due: readonly Discarded[]): Promise<Discarded[]> {
    const { bucket, metrics, report } = this.#ports;
    try {
      if (due.length > 0) await this.#holds.refresh(bucket());
    } catch (error) {
      report('delete from the bucket', error);
      return [];
    }
    const free = due.filter(([key]) => !this.#holds.covers(key));
    metrics.gauge('heldSegments').set(due.length - free.length);
    return free;
  }

  /** The interval between sweeps doubles. */
  #isDue(segment: DiscardedSegment): boolean {
    const { lastMs = Number.NEGATIVE_INFINITY } = this.#sweeps.get(segment) ?? {};
    return this.#ports.clock.monotonicMs() >= lastMs + Math.max(sweepIntervalMsMin, this.#watchedMs(segment));
  }

  #watchedMs(segment: DiscardedSegment): number {
    const { firstMs = 0, lastMs = 0 } = this.#sweeps.get(segment) ?? {};
    return lastMs - firstMs;
  }

  /** Stops at the first failure, so that an outage costs few requests. */
  async #sweepAll(queue: Discarded[]): Promise<void> {
    try {
      for (let next = queue.pop(); next !== undefined; next = queue.pop()) await this.#sweep(next);
    } catch (error) {
      this.#ports.report('delete from the bucket', error);
    }
  }

  async #sweep([key, segment]: Discarded): Promise<void> {
    const startedMs = this.#ports.clock.monotonicMs();
    const bucket = this.#ports.bucket();
    for await (const object of bucket.list(folderOf(key))) await bucket.delete(object.key);
    this.#sweeps.set(segment, { firstMs: this.#sweeps.get(segment)?.firstMs ?? startedMs, lastMs: startedMs });
  }
}
