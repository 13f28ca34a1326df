import type { MessagePort } from 'node:worker_threads';
import type { Result } from '@millrace/common/result';
import type { GroupCoordinator } from '../../model/groups/group-ports.js';
import type {
  GroupOperation,
  GroupOperations,
  GroupRejection,
  GroupResponse,
  ListedGroup,
  ListRequest,
} from '../../model/groups/group-requests.js';
import { PendingRequests } from './requests.js';

// Forwards group requests from a gateway to a coordinator on another thread. These requests are few and small compared with
// batches, so they use a message port and not a ring. Each carries an ID that its response echoes, and the port preserves
// their order.

type RequestMessage =
  | { readonly number: number; readonly operation: GroupOperation; readonly request: GroupOperations[GroupOperation]['request'] }
  | { readonly number: number; readonly operation: 'list'; readonly request: ListRequest };

type AnyResponse = GroupResponse | Result<readonly ListedGroup[], GroupRejection>;

interface ResponseMessage {
  readonly number: number;
  readonly response: AnyResponse;
}

/**
 * The client end, which runs on the gateway's thread. The request limits of the gateway's connections bound the number of
 * pending requests.
 */
export class RemoteGroups implements GroupCoordinator {
  readonly #port: MessagePort;
  readonly #pending = new PendingRequests<AnyResponse>();

  constructor(port: MessagePort) {
    this.#port = port;
    port.on('message', ({ number, response }: ResponseMessage) => this.#pending.complete(number, response));
    // Only the control port keeps the thread alive.
    port.unref();
  }

  send<V extends GroupOperation>(
    operation: V,
    request: GroupOperations[V]['request'],
    done: (response: GroupResponse<V>) => void,
  ): void {
    this.#post((number) => ({ number, operation, request }) as RequestMessage, done as (response: AnyResponse) => void);
  }

  list(request: ListRequest, done: (response: Result<readonly ListedGroup[], GroupRejection>) => void): void {
    this.#post((number) => ({ number, operation: 'list', request }), done as (response: AnyResponse) => void);
  }

  #post(message: (number: number) => RequestMessage, done: (response: AnyResponse) => void): void {
    this.#pending.start((number) => this.#port.postMessage(message(number))).then(done);
  }
}

/** The server end, which runs on the shard's thread. */
export function serveGroups(port: MessagePort, groups: GroupCoordinator): void {
  port.on('message', (message: RequestMessage) => {
    const done = (response: AnyResponse) => port.postMessage({ number: message.number, response } satisfies ResponseMessage);
    if (message.operation === 'list') groups.list(message.request, done);
    else groups.send(message.operation, message.request, done);
  });
  port.unref();
}
