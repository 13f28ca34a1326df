// One control connection between two nodes. Either end may send any frame, whichever of them dialled:
//
//   ping       0 · padding
//   Raft       1 · the raft crate's protobuf message
//   request    2 · JSON { id, name, body }
//   response   3 · JSON { id, body }
//   pong       4 · padding
//
// A path with a wrong MTU drops only large packets, so it would carry heartbeats but no records. The padding makes such a path
// fail completely. Each end opens with a ping, and sends nothing else until it has the other's. A second frame therefore shows
// that large packets pass in both directions, and the link is then *proven*.
//
// Heartbeats on every link would keep a large idle cluster busy (decision 0201). So a link with nothing to carry is *quiet*: it
// sends nothing, and its silence is no sign of failure. Silence counts only once this end has sent a frame, or while links.ts
// watches the link. After a second of silence the link sends a ping, and after a session timeout it closes. A quiet link starts
// that count at one second, as if it had been pinged all along.

import { PendingRequests } from '../../rpc/pending-requests.js';
import { anything, type CallSchemas, count, matches, object, parseJson } from '../../rpc/schema.js';
import { type Channel, type OpenChannel, tickMs } from './network.js';
import type { RunIdentity } from './run-identity.js';

const frameKinds = { ping: 0, raft: 1, request: 2, response: 3, pong: 4 } as const;

/** A link that has waited for a frame for a second sends a ping. */
const idleTicksMax = 10;
/** A busy link to a voter sends one every two seconds, because its other frames are small. */
const busyPingTicks = 20;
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
  /** The link has sent or received a frame, and needs ticks until it is quiet again. */
  onActive(): void;
  onClose(link: ControlLink, reason: string): void;
}

export class ControlLink {
  readonly peer: RunIdentity;
  readonly #channel: Channel;
  readonly #events: ControlLinkEvents;
  readonly #requests = new PendingRequests<(body: unknown) => void>();
  #unansweredCount = 0;
  /** The frames that wait for the other end's first one. The link closes if that takes a session timeout. */
  #held: (readonly Uint8Array[])[] | undefined = [];
  #isProven = false;
  /** What this node has sent since it last heard from the peer. Unless that is nothing, silence may mean a broken link. */
  #unanswered: 'nothing' | 'message' | 'ping' = 'ping';
  #ticksSincePing = 0;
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

  /** Ticks since the last frame arrived. On a quiet link, the count stops at one second. */
  get silentTicks(): number {
    return this.#silentTicks;
  }

  /** Whether this end waits for a frame, and has had none for a second. */
  get isOverdue(): boolean {
    return this.#isWaiting && this.#silentTicks >= idleTicksMax;
  }

  /** Whether further ticks would change nothing, unless the link is watched. */
  get isQuiet(): boolean {
    return !this.#isWaiting && this.#silentTicks >= idleTicksMax;
  }

  get #isWaiting(): boolean {
    return this.#unanswered !== 'nothing' || this.#requests.count > 0;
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

  /** Tests the link, unless a test is running. */
  ping(): void {
    if (this.#unanswered === 'ping') return;
    this.#send(frameKinds.ping, padding);
    this.#unanswered = 'ping';
    this.#ticksSincePing = 0;
  }

  tick(silentTicksMax: number, isWatched: boolean, isToVoter: boolean): void {
    if (!isWatched && !this.#isWaiting) this.#silentTicks = Math.min(this.#silentTicks + 1, idleTicksMax);
    else if (++this.#silentTicks >= silentTicksMax) this.close(`it has been silent for ${silentTicksMax * tickMs} ms`);
    else if (this.#silentTicks >= idleTicksMax || (isToVoter && ++this.#ticksSincePing >= busyPingTicks)) this.ping();
  }

  close(reason: string): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#channel.close(reason);
    this.#events.onClose(this, reason);
    for (const done of this.#requests.takeAll()) done(undefined);
  }

  #send(kind: number, ...parts: readonly Uint8Array[]): void {
    this.#events.onActive();
    const isAnswer = kind === frameKinds.pong || kind === frameKinds.response;
    if (!isAnswer && this.#unanswered === 'nothing') this.#unanswered = 'message';
    if (this.#isClosed) return;
    if (this.#held === undefined) this.#channel.send(Uint8Array.of(kind), ...parts);
    else this.#held.push([Uint8Array.of(kind), ...parts]);
  }

  #receive(frame: Uint8Array): void {
    if (this.#isClosed) return;
    this.#silentTicks = 0;
    this.#events.onActive();
    const held = this.#held;
    this.#held = undefined;
    this.#isProven = held === undefined;
    this.#unanswered = held === undefined ? 'nothing' : 'ping';
    for (const parts of held ?? []) this.#channel.send(...parts);
    const kind = frame[0];
    const rest = frame.subarray(1);
    if (kind === frameKinds.raft) this.#events.onRaftMessage(this, rest);
    else if (kind === frameKinds.ping) this.#send(frameKinds.pong, padding);
    else if (kind !== frameKinds.pong && !this.#receiveJson(kind, rest)) this.close('it sent a malformed frame');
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
