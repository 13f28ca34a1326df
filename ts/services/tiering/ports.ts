// What the parts of the tier service have in common, and their helpers for writing to the catalog. The catalog lists the segments
// in the bucket, and is stored in a compacted topic (catalog.ts).

import { MillraceError } from '@millrace/client';
import type { Clock } from '@millrace/common/clock';
import type { MetricsWriter } from '@millrace/common/metrics/buffer';
import type { ObjectStore } from '@millrace/common/s3/client';
import { errors, type Failure } from '@millrace/protocol/errors';
import type { LocalLog, LocalLogs } from '../../model/tiering.js';
import type { Catalog, CatalogTopic, Change } from './catalog.js';

export type Activity =
  'upload a segment' | 'read from the bucket' | 'delete from the bucket' | 'update its metadata' | 'finish a request';

/** What the parts of the tier service share. */
export interface TierPorts {
  readonly catalog: Catalog;
  readonly topic: CatalogTopic;
  readonly clock: Clock;
  readonly metrics: MetricsWriter;
  /** Throws an S3Error if this node lacks the settings or the credentials. */
  bucket(): ObjectStore;
  /** Counts and logs a failure. */
  report(activity: Activity, error: unknown): void;
}

/** A partition that this node led at the last survey. */
export interface LedLog {
  readonly shard: LocalLogs;
  readonly local: LocalLog;
}

/** Writes what `decide` returns for the current catalog. Returns false if that is nothing. */
export function write(topic: CatalogTopic, decide: () => readonly Change[]): Promise<boolean> {
  return topic.update(() => {
    const changes = decide();
    return { changes, result: changes.length > 0 };
  });
}

const changesPerWrite = 200;

/** Applies a rule to many logs in few writes, until it has nothing more to change. */
export async function writeAll<T>(topic: CatalogTopic, items: () => readonly T[], rule: (item: T) => readonly Change[]) {
  const decide = () => {
    const changes: Change[] = [];
    for (const item of items()) if (changes.length < changesPerWrite) changes.push(...rule(item));
    return changes;
  };
  while (decide().length > 0) await write(topic, decide);
}

export function errorOf({ error, message }: Failure): MillraceError {
  return new MillraceError(error, message ?? errors[error].text, true);
}
