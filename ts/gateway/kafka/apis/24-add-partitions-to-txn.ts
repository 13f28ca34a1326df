import { mapNested, mapStepwise } from '@millrace/common/stepwise';
import { auditTopic, transactionsTopic } from '@millrace/protocol/internal-topics';
import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import { mapLazily } from '@millrace/protocol/kafka/field';
import { addPartitionsToTxn } from '@millrace/protocol/kafka/schema/24-add-partitions-to-txn';
import { actions } from '@millrace/protocol/security/actions';
import { distinctPartitions } from './distinct.js';
import { apiHandler } from './handler.js';
import { routeIn } from './leadership.js';
import { transactionCodeOf } from './transaction-codes.js';

const fencedFrom = 2;

/** Adds all of the partitions or none. */
export const addPartitionsToTxnHandler = apiHandler(
  addPartitionsToTxn,
  function* ({ operations, access }, request, respond, version) {
    const topics = yield* distinctPartitions(request.v3AndBelowTopics, (topic) => topic);
    const respondWith = (codeFor: (topic: string, partition: number) => number) =>
      respond({
        resultsByTopicV3AndBelow: mapLazily(topics, ({ name, partitions }) => ({
          name,
          resultsByPartition: mapLazily(partitions, (index) => ({
            partitionIndex: index,
            partitionErrorCode: codeFor(name, index),
          })),
        })),
      });
    const denied = new Set<string>();
    const rejectionOf = (topic: string, partition: number) => {
      if (denied.has(topic)) return kafkaErrors.TOPIC_AUTHORIZATION_FAILED.code;
      if (topic === transactionsTopic || topic === auditTopic) return kafkaErrors.INVALID_TOPIC_EXCEPTION.code;
      return routeIn(operations.routing.view, topic, partition) === undefined
        ? kafkaErrors.UNKNOWN_TOPIC_OR_PARTITION.code
        : undefined;
    };
    const partitions: { readonly topic: string; readonly partition: number }[] = [];
    yield* mapNested(topics, ({ name: topic, partitions: indexes }) => {
      if (access.check(actions.produceKeys(topic)) !== undefined) denied.add(topic);
      return mapStepwise(indexes, (partition) => partitions.push({ topic, partition }));
    });
    if (partitions.some(({ topic, partition }) => rejectionOf(topic, partition) !== undefined))
      return respondWith((topic, partition) => rejectionOf(topic, partition) ?? kafkaErrors.OPERATION_NOT_ATTEMPTED.code);
    const producer = {
      transactionalId: request.v3AndBelowTransactionalId,
      producerId: request.v3AndBelowProducerId,
      producerEpoch: request.v3AndBelowProducerEpoch,
    };
    operations.transactions.send('add', { ...producer, transactionVersion: 0, partitions }, (added) =>
      respondWith(() => (added.ok ? 0 : transactionCodeOf(added.error, version >= fencedFrom))),
    );
  },
);
