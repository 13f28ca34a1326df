// Verifies a replica's files in small steps, for the background scrub and for repairs. The cluster thread drives the check, but
// each *step* runs on the shard (data thread) that holds the replica. It reads about 4 MiB at most, and returns a cursor for the
// next one.

import type { PartitionName } from '@millrace/protocol/ids';
import type { ScrubCursor } from '../../native/repair.js';
import type { RepairCall, StepOutcome } from '../../shard/repair.js';

/** Runs a step on the shard that holds the replica. It never rejects. */
export type RunStep = (name: PartitionName, call: RepairCall) => Promise<StepOutcome>;

/** Bytes per check. It bounds how long a check holds up a truncation or deletion. */
export const checkSizeMax = 4 << 20;

/** Returns a scrub cursor at the start of the segment that contains `offset`. */
export function segmentOf(offset: number): ScrubCursor {
  return { segment: 0, generation: 0, truncationCount: 0, position: 0, offset };
}

/**
 * Checks a replica step by step, up to where its log ended at the start. The last outcome is not `done` if the replica could not
 * be checked to that end.
 */
export async function* checksOf(run: RunStep, name: PartitionName, sizeMax = checkSizeMax): AsyncGenerator<StepOutcome> {
  let end = Number.POSITIVE_INFINITY;
  let from: ScrubCursor | undefined = segmentOf(0);
  while (from !== undefined && from.offset < end) {
    const outcome: StepOutcome = await run(name, { step: 'check', from, sizeMax });
    yield outcome;
    end = Math.min(end, outcome.logEnd);
    from = outcome.next;
  }
}
