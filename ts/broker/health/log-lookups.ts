// The leader's side of the lag metrics (group-lags.ts). The cluster thread divides a request among the data threads, which read
// the logs.

import { concatBytes } from '@millrace/common/bytes';
import type { Clock } from '@millrace/common/clock';
import { addToCount } from '@millrace/common/collections';
import type { Offset } from '@millrace/protocol/offset';
import { wholeBatchesOf } from '@millrace/protocol/records/batches';
import { withDeadline } from '../../cluster/node/with-deadline.js';
import { withoutAborted } from '../../gateway/partitions/aborted-batches.js';
import type { RoutedPartition, Routing } from '../../gateway/partitions/routing.js';
import { type LogLookup, type LookupResult, noRecord } from '../../model/log-lookup.js';
import type { PartitionRoute, ReadResult } from '../../model/ports.js';
import type { Extent } from '../../native/log.js';

/** A data thread starts no further lookups of a request after this time. */
const workMsMax = 2000;
const responseMsMax = 2 * workMsMax;
/** Requests for a data thread that does not respond must not pile up. */
const requestsPerShardMax = 1024;
/** The sizes of a lookup's reads. It needs the later ones only to get past aborted transactions. */
const readSizes = [4 << 10, 64 << 10, 1 << 20, 1 << 20, 1 << 20];

export interface LookupServerPorts {
  readonly clock: Clock;
  shardOf(lookup: LogLookup): number;
  lookUpOn(shard: number, lookups: readonly LogLookup[]): Promise<readonly LookupResult[]>;
}

/** Serves lookups on the cluster thread. Every request gets a response in time, with null for what is not known by then. */
export class LookupServer {
  readonly #ports: LookupServerPorts;
  /** The number of unanswered requests, by shard. */
  readonly #inFlight = new Map<number, number>();

  constructor(ports: LookupServerPorts) {
    this.#ports = ports;
  }

  serve(lookups: readonly LogLookup[]): Promise<readonly LookupResult[]> {
    const { clock, shardOf, lookUpOn } = this.#ports;
    const results: LookupResult[] = lookups.map(() => null);
    const shards = lookups.map(shardOf);
    const askShard = async (shard: number) => {
      if ((this.#inFlight.get(shard) ?? 0) >= requestsPerShardMax) return;
      addToCount(this.#inFlight, shard, 1);
      const found = await lookUpOn(
        shard,
        lookups.filter((_, index) => shards[index] === shard),
      );
      addToCount(this.#inFlight, shard, -1);
      let next = 0;
      for (const [index, each] of shards.entries()) if (each === shard) results[index] = found[next++] ?? null;
    };
    return new Promise((resolve) => {
      const finish = withDeadline(clock, responseMsMax, () => resolve(results));
      void Promise.all([...new Set(shards)].map(askShard)).then(finish);
    });
  }
}

export interface LogsPorts {
  readonly routing: Routing;
  readonly clock: Clock;
  extentOf(route: PartitionRoute): Extent | undefined;
}

/**
 * Runs lookups on a data thread, one at a time, so that they take little from its clients. The result may be shorter than the
 * request.
 */
export async function lookUpLogs(
  { routing, clock, extentOf }: LogsPorts,
  lookups: readonly LogLookup[],
): Promise<readonly LookupResult[]> {
  const endMs = clock.monotonicMs() + workMsMax;
  const find = ({ topicId, partition }: LogLookup) => {
    const topic = routing.view.topicById(topicId);
    const found = topic && routing.findInTopic(topic, partition);
    return found?.ok ? found.value : undefined;
  };
  const results: LookupResult[] = [];
  for (const lookup of lookups) {
    if (clock.monotonicMs() >= endMs) break;
    const routed = find(lookup);
    const log = routed && extentOf(routed.route);
    if (routed === undefined || log?.isHighWatermarkKnown !== true) results.push(null);
    else if (lookup.offset === undefined) results.push(lookup.isStart ? log.logStart : log.highWatermark);
    else results.push(await timestampFrom(routed, log, lookup.offset, Math.floor(clock.wallMs())));
  }
  return results;
}

/**
 * Skips transaction markers and aborted records, because a consumer that has read everything may have committed the offset of
 * one. Returns `nowMs` for a record without a timestamp, and if the aborted records go on for too long to tell.
 */
async function timestampFrom(routed: RoutedPartition, log: Extent, from: number, nowMs: number): Promise<LookupResult> {
  let offset = Math.max(from, log.logStart) as Offset;
  for (const sizeMax of readSizes) {
    const isolation = offset < log.lastStable ? 'read_committed' : 'read_uncommitted';
    // The bytes are valid only during the callback.
    const found = await new Promise<LookupResult | { readonly next: Offset }>((resolve) =>
      routed.calls.call<ReadResult>(
        (port, done) => port.read(routed.route.handle, offset, sizeMax, done, false, isolation),
        (result) => {
          const read = result.ok ? withoutAborted(result.value) : result;
          resolve(read.ok ? firstTimestampIn(read.value, nowMs) : null);
        },
      ),
    );
    if (found === null || typeof found === 'number') return found;
    offset = found.next;
  }
  return nowMs;
}

function firstTimestampIn({ batches }: ReadResult, nowMs: number) {
  if (batches === undefined) return noRecord;
  for (const { header } of wholeBatchesOf(concatBytes(batches.parts)))
    if (!header.isControl && header.recordsCount > 0) return header.maxTimestamp < 0 ? nowMs : header.maxTimestamp;
  return { next: batches.next };
}
