// The entry point of a transaction coordinator. docs/internals/transactions.md explains the protocol and its rules.
//
// The runtime loads its partition of `__transaction_state`, and then passes each request to serving.ts. That asks
// machine/rules.ts for the decision, and table.ts stores the new state and has the markers written. The state in memory is ahead
// of the log, so after a failed append it is dropped: pending requests fail, and the log is loaded again.

import { failed, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { CoordinatorLog } from '../../model/groups/group-ports.js';
import type { TransactionCall, TransactionPartitions } from '../../model/transactions.js';
import { Loader } from '../log/loader.js';
import { RequestTimeouts } from '../log/request-timeouts.js';
import { Replay } from './records.js';
import { Serving, type ServingOptions } from './serving.js';
import type { TransactionTable } from './table.js';

export interface RuntimeOptions extends Omit<ServingOptions, 'onReply' | 'onFailure' | 'guard'> {
  readonly log: CoordinatorLog;
  /** The partition of `__transaction_state` to coordinate. */
  readonly partition: number;
  /** Receives a message for the operator that says why the partition is currently unavailable. */
  onProblem(problem: string): void;
}

type Done = (response: Result<unknown, Failure>) => void;

const notAvailable = failed<Failure>({ error: 'coordinator-not-available' });

/** The coordinator of one partition of `__transaction_state` for one leader epoch. Responds to every request exactly once. */
export class TransactionRuntime {
  readonly #options: RuntimeOptions;
  readonly #loader: Loader<Replay, Serving>;
  /** A request that has timed out stays here without its callback, because its record is still in flight. */
  readonly #pending = new Map<number, Done | undefined>();
  readonly #timeouts: RequestTimeouts;
  #lastRequestId = 0;

  constructor(options: RuntimeOptions) {
    const { log, clock, settings, counters, partition, onProblem } = options;
    this.#options = options;
    this.#timeouts = new RequestTimeouts(clock, settings.replicationTimeoutMs, (requestId) => {
      this.#respond(requestId, notAvailable);
      this.#pending.set(requestId, undefined);
    });
    const events: Pick<ServingOptions, 'onReply' | 'onFailure'> = {
      onReply: (requestId, response) => this.#respond(requestId, response),
      onFailure: (failure) => this.#loader.backOff(failure),
    };
    this.#loader = new Loader({
      log,
      clock,
      settings,
      newReplay: () => new Replay(),
      serve: ({ transactions }, ports) => {
        const partitions: TransactionPartitions = {
          exists: (added) => options.partitions.exists(added),
          writeMarker: (target, marker, done) =>
            options.partitions.writeMarker(target, marker, (result) => ports.guard(() => done(result))),
        };
        return new Serving({ ...options, ...events, ...ports, partitions }, transactions);
      },
      onException: () => counters.exceptions.add(),
      onStopped: (error) => {
        for (const requestId of [...this.#pending.keys()]) this.#respond(requestId, failed({ error }));
      },
      onFailure: (description) => {
        counters.failures.add();
        onProblem(`the transaction coordinator for partition ${partition} ${description}`);
      },
    });
  }

  /** `undefined` unless the coordinator is serving. */
  get usage(): TransactionTable['usage'] | undefined {
    return this.#loader.serving?.table.usage;
  }

  send(call: TransactionCall, done: Done): void {
    const { serving, unavailable } = this.#loader;
    const { settings, isReplicated } = this.#options;
    if (serving === undefined || this.#pending.size >= settings.requestsMax) {
      queueMicrotask(() => done(unavailable === undefined ? notAvailable : failed({ error: unavailable })));
      return;
    }
    const requestId = ++this.#lastRequestId;
    this.#pending.set(requestId, done);
    if (isReplicated) this.#timeouts.add(requestId);
    this.#loader.guard(
      () => serving.request(requestId, call),
      () => {
        // The error is not retriable, because a retry would cause another reload.
        this.#respond(requestId, failed({ error: 'internal' }));
        const id =
          call.operation === 'list' ? '' : ` for transactional ID ${JSON.stringify(call.request.transactionalId.slice(0, 200))}`;
        return `the request "${call.operation}"${id}`;
      },
    );
  }

  close(): void {
    this.#loader.close();
    this.#timeouts.close();
  }

  #respond(requestId: number, response: Result<unknown, Failure>): void {
    const done = this.#pending.get(requestId);
    this.#pending.delete(requestId);
    this.#timeouts.remove(requestId);
    if (done !== undefined) queueMicrotask(() => done(response));
  }
}
