// A gateway's calls to the transaction state of partitions. Callbacks may be called synchronously.

import { assert } from '@millrace/common/assert';
import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { TopicPartition } from '@millrace/protocol/ids';
import type { TransactionMarker } from '@millrace/protocol/records/marker';
import type { OpenTransaction, SubmitStatus, TransactionPort } from '../../model/ports.js';
import type { OpenPartitionTransaction, TransactionPartitions } from '../../model/transactions.js';
import { type Leaders, remoteShard } from '../partitions/leaders.js';
import { callRemote } from '../partitions/remote-calls.js';
import type { RoutedPartition, Routing } from '../partitions/routing.js';
import type { ShardCalls } from '../partitions/shard-calls.js';
import { mapBounded } from '../requests/map-bounded.js';

type Done<T> = (result: Result<T, Failure>) => void;

const listedMax = 1000;

/** Calls a shard of this node. */
export function callLocal<T>(
  calls: ShardCalls,
  start: (port: TransactionPort, done: Done<T>) => SubmitStatus,
  done: Done<T>,
): void {
  calls.call<T>(({ transactions }, onResult) => {
    assert(transactions !== undefined, 'only a shard of this node can be asked about transactions');
    return start(transactions, onResult);
  }, done);
}

export function writeMarker(routed: RoutedPartition, marker: TransactionMarker, done: Done<unknown>): void {
  if (routed.route.shard === remoteShard) callRemote(routed, { method: 'writeMarker', marker }, done);
  else callLocal(routed.calls, (port, onResult) => port.writeMarker(routed.route.handle, marker, onResult), done);
}

/** The partitions of the cluster, as the coordinators on this gateway's thread reach them. */
export function transactionPartitions(leaders: Leaders): TransactionPartitions {
  return {
    exists: ({ topic, partition, topicId }) => {
      const route = leaders.routing.topic(topic)?.partitions[partition];
      return route !== undefined && (topicId === undefined || topicId === route.topicId);
    },
    writeMarker: ({ topic, partition }, marker, done) => {
      const later: Done<unknown> = (result) => queueMicrotask(() => done(result));
      const found = leaders.find(topic, partition);
      if (!found.ok) return later(found);
      writeMarker(found.value, marker, (result) => {
        // Other failures are made retriable, even an unknown partition. A shard also reports that for one that it has not
        // opened yet, so only the cluster's metadata can say that a partition was deleted.
        const isFinal = result.ok || result.error.error === 'producer-fenced' || result.error.error === 'read-only-topic';
        later(isFinal ? result : failed({ error: 'leader-not-available' }));
      });
    },
  };
}

/** Lists the oldest open transactions of the partitions that this node leads. */
export function listOpenHere(routing: Routing, done: Done<readonly OpenPartitionTransaction[]>): void {
  mapBounded<number, Result<readonly OpenPartitionTransaction[], Failure>>(
    [...routing.shards.keys()],
    (shard, report) =>
      callLocal<readonly OpenTransaction[]>(
        routing.shards[shard] as ShardCalls,
        (port, onResult) => port.openTransactions(onResult),
        (result) => report(result.ok ? ok(withNames(routing, shard, result.value)) : result),
      ),
    (results) => done(oldestOf(results)),
  );
}

/** Lists the oldest open transactions of the cluster. Each node is reached through one of the partitions that it leads. */
export function listOpen(leaders: Leaders, done: Done<readonly OpenPartitionTransaction[]>): void {
  const { routing } = leaders;
  const byLeader = new Map<number, TopicPartition>();
  for (const { name, partitions } of routing.view.topics())
    for (const { leader, partition } of partitions) byLeader.set(leader, { topic: name, partition });
  const nodeIds = routing.view.nodes.map(({ nodeId }) => nodeId).filter((nodeId) => byLeader.has(nodeId));
  mapBounded<number, Result<readonly OpenPartitionTransaction[], Failure>>(
    nodeIds,
    (nodeId, report) => {
      if (nodeId === routing.view.nodeId) return listOpenHere(routing, report);
      const attempt = (routed: RoutedPartition, onResult: typeof report) => {
        if (routed.route.leader === nodeId) callRemote(routed, { method: 'openTransactions' }, onResult);
        else onResult(failed({ error: 'leader-changed', message: 'leaders changed while open transactions were being listed' }));
      };
      leaders.withLeader(byLeader.get(nodeId) as TopicPartition, attempt, report);
    },
    (results) => done(oldestOf(results)),
  );
}

function withNames(routing: Routing, shard: number, open: readonly OpenTransaction[]): readonly OpenPartitionTransaction[] {
  if (open.length === 0) return [];
  const names = new Map<number, TopicPartition>();
  for (const { name: topic, partitions } of routing.view.topics())
    for (const route of partitions) if (route.shard === shard) names.set(route.handle, { topic, partition: route.partition });
  return open.flatMap(({ handle, ...transaction }) => {
    const name = names.get(handle);
    return name === undefined ? [] : [{ ...name, ...transaction }];
  });
}

function oldestOf(results: readonly Result<readonly OpenPartitionTransaction[], Failure>[]) {
  const all = concatResults(results);
  return all.ok ? ok(all.value.toSorted((one, other) => one.startedMs - other.startedMs).slice(0, listedMax)) : all;
}

/** All the lists as one, or the first failure. */
export function concatResults<T>(results: readonly Result<readonly T[], Failure>[]): Result<readonly T[], Failure> {
  return results.find((result) => !result.ok) ?? ok(results.flatMap((result) => (result.ok ? result.value : [])));
}
