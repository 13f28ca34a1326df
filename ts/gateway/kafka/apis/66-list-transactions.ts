import { transactionStates } from '@millrace/protocol/admin/transaction-status';
import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import { listTransactions } from '@millrace/protocol/kafka/schema/66-list-transactions';
import { actions } from '@millrace/protocol/security/actions';
import { distinct } from './distinct.js';
import { apiHandler } from './handler.js';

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
