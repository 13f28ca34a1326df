// Reads a data directory or a segment file without a running node, for `millrace log verify` and `millrace log dump`. The scan
// runs in native code, and this file polls it for progress and then lists the batches that it found.

import { setTimeout as sleep } from 'node:timers/promises';
import { failed, ok, type Result } from '@millrace/common/result';
import { type Failure, resultOf } from './failure.js';
import type { BindingInspection, BindingInspectOptions, BindingTopicName, Finding } from './generated/addon.js';
import { loadAddon } from './load.js';
import type { IoName } from './log.js';

export type { Failure } from './failure.js';
export type { Finding } from './generated/addon.js';

/** Progress reporting and cancellation for an inspection. */
export interface InspectionWatch {
  /** Called periodically with the bytes scanned so far. */
  onRead(size: number): void;
  /** Aborting it makes the inspection fail as `cancelled`. */
  readonly signal: AbortSignal;
}

/** A batch as recovery would leave it. */
export interface InspectedBatch {
  /** The index by which `bytes` fetches the batch. */
  readonly number: number;
  /** The topic name. */
  readonly topic: string;
  /** 32 hexadecimal digits. */
  readonly topicId: string;
  readonly partition: number;
  readonly base: number;
  readonly last: number;
  readonly leaderEpoch: number;
  readonly crc: number;
  /** The base offset of its segment. */
  readonly segment: number;
  /** The compaction pass that wrote its segment, or 0. */
  readonly generation: number;
  readonly position: number;
  readonly size: number;
  readonly isControl: boolean;
}

const batchWords = 11;
const batchesPerCall = 1024;
/** Bounds of the interval at which progress is polled. */
const pollMsMin = 1;
const pollMsMax = 50;

/** Reports what recovery would leave of a data directory, without modifying it. */
export class Inspection {
  readonly outcome: 'clean' | 'torn-tail' | 'corrupt';
  readonly findings: readonly Finding[];
  readonly #native: BindingInspection;
  readonly #topics: readonly BindingTopicName[];

  private constructor(native: BindingInspection) {
    this.#native = native;
    this.outcome = native.outcome();
    this.findings = native.findings();
    this.#topics = native.topics();
  }

  static ofDirectory(path: string, io: IoName, watch: InspectionWatch): Promise<Result<Inspection, Failure>> {
    return Inspection.#open({ path, isSegment: false, io }, watch);
  }

  static ofSegment(path: string, io: IoName, watch: InspectionWatch): Promise<Result<Inspection, Failure>> {
    return Inspection.#open({ path, isSegment: true, io }, watch);
  }

  static async #open(options: BindingInspectOptions, { onRead, signal }: InspectionWatch): Promise<Result<Inspection, Failure>> {
    const native = loadAddon().inspectLog(options);
    for (let pollMs = pollMsMin; native.isRunning(); pollMs = Math.min(2 * pollMs, pollMsMax)) {
      if (signal.aborted) native.cancel();
      await sleep(pollMs);
      onRead(native.readSize());
    }
    const failure = native.failure();
    if (failure === null) return ok(new Inspection(native));
    native.close();
    return failed(failure);
  }

  /** Yields the batches by partition and offset. Can be iterated only once. */
  *batches(): Generator<InspectedBatch, void> {
    const words = new Float64Array(batchesPerCall * batchWords);
    let number = 0;
    for (let count = this.#native.nextBatches(words); count > 0; count = this.#native.nextBatches(words)) {
      for (let index = 0; index < count; index++) yield this.#batch(words.subarray(index * batchWords), number++);
    }
  }

  #batch(words: Float64Array, number: number): InspectedBatch {
    const [topic = 0, partition = 0, base = 0, last = 0, leaderEpoch = 0, crc = 0, segment = 0, position = 0, size = 0] = words;
    const { id: topicId = '', name = '' } = this.#topics[topic] ?? {};
    return {
      number,
      topic: name,
      topicId,
      partition,
      base,
      last,
      leaderEpoch,
      crc,
      segment,
      generation: words[10] ?? 0,
      position,
      size,
      isControl: words[9] === 1,
    };
  }

  /** The whole batch as stored. */
  bytes(batch: InspectedBatch): Result<Uint8Array, Failure> {
    return resultOf(this.#native.batchBytes(batch.number));
  }

  /** Releases the directory. */
  close(): void {
    this.#native.close();
  }
}
