import { noNode } from '../../../model/cluster.js';
import { kafkaErrors } from '../../../wire/kafka/error-codes.js';
import { findCoordinator } from '../../../wire/kafka/schema/10-find-coordinator.js';
import { Brokers } from '../brokers.js';
import { apiHandler, messageOf, type RequestContext } from './handler.js';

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
  prepare(context, request.keyType, keys, (find) => {
    if (version < batchedFrom) respond(find(request.key));
    else respond({ coordinators: keys.map((key) => ({ key, ...find(key) })) });
  });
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
