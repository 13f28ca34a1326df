import { failed, ok } from '@millrace/common/result';
import { runToEnd } from '@millrace/common/stepwise';
import type { Encodable } from '@millrace/protocol/kafka/field';
import { describeTransactions } from '@millrace/protocol/kafka/schema/65-describe-transactions';
import { actions } from '@millrace/protocol/security/actions';
import type { TransactionResponse } from '../../../model/transactions.js';
import { gatherBounded } from '../../operations/map-bounded.js';
import { distinct, distinctPartitions } from './distinct.js';
import { apiHandler, codeOf } from './handler.js';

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
