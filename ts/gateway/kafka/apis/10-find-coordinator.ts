import { kafkaErrors } from '../../../wire/kafka/error-codes.js';
import { findCoordinator } from '../../../wire/kafka/schema/10-find-coordinator.js';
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

export const findCoordinatorHandler = apiHandler(findCoordinator, (context, { keyType, coordinatorKeys }, respond, version) => {
  // This node coordinates every group, so the key does not matter.
  find(context, keyType, (found) => {
    if (version < batchedFrom) respond(found);
    else respond({ coordinators: coordinatorKeys.map((each) => ({ key: each, ...found })) });
  });
});

function find({ operations, advertised }: RequestContext, keyType: number, done: (found: Found) => void): void {
  if (keyType !== keyTypes.group) {
    done(keyType === keyTypes.transaction ? noTransactions : unknownType(keyType));
    return;
  }
  operations.groups.prepare((failure) => {
    const thisNode = { nodeId: operations.routing.view.nodeId, ...advertised, errorCode: 0, errorMessage: null };
    done(failure === undefined ? thisNode : errorResult(kafkaErrors.COORDINATOR_NOT_AVAILABLE.code, messageOf(failure)));
  });
}

function errorResult(errorCode: number, errorMessage: string): Found {
  return { nodeId: -1, host: '', port: -1, errorCode, errorMessage };
}

/**
 * Only this error code and CLUSTER_AUTHORIZATION_FAILED make initTransactions fail immediately in every client. After any
 * other code, librdkafka retries twice a second forever. The other clients treat any non-retriable code as final.
 */
const noTransactions = errorResult(
  kafkaErrors.TRANSACTIONAL_ID_AUTHORIZATION_FAILED.code,
  'Transactions are not supported. Remove transactional.id from the producer configuration.',
);

function unknownType(keyType: number): Found {
  return errorResult(kafkaErrors.INVALID_REQUEST.code, `Unsupported coordinator key type ${keyType}.`);
}
