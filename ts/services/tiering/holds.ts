// A backup does not copy the segments that tiered storage has in its bucket (the *tier bucket*), but refers to them. The
// *catalog* lists those segments. One that it marks as *discarded* is deleted from the bucket by the *collector* (collector.ts).
//
// A *hold* keeps the objects of the segments that a backup refers to, even after retention or a deletion has discarded them.
//
//   holds/BACKUP_ID   in the tier bucket. It is written once, and deleted when its backup is pruned.
//
// A backup writes its hold first, and then refers only to segments that the catalog still lists as stored. The collector lists
// the holds after it has seen that a segment is discarded. It therefore sees the hold of every backup that refers to the segment.

import { gunzipSync, gzipSync } from 'node:zlib';
import type { Cancellable, ObjectStore } from '@millrace/common/s3/client';
import { isMissingObject, S3Error } from '@millrace/common/s3/errors';

export interface Hold {
  /** The location of the backup. Pruning a copy of the backup at another location does not release the hold. */
  readonly backupUrl: string;
  /** For each partition, as TOPIC_ID/PARTITION: the range in which the held segments' base offsets lie. `until` is exclusive. */
  readonly ranges: Readonly<Record<string, readonly [from: number, until: number]>>;
}

const folder = 'holds/';

export const holdKeyOf = (backupId: string) => `${folder}${backupId}`;

/** The holds in the bucket, as the collector last read them. */
export class Holds {
  #byKey = new Map<string, Hold>();

  /** Throws unless every hold is readable, because an unreadable one could cover any segment. */
  async refresh(bucket: ObjectStore): Promise<void> {
    const holds = new Map<string, Hold>();
    for await (const { key } of bucket.list(folder)) {
      const hold = this.#byKey.get(key) ?? (await readHold(bucket, key));
      if (hold !== undefined) holds.set(key, hold);
    }
    this.#byKey = holds;
  }

  covers(segmentKey: string): boolean {
    const slash = segmentKey.lastIndexOf('/');
    const logKey = segmentKey.slice(0, slash);
    const base = Number.parseInt(segmentKey.slice(slash + 1), 10);
    for (const { ranges } of this.#byKey.values()) {
      const [from = 0, until = 0] = ranges[logKey] ?? [];
      if (from <= base && base < until) return true;
    }
    return false;
  }
}

/** Returns undefined if the hold has been released since it was listed. */
export async function readHold(bucket: ObjectStore, key: string, options?: Cancellable): Promise<Hold | undefined> {
  try {
    return JSON.parse(gunzipSync(await bucket.get(key, options)).toString());
  } catch (error) {
    if (isMissingObject(error)) return undefined;
    if (error instanceof S3Error) throw error;
    throw new S3Error('damaged', `${bucket.urlOf(key)} is damaged, so nothing is deleted; prune the backup with that ID`);
  }
}

export const encodeHold = (hold: Hold) => gzipSync(JSON.stringify(hold));
