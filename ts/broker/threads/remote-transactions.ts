import type { MessagePort } from 'node:worker_threads';
import type { Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { TransactionCall, TransactionCoordinator } from '../../model/transactions.js';
import { PendingRequests } from './requests.js';

// Forwards calls from a gateway to the transaction coordinators on another thread, as remote-groups.ts does for groups.

interface CallMessage {
  readonly id: number;
  readonly call: TransactionCall;
}

interface ResponseMessage {
  readonly id: number;
  readonly response: Result<unknown, Failure>;
}

/** The client end, which runs on the gateway's thread. */
export function remoteTransactions(port: MessagePort): TransactionCoordinator {
  const pending = new PendingRequests<ResponseMessage['response']>();
  port.on('message', ({ id, response }: ResponseMessage) => pending.complete(id, response));
  // Only the control port keeps the thread alive.
  port.unref();
  return { send: (call, done) => void pending.start((id) => port.postMessage({ id, call } satisfies CallMessage)).then(done) };
}

/** The server end, which runs on the shard's thread. */
export function serveTransactions(port: MessagePort, coordinator: TransactionCoordinator): void {
  port.on('message', ({ id, call }: CallMessage) =>
    coordinator.send(call, (response) => port.postMessage({ id, response } satisfies ResponseMessage)),
  );
  port.unref();
}
