import type { Stepwise } from '@millrace/common/stepwise';
import type { TopicPartition } from '@millrace/protocol/ids';
import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import type { Decoded, Encodable } from '@millrace/protocol/kafka/field';
import { writeTxnMarkers } from '@millrace/protocol/kafka/schema/27-write-txn-markers';
import { mapBounded } from '../../operations/map-bounded.js';
import { runInSteps } from '../../requests/queue.js';
import { distinctPartitions } from './distinct.js';
import { eachPartition } from './each-partition.js';
import { apiHandler, codeOf, type RequestContext } from './handler.js';
import { findLed } from './leadership.js';

type Marker = Decoded<typeof writeTxnMarkers.request.fields>['markers'][number];
type MarkerResponse = Encodable<typeof writeTxnMarkers.response.fields>['markers'][number];
type PartitionResponse = MarkerResponse['topics'][number]['partitions'][number];

/** Serves only the abort that `kafka-transactions.sh abort` sends. Coordinators write their markers through the peer port. */
export const writeTxnMarkersHandler = apiHandler(writeTxnMarkers, (context, { markers }, respond) => {
  mapBounded<Marker, MarkerResponse>(
    markers,
    (marker, done) => runInSteps(abortAll(context, marker, done)),
    (responses) => respond({ markers: responses }),
  );
});

function* abortAll(context: RequestContext, marker: Marker, done: (response: MarkerResponse) => void): Stepwise {
  const requested = yield* distinctPartitions(marker.topics, ({ name, partitionIndexes: partitions }) => ({ name, partitions }));
  yield* eachPartition(
    requested,
    ({ name: topic }, partition, report: (response: PartitionResponse) => void) =>
      abort(context, marker, { topic, partition }, (errorCode) => report({ partitionIndex: partition, errorCode })),
    (responses) => {
      const topics = requested.map(({ name }, index) => ({ name, partitions: responses[index] ?? [] }));
      done({ producerId: marker.producerId, topics });
    },
  );
}

function abort(
  { operations: { routing, transactions }, access }: RequestContext,
  marker: Marker,
  target: TopicPartition,
  done: (code: number) => void,
): void {
  const found = findLed(routing, target.topic, target.partition);
  if (marker.transactionResult) done(kafkaErrors.CLUSTER_AUTHORIZATION_FAILED.code);
  else if (!found.ok) done(found.error);
  else {
    transactions.producersOf(target, (producers) => {
      if (!producers.ok) return done(codeOf(producers.error));
      const producer = producers.value.find(({ producerId }) => producerId === marker.producerId);
      if (producer === undefined) return done(0);
      if (marker.producerEpoch !== producer.producerEpoch) return done(kafkaErrors.INVALID_PRODUCER_EPOCH.code);
      if (marker.coordinatorEpoch < producer.coordinatorEpoch) return done(kafkaErrors.TRANSACTION_COORDINATOR_FENCED.code);
      if (producer.transactionStart === undefined) return done(0);
      transactions.abortOpen(target, producer, (aborted) => {
        const details = { ...target, producerId: producer.producerId };
        access.recordChange('abort-transaction', details, aborted.ok ? undefined : aborted.error.error);
        done(aborted.ok ? 0 : codeOf(aborted.error));
      });
    });
  }
}
