// The read step of a share group's fetch (KIP-932). It reads batches from the log at the first available offset, locks their
// records for the member in the *window*, which tracks the unfinished records (window.ts), and returns a copy of the batches that
// have a locked record. Offsets that compaction or retention has removed are skipped. share-partition.ts calls it.

import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { Isolation, Offset } from '@millrace/protocol/offset';
import { BatchHeader } from '@millrace/protocol/records/header';
import type { AcquiredRecords, DeliveredRange } from '../../model/groups/share-records.js';
import type { CopyInto, ReadResult } from '../../model/ports.js';
import { withoutAborted } from '../partitions/aborted-batches.js';
import { visibleEndOf } from '../partitions/isolation.js';
import type { RoutedPartition } from '../partitions/routing.js';
import type { BatchSpan, Claim, InFlightWindow, WindowRules } from './window.js';

export interface LogRead {
  readonly window: InFlightWindow;
  /** The first available offset, and the visible end of the log at the time of the call. */
  readonly from: Offset;
  readonly end: Offset;
  readonly sizeMax: number;
  readonly recordsMax: number;
  readonly isolation: Isolation;
  readonly rules: WindowRules;
  /** Called once the batches have been read, because a lock starts when its records are delivered. */
  claim(): Claim;
  /** Runs a function that changes the in-flight window, and returns a failure if it throws. */
  guard<T>(change: () => Result<T, Failure>): Result<T, Failure>;
}

interface Batch extends BatchSpan {
  readonly bytes: Uint8Array;
}

type Done = (result: Result<AcquiredRecords | undefined, Failure>) => void;

const readSizeMin = 16 << 10;

/** Reads a share partition's batches from the log and acquires their records. */
export class LogReader {
  readonly #routed: RoutedPartition;
  readonly #copy: CopyInto;
  /** Bytes per offset in the last read. It keeps a fetch of a few records from reading its whole size limit. */
  #recordSize = Number.POSITIVE_INFINITY;

  constructor(routed: RoutedPartition, copy: CopyInto) {
    this.#routed = routed;
    this.#copy = copy;
  }

  /** The result is `undefined` if nothing was acquired, for example because all batches were aborted. */
  acquire(read: LogRead, done: Done): void {
    const { calls, route } = this.#routed;
    const sizeMax = Math.min(read.sizeMax, Math.max(readSizeMin, Math.ceil(1.25 * read.recordsMax * this.#recordSize)));
    calls.call<ReadResult>(
      (port, onRead) => port.read(route.handle, read.from, sizeMax, onRead, false, read.isolation),
      (result) => {
        const visible = result.ok ? withoutAborted(result.value) : result;
        if (visible.ok) done(read.guard(() => this.#acquireFrom(read, visible.value)));
        else if (visible.error.error === 'offset-out-of-range') this.#skipDeleted(read, done);
        else done(visible);
      },
    );
  }

  #acquireFrom({ window, from, end, isolation, rules, claim }: LogRead, read: ReadResult): Parameters<Done>[0] {
    if (read.batches === undefined) {
      // Compaction has removed the batches. Only offsets below `end`, which was taken before the read, are skipped. The end
      // that the read reports may include later batches that it did not see.
      window.skip(from, Math.min(end, visibleEndOf(read, isolation)) - 1);
      return ok(undefined);
    }
    const { parts, size, base, next } = read.batches;
    const batches = batchesIn(parts);
    if (batches === undefined) return failed({ error: 'corrupt-log', message: `a batch at or after offset ${base} is damaged` });
    this.#recordSize = size / (next - base);
    const ranges = window.acquire(from, batches, claim(), rules);
    return ok(ranges.length === 0 ? undefined : { ranges, batches: this.#copyOf(overlapping(batches, ranges)) });
  }

  /** Continues at the log start offset, after retention or DeleteRecords has passed the group. */
  #skipDeleted({ window, from, guard }: LogRead, done: Done): void {
    const { calls, route } = this.#routed;
    calls.describe(route.handle, (described) => {
      if (!described.ok) return done(described);
      if (described.value.logStart <= from) return done(failed({ error: 'offset-not-available' }));
      done(guard(() => ok(void window.skipDeleted(from, described.value.logStart))));
    });
  }

  #copyOf(batches: readonly Batch[]): Uint8Array {
    const copy = new Uint8Array(batches.reduce((size, { bytes }) => size + bytes.length, 0));
    let at = 0;
    for (const { bytes } of batches) {
      this.#copy(copy, at, bytes);
      at += bytes.length;
    }
    return copy;
  }
}

/** Returns `undefined` unless every part consists of whole batches. */
function batchesIn(parts: readonly Uint8Array[]): readonly Batch[] | undefined {
  const batches: Batch[] = [];
  for (const part of parts) {
    for (let at = 0; at < part.length;) {
      const parsed = BatchHeader.parse(part.subarray(at));
      if (!parsed.ok || at + parsed.value.size > part.length) return undefined;
      const { baseOffset: first, lastOffset: last, size, isControl, recordsCount } = parsed.value;
      batches.push({ first, last, isDeliverable: !isControl && recordsCount > 0, bytes: part.subarray(at, at + size) });
      at += size;
    }
  }
  return batches;
}

function overlapping(batches: readonly Batch[], ranges: readonly DeliveredRange[]): readonly Batch[] {
  let index = 0;
  return batches.filter(({ first, last }) => {
    while ((ranges[index]?.last ?? first) < first) index += 1;
    return (ranges[index]?.first ?? Number.POSITIVE_INFINITY) <= last;
  });
}
