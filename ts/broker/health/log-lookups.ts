// The leader's side of the lag metrics (group-lags.ts). The cluster thread divides a request among the data threads, which read the logs.

import { concatBytes } from '@millrace/common/bytes';
import type { Clock } from '@millrace/common/clock';
import type { Offset } from '@millrace/protocol/offset';
import { wholeBatchesOf } from '@millrace/protocol/records/batches';
import { withDeadline } from '../../cluster/node/with-deadline.js';
import type { RoutedPartition, Routing } from '../../gateway/partitions/routing.js';
import { type LogLookup, type LookupResult, noRecord } from '../../model/log-lookup.js';
import type { PartitionRoute, ReadResult } from '../../model/ports.js';
import type { Extent } from '../../native/log.js';

/** A data thread starts no further lookups of a request after this time. */
const workMsMax = 2000;
const responseMsMax = 2 * workMsMax;
/** Requests for a data thread that does not respond must not pile up. */
const requestsPerShardMax = 1024;
/** A read returns one batch even if that is larger. Several small ones help to get past transaction markers. */
const readSizeMax = 4096;
const readsPerLookupMax = 4;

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
    const count = (shard: number, change: number) => this.#inFlight.set(shard, (this.#inFlight.get(shard) ?? 0) + change);
    const askShard = async (shard: number) => {
      if ((this.#inFlight.get(shard) ?? 0) >= requestsPerShardMax) return;
      count(shard, 1);
      const found = await lookUpOn(
        shard,
        lookups.filter((_, index) => shards[index] === shard),
      );
      count(shard, -1);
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

/** Runs lookups on a data thread, one at a time, so that they take little from its clients. The result may be shorter than the request. */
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
    else if (lookup.offset === undefined) results.push(log.highWatermark);
    else results.push(await timestampFrom(routed, Math.max(lookup.offset, log.logStart) as Offset, readsPerLookupMax));
  }
  return results;
}

/** Skips transaction markers, because a consumer that has read everything may have committed the offset of one. */
function timestampFrom(routed: RoutedPartition, offset: Offset, readsLeft: number): Promise<LookupResult> {
  const timestampIn = ({ batches }: ReadResult) => {
    if (batches === undefined) return noRecord;
    const first = [...wholeBatchesOf(concatBytes(batches.parts))].find(
      ({ header }) => !header.isControl && header.recordsCount > 0,
    );
    if (first !== undefined) return first.header.maxTimestamp < 0 ? null : first.header.maxTimestamp;
    return readsLeft > 1 ? timestampFrom(routed, batches.next, readsLeft - 1) : null;
  };
  return new Promise((resolve) =>
    routed.calls.call<ReadResult>(
      (port, done) => port.read(routed.route.handle, offset, readSizeMax, done),
      (result) => resolve(result.ok ? timestampIn(result.value) : null),
    ),
  );
}
