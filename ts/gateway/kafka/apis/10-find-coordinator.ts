import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import { mapLazily } from '@millrace/protocol/kafka/field';
import { findCoordinator } from '@millrace/protocol/kafka/schema/10-find-coordinator';
import { actions } from '@millrace/protocol/security/actions';
import { noNode } from '../../../model/cluster.js';
import { mapInSteps } from '../../operations/map-bounded.js';
import { Brokers } from '../brokers.js';
import { apiHandler, codeOf, messageOf, type RequestContext } from './handler.js';

const keyTypes = { group: 0, transaction: 1 } as const;
const batchedFrom = 4;

interface Found {
  readonly nodeId: number;
  readonly host: string;
  readonly port: number;
  readonly errorCode: number;
  readonly errorMessage: string | null;
}

export const findCoordinatorHandler = apiHandler(findCoordinator, (context, request, respond, version) => {
  const keys = version < batchedFrom ? [request.key] : request.coordinatorKeys;
  const actionOn = request.keyType === keyTypes.group ? actions.describeGroup : actions.describeTransaction;
  const isKnownType = request.keyType === keyTypes.group || request.keyType === keyTypes.transaction;
  const finish = (find: (key: string) => Found) => {
    const resultOf = (key: string) => {
      const denial = isKnownType ? context.access.check(actionOn(key)) : undefined;
      return denial === undefined ? find(key) : errorResult(codeOf(denial), messageOf(denial));
    };
    if (version < batchedFrom) respond(resultOf(request.key));
    else respond({ coordinators: mapLazily(keys, (key) => ({ key, ...resultOf(key) })) });
  };
  mapInSteps(
    keys,
    (key) => !isKnownType || context.access.allows(actionOn(key)),
    (verdicts) => {
      const allowed = keys.filter((_, index) => verdicts[index]);
      // A client without any permission must not cause the coordinators' topic to be created.
      if (allowed.length === 0) finish(() => notAvailable('The permissions have just changed.'));
      else prepare(context, request.keyType, allowed, finish);
    },
  );
});

/** Passes a function that finds a key's coordinator to `done`, once the coordinators' topic exists. */
function prepare(
  { operations: { groups, transactions, routing }, listener, failoverWaits }: RequestContext,
  keyType: number,
  keys: readonly string[],
  done: (find: (key: string) => Found) => void,
): void {
  if (keyType !== keyTypes.group && keyType !== keyTypes.transaction) {
    done(() => unknownType(keyType));
    return;
  }
  const isGroup = keyType === keyTypes.group;
  const coordinators = isGroup ? groups : transactions.coordinators;
  const noLeader = isGroup ? noGroupLeader : noTransactionLeader;
  (isGroup ? groups : transactions.coordinators.topic).prepare((failure) => {
    if (failure !== undefined) return done(() => notAvailable(messageOf(failure)));
    failoverWaits.whenSettled(
      () => keys.flatMap((key) => coordinators.routeOf(key) ?? []),
      () => {
        const brokers = new Brokers(routing.view, listener);
        done((key) => {
          const broker = brokers.findLive(coordinators.routeOf(key)?.leader ?? noNode);
          return broker === undefined ? noLeader : { ...broker, errorCode: 0, errorMessage: null };
        });
      },
    );
  });
}

function notAvailable(errorMessage: string): Found {
  return errorResult(kafkaErrors.COORDINATOR_NOT_AVAILABLE.code, errorMessage);
}

const noTransactionLeader = notAvailable('The partition of __transaction_state that stores this transactional id has no leader.');
const noGroupLeader = notAvailable('The partition of __consumer_offsets that stores this group has no leader.');

function errorResult(errorCode: number, errorMessage: string): Found {
  return { nodeId: -1, host: '', port: -1, errorCode, errorMessage };
}

function unknownType(keyType: number): Found {
  return errorResult(kafkaErrors.INVALID_REQUEST.code, `Unsupported coordinator key type ${keyType}.`);
}
