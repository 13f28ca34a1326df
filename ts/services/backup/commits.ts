// Identifies a transaction from its commit marker alone. A backup and its restore use this to treat a transaction the same way in
// all of its partitions (create/cut.ts).

import type { StoredBatch } from '@millrace/protocol/records/batches';
import { decodeMarker } from '@millrace/protocol/records/marker';

/** A committed transaction, as each of its markers describes it. */
export interface Commit {
  /** The same in every partition. Transactions that one producer commits within a millisecond share it, and count as one. */
  readonly id: string;
  /** When the coordinator decided to commit. */
  readonly decidedMs: number;
}

/** Returns undefined for anything but a commit marker. */
export function commitOf({ header, bytes }: StoredBatch): Commit | undefined {
  if (decodeMarker(header, bytes)?.isCommit !== true) return undefined;
  // LogAppendTime overwrites the maximum timestamp, and compaction may overwrite the first.
  const decidedMs = header.isLogAppendTime ? header.firstTimestamp : header.maxTimestamp;
  return { id: `${header.producerId}@${decidedMs}`, decidedMs };
}
