// Handlers of the APIs that describe producers and transactions.

import { failed, ok, type Result } from '@millrace/common/result';
import { runToEnd } from '@millrace/common/stepwise';
import { transactionStates } from '@millrace/protocol/admin/transaction-status';
import type { Failure } from '@millrace/protocol/errors';
import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import type { Encodable } from '@millrace/protocol/kafka/field';
import { describeProducers, describeTransactions, listTransactions } from '@millrace/protocol/kafka/schema/transaction-admin';
import { actions } from '@millrace/protocol/security/actions';
import type { KnownProducer } from '../../../model/ports.js';
import type { TransactionResponse } from '../../../model/transactions.js';
import { gatherBounded } from '../../requests/map-bounded.js';
import { distinct, distinctPartitions } from './distinct.js';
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
  const activeProducers = result.value.map((producer) => ({
    // A client can send any 64-bit producer id.
    producerId: Math.min(producer.producerId, Number.MAX_SAFE_INTEGER),
    producerEpoch: producer.producerEpoch,
    lastSequence: producer.lastSequence,
    lastTimestamp: producer.timestampMs,
    coordinatorEpoch: producer.coordinatorEpoch,
    currentTxnStartOffset: producer.transactionStart ?? -1,
  }));
  return { partitionIndex, errorCode: 0, activeProducers };
}

type Described = Encodable<typeof describeTransactions.response.fields>['transactionStates'][number];

export const describeTransactionsHandler = apiHandler(
  describeTransactions,
  function* ({ operations, access }, { transactionalIds }, respond) {
    gatherBounded<string, Described>(
      (yield* distinct(transactionalIds, (transactionalId) => transactionalId)).items,
      (transactionalId, report) => {
        const denial = access.check(actions.describeTransaction(transactionalId));
        if (denial !== undefined) return report(describedOf(transactionalId, failed(denial)));
        operations.transactions.send('describe', { transactionalId }, (response) => {
          if (!response.ok) return report(describedOf(transactionalId, response));
          const partitions = response.value.partitions.filter(({ topic }) => access.allows(actions.describeTopic(topic)));
          report(describedOf(transactionalId, ok({ ...response.value, partitions })));
        });
      },
      (transactionStates) => respond({ transactionStates }),
    );
  },
);

const nothing = { state: '', timeoutMs: 0, startedMs: 0, producerId: 0, producerEpoch: 0, partitions: [] } as const;

function describedOf(transactionalId: string, response: TransactionResponse<'describe'>): Described {
  const { state, timeoutMs, startedMs, producerId, producerEpoch, partitions } = response.ok ? response.value : nothing;
  const topics = runToEnd(distinctPartitions(partitions, ({ topic, partition }) => ({ name: topic, partitions: [partition] })));
  return {
    errorCode: response.ok ? 0 : codeOf(response.error),
    transactionalId,
    transactionState: state,
    transactionTimeoutMs: timeoutMs,
    transactionStartTimeMs: startedMs,
    producerId,
    producerEpoch,
    topics: topics.map(({ name, partitions }) => ({ topic: name, partitions })),
  };
}

/** Includes the two states of Kafka in which no ID is ever listed. */
const knownStates: ReadonlySet<string> = new Set([...transactionStates, 'PrepareEpochFence', 'Dead']);

export const listTransactionsHandler = apiHandler(listTransactions, function* ({ operations, access }, request, respond) {
  const { stateFilters, producerIdFilters: producerIds, durationFilter } = request;
  const states = transactionStates.filter((state) => stateFilters.includes(state));
  const unknownStateFilters = (yield* distinct(stateFilters, (state) => state)).items.filter((state) => !knownStates.has(state));
  if (states.length === 0 && stateFilters.length > 0)
    return respond({ errorCode: 0, unknownStateFilters, transactionStates: [] });
  const filter = { states, producerIds, ...(durationFilter < 0 ? {} : { durationMsMin: durationFilter }) };
  operations.transactions.listHere(filter, (listed) => {
    const found = (listed.ok ? listed.value : []).filter((each) =>
      access.allows(actions.describeTransaction(each.transactionalId)),
    );
    respond({
      // Admin clients retry only this error.
      errorCode: listed.ok ? 0 : kafkaErrors.COORDINATOR_LOAD_IN_PROGRESS.code,
      unknownStateFilters,
      transactionStates: found.map(({ transactionalId, producerId, state }) => ({
        transactionalId,
        producerId,
        transactionState: state,
      })),
    });
  });
});
