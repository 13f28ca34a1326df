// One control connection between two nodes. Either end may send any frame, whichever of them dialled:
//
//   ping       0 · padding
//   Raft       1 · the raft crate's protobuf message
//   request    2 · JSON { id, name, body }
//   response   3 · JSON { id, body }
//
// A path that drops only large packets, as with a wrong MTU, carries heartbeats but no records. Padded pings make it fail like a
// cut one. Each end opens with such a ping, and sends nothing else until it has the other's. A second frame therefore proves both
// directions.

import { PendingRequests } from '../../rpc/pending-requests.js';
import { anything, type CallSchemas, count, matches, object, parseJson } from '../../rpc/schema.js';
import { type Channel, type OpenChannel, tickMs } from './network.js';
import type { RunIdentity } from './run-identity.js';

const frameKinds = { ping: 0, raft: 1, request: 2, response: 3 } as const;

/** A link that has sent nothing for a second sends a ping. */
const idleTicksMax = 10;
/** Larger than a jumbo frame. */
const padding = new Uint8Array(9216);
/** Limit on unanswered requests in each direction. */
const requestsMax = 4096;

/** The declaration of a request that one node sends to another. */
export interface NodeCall<Request, Response> extends CallSchemas<Request, Response> {
  readonly name: string;
}

/** Only a request has a name. */
const jsonFrame = object({ id: count, name: anything, body: anything });

export interface ControlLinkEvents {
  onRaftMessage(link: ControlLink, message: Uint8Array): void;
  /** `respond` must be called exactly once, unless the link is closed. */
  onRequest(link: ControlLink, name: string, body: unknown, respond: (body: unknown) => void): void;
  onClose(link: ControlLink, reason: string): void;
}

export class ControlLink {
  readonly peer: RunIdentity;
  readonly #channel: Channel;
  readonly #events: ControlLinkEvents;
  readonly #requests = new PendingRequests<(body: unknown) => void>();
  #unansweredCount = 0;
  /** The frames that wait for the other end's first one. The link closes if that takes a session timeout. */
  #held: (readonly Uint8Array[])[] | undefined = [[Uint8Array.of(frameKinds.ping)]];
  #isProven = false;
  #ticks = 0;
  #idleTicks = 0;
  #silentTicks = 0;
  #isClosed = false;

  constructor(peer: RunIdentity, open: OpenChannel, events: ControlLinkEvents) {
    this.peer = peer;
    this.#events = events;
    this.#channel = open({ onFrame: (frame) => this.#receive(frame), onClose: (reason) => this.close(reason) });
    this.#channel.send(Uint8Array.of(frameKinds.ping), padding);
  }

  /** Whether large packets have passed in both directions. */
  get isProven(): boolean {
    return this.#isProven;
  }

  /** Ticks since the last frame arrived. */
  get silentTicks(): number {
    return this.#silentTicks;
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  sendRaftMessage(message: Uint8Array): void {
    this.#send(frameKinds.raft, message);
  }

  /**
   * Calls `done` with the response, or with `undefined` if that is malformed or the link closes first. A node that does not know
   * the request responds with a `ControllerResponse` that has a failure. Returns false if nothing was sent.
   */
  request<Q, R>({ name, response }: NodeCall<Q, R>, body: NoInfer<Q>, done: (response: R | undefined) => void): boolean {
    if (this.#isClosed || this.#requests.count >= requestsMax) return false;
    const id = this.#requests.add((value) => done(matches(response, value) ? value : undefined));
    this.#send(frameKinds.request, Buffer.from(JSON.stringify({ id, name, body })));
    return true;
  }

  tick(silentTicksMax: number, paddedPingTicks: number): void {
    if (++this.#silentTicks >= silentTicksMax) this.close(`it has been silent for ${silentTicksMax * tickMs} ms`);
    else if (++this.#ticks % paddedPingTicks === 0) this.#send(frameKinds.ping, padding);
    else if (++this.#idleTicks >= idleTicksMax) this.#send(frameKinds.ping);
  }

  close(reason: string): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#channel.close(reason);
    this.#events.onClose(this, reason);
    for (const done of this.#requests.takeAll()) done(undefined);
  }

  #send(kind: number, ...parts: readonly Uint8Array[]): void {
    this.#idleTicks = 0;
    if (this.#isClosed) return;
    if (this.#held === undefined) this.#channel.send(Uint8Array.of(kind), ...parts);
    else this.#held.push([Uint8Array.of(kind), ...parts]);
  }

  #receive(frame: Uint8Array): void {
    if (this.#isClosed) return;
    this.#silentTicks = 0;
    const held = this.#held;
    this.#held = undefined;
    this.#isProven = held === undefined;
    for (const parts of held ?? []) this.#channel.send(...parts);
    const kind = frame[0];
    const rest = frame.subarray(1);
    if (kind === frameKinds.raft) this.#events.onRaftMessage(this, rest);
    else if (kind !== frameKinds.ping && !this.#receiveJson(kind, rest)) this.close('it sent a malformed frame');
  }

  #receiveJson(kind: number | undefined, json: Uint8Array): boolean {
    const message = parseJson(jsonFrame, json);
    if (message === undefined) return false;
    const { id, name, body } = message;
    if (kind === frameKinds.request && typeof name === 'string' && this.#unansweredCount < requestsMax) {
      this.#unansweredCount += 1;
      this.#events.onRequest(this, name, body, (response) => {
        this.#unansweredCount -= 1;
        this.#send(frameKinds.response, Buffer.from(JSON.stringify({ id, body: response })));
      });
      return true;
    }
    const done = kind === frameKinds.response ? this.#requests.take(id) : undefined;
    done?.(body);
    return done !== undefined;
  }
}
