import { failed, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { Encodable } from '@millrace/protocol/kafka/field';
import { describeProducers } from '@millrace/protocol/kafka/schema/61-describe-producers';
import { actions } from '@millrace/protocol/security/actions';
import type { KnownProducer } from '../../../model/ports.js';
import { distinctPartitions } from './distinct.js';
import { eachAllowedPartition } from './each-partition.js';
import { apiHandler, codeOf, messageOf } from './handler.js';
import { notLeader, routeIn } from './leadership.js';

type Response = Encodable<typeof describeProducers.response.fields>['topics'][number]['partitions'][number];

export const describeProducersHandler = apiHandler(describeProducers, function* ({ operations, access }, { topics }, respond) {
  const { routing, transactions } = operations;
  const requested = yield* distinctPartitions(topics, ({ name, partitionIndexes: partitions }) => ({ name, partitions }));
  yield* eachAllowedPartition(
    requested,
    {
      denialOf: ({ name }) => access.check(actions.describeProducers(name)),
      denied: (partitionIndex, denial) => responseOf(partitionIndex, failed(denial)),
    },
    ({ name }, partitionIndex, report: (response: Response) => void) => {
      const onResult = (result: Result<readonly KnownProducer[], Failure>) => report(responseOf(partitionIndex, result));
      // `kafka-transactions.sh find-hanging --broker-id` also asks followers. They respond with their leader's producers.
      const route = routeIn(routing.view, name, partitionIndex);
      if (route?.replicas.includes(routing.view.nodeId) === false) onResult(failed(notLeader));
      else transactions.producersOf({ topic: name, partition: partitionIndex }, onResult);
    },
    (responses) => respond({ topics: requested.map(({ name }, index) => ({ name, partitions: responses[index] ?? [] })) }),
  );
});

function responseOf(partitionIndex: number, result: Result<readonly KnownProducer[], Failure>): Response {
  if (!result.ok) {
    return { partitionIndex, errorCode: codeOf(result.error), errorMessage: messageOf(result.error), activeProducers: [] };
  }
  const activeProducers = result.value.map(
    ({ producerId: rawId, producerEpoch, lastSequence, timestampMs: lastTimestamp, coordinatorEpoch, transactionStart }) => {
      // A client can send any 64-bit producer id.
      const producerId = Math.min(rawId, Number.MAX_SAFE_INTEGER);
      return {
        producerId,
        producerEpoch,
        lastSequence,
        lastTimestamp,
        coordinatorEpoch,
        currentTxnStartOffset: transactionStart ?? -1,
      };
    },
  );
  return { partitionIndex, errorCode: 0, activeProducers };
}
