import type { Clock } from '@millrace/common/clock';
import { failed } from '@millrace/common/result';
import { errors, type Failure } from '@millrace/protocol/errors';
import { anything, count, keyIn, object, optional, result, type Schema, text, typed } from '../../rpc/schema.js';
import type { ControlLinks } from '../quorum/links.js';
import type { RaftHost } from '../raft/host.js';
import type { Controller, ControllerResponse } from './controller.js';
import { type BodyOf, type ControllerRequest, isRepeatable, type RequestName, type ResultOf } from './requests.js';

interface Call {
  readonly request: ControllerRequest;
  readonly done: (response: ControllerResponse) => void;
  /** The attempt in flight, with the member ID that it was sent to. A response to an earlier attempt is ignored. */
  attempt: { readonly controller: number } | undefined;
  /** An earlier attempt got no response, and may have taken effect. */
  isMaybeApplied: boolean;
  /**
   * The request is not sent after this monotonic time. Its client may have given up by then and made a later change, which this
   * one must not overwrite (packages/client/src/core/changes.ts).
   */
  readonly sendByMs: number;
}

/** Only the name and the message of a failure are checked. */
const controllerFailure = object({ error: keyIn(errors), message: optional(text) }) as Schema<Failure>;

/** The value of a success depends on the request, and is not checked. */
export const controllerResponse = typed<ControllerResponse>({
  result: result(anything, controllerFailure),
  index: count,
  quorumEpoch: count,
});

/**
 * The request that asks a node how far it has applied the metadata log, and which controller epoch it knows. A node responds
 * even if it is not the controller.
 */
export const probeCall = { name: 'readIndex', request: anything, response: controllerResponse };

/**
 * Sends this node's requests to the controller, whether that is this node or another. Requests wait during an election. One
 * whose outcome is unknown is sent again only if a second copy would do no harm.
 */
export class ControllerClient {
  readonly #raft: RaftHost;
  readonly #links: ControlLinks;
  readonly #local: Controller;
  readonly #capacity: number;
  /** A request waits this long for a controller, and three times as long for its response. */
  readonly #waitMs: number;
  readonly #clock: Clock;
  readonly #calls = new Set<Call>();
  #isStopped = false;

  constructor(raft: RaftHost, links: ControlLinks, local: Controller, clock: Clock, capacity: number, waitMs: number) {
    this.#clock = clock;
    this.#waitMs = waitMs;
    this.#raft = raft;
    this.#links = links;
    this.#local = local;
    this.#capacity = capacity;
  }

  /** The controller's member ID, or 0 if this node knows none or has no link to it. */
  get controller(): number {
    const { leader, isLeader } = this.#raft.state;
    return isLeader || this.#links.toMember(leader) !== undefined ? leader : 0;
  }

  call<N extends RequestName>(name: N, body: BodyOf<N>, done: (response: ControllerResponse<ResultOf<N>>) => void): void {
    const request = { name, body } as ControllerRequest;
    const sendByMs = this.#clock.monotonicMs() + this.#waitMs;
    const call: Call = { request, done: done as Call['done'], attempt: undefined, isMaybeApplied: false, sendByMs };
    const isFull = this.#calls.size >= this.#capacity;
    this.#calls.add(call);
    if (this.#isStopped || isFull) this.#fail(call, { error: isFull ? 'overloaded' : 'shutting-down' });
    else this.#send(call);
  }

  /**
   * Sends the waiting requests, and repeats those in flight to a node that is no longer the controller. One that may not be repeated
   * keeps waiting for that node, whose response can arrive after the news of its successor.
   */
  review(): void {
    for (const call of [...this.#calls]) {
      const { leader, member } = this.#raft.state;
      // A request to this node's own controller always gets a response.
      const isAtFormerController = call.attempt !== undefined && ![leader, member].includes(call.attempt.controller);
      if (isAtFormerController && isRepeatable(call.request.name)) this.#onOutcomeUnknown(call);
      this.#send(call);
    }
  }

  tick(): void {
    for (const call of [...this.#calls]) {
      const overdueMs = this.#clock.monotonicMs() - call.sendByMs;
      const isUnsent = call.attempt === undefined && !call.isMaybeApplied;
      if (overdueMs >= (call.attempt === undefined ? 0 : 2 * this.#waitMs))
        this.#fail(call, { error: isUnsent ? 'no-controller' : 'timed-out' });
    }
  }

  stop(): void {
    this.#isStopped = true;
    for (const call of [...this.#calls]) this.#fail(call, { error: 'shutting-down' });
  }

  #send(call: Call): void {
    const { controller } = this;
    if (call.attempt !== undefined || controller === 0 || !this.#calls.has(call)) return;
    if (this.#clock.monotonicMs() >= call.sendByMs) return;
    const attempt = { controller };
    const onResponse = (response: ControllerResponse | undefined) => {
      if (call.attempt === attempt) this.#onResponse(call, response);
    };
    call.attempt = attempt;
    const { name, body } = call.request;
    if (this.#raft.state.isLeader) this.#local.handle(call.request, onResponse);
    else if (
      this.#links.toMember(controller)?.request({ name, request: anything, response: controllerResponse }, body, onResponse) !==
      true
    )
      call.attempt = undefined;
  }

  #onResponse(call: Call, response: ControllerResponse | undefined): void {
    const error = response?.result.ok === false ? response.result.error.error : undefined;
    if (response === undefined || error === 'timed-out') this.#onOutcomeUnknown(call);
    else if (error === 'no-controller') call.attempt = undefined;
    else if (this.#calls.delete(call)) call.done(response);
  }

  #onOutcomeUnknown(call: Call): void {
    call.attempt = undefined;
    call.isMaybeApplied = true;
    if (!isRepeatable(call.request.name) || this.#raft.isStopped) this.#fail(call, { error: 'timed-out' });
  }

  #fail(call: Call, failure: Failure): void {
    if (this.#calls.delete(call)) call.done({ result: failed(failure), index: 0, quorumEpoch: 0 });
  }
}
