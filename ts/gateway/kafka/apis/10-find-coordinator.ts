import { noNode } from '../../../model/cluster.js';
import { actions } from '../../../model/security/actions.js';
import { kafkaErrors } from '../../../wire/kafka/error-codes.js';
import { findCoordinator } from '../../../wire/kafka/schema/10-find-coordinator.js';
import { Brokers } from '../brokers.js';
import { AuthorizedItems } from './authorized.js';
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
  const authorized = new AuthorizedItems(keys, (key) => (isKnownType ? context.access.check(actionOn(key)) : undefined));
  const finish = (ofAllowed: readonly Found[]) => {
    const found = authorized.merge(ofAllowed, (_, denial) => errorResult(codeOf(denial), messageOf(denial)));
    if (version < batchedFrom) respond(found[0]);
    else respond({ coordinators: found.map((each, index) => ({ key: keys[index] ?? '', ...each })) });
  };
  // A client without any permission must not cause the coordinators' topic to be created.
  if (authorized.allowed.length === 0) finish([]);
  else prepare(context, request.keyType, authorized.allowed, (find) => finish(authorized.allowed.map(find)));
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
