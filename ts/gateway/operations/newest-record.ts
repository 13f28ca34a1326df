import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { Isolation } from '@millrace/protocol/offset';
import type { FoundOffset } from '../../model/ports.js';
import type { RoutedPartition } from '../routing.js';

type Done = (result: Result<FoundOffset | undefined, Failure>) => void;

/**
 * Finds the first record with the largest timestamp, or `undefined` if the log is empty. The log can only find the first
 * record at or after a given time, so this does a binary search over timestamps, which takes at most about 50 lookups.
 */
export function newestRecord(routed: RoutedPartition, isolation: Isolation, done: Done): void {
  const search = (best: FoundOffset | undefined, from: number, until: number) => {
    if (from >= until) {
      done(ok(best));
      return;
    }
    const middle = best === undefined ? from : from + Math.floor((until - from) / 2);
    routed.calls.find(routed.route.handle, middle, isolation, (found) => {
      if (!found.ok) done(failed(found.error));
      else if (found.value !== undefined) search(found.value, Math.max(found.value.timestampMs, middle) + 1, until);
      // The log has no records.
      else if (best === undefined) done(ok(undefined));
      else search(best, from, middle);
    });
  };
  search(undefined, 0, Number.MAX_SAFE_INTEGER);
}
