// An in-memory network that behaves like TCP: each connection delivers its frames in order, after a random delay, and holds
// them while its path is blocked.

import { failed, ok } from '@millrace/common/result';
import type { ControlPlane } from '../../../ts/cluster/control-plane.js';
import type { ControlNetwork, OpenChannel } from '../../../ts/cluster/quorum/network.js';
import type { FrameStreamEvents } from '../../../ts/rpc/peer/frame-stream.js';
import { failureOfRejection } from '../../../ts/rpc/peer/handshake.js';
import { type Hello, isRejection, peerVersions } from '../../../ts/rpc/peer/hello.js';
import type { Process, Scheduler, SeededRandom } from './scheduler.js';

export interface Host {
  readonly nodeId: number;
  readonly process: Process;
  readonly controlPlane: Pick<ControlPlane, 'greet' | 'accept'>;
}

const delayMsMax = 2;
const dialTimeoutMs = 2000;
const retransmitMs = 200;

export const addressOf = (nodeId: number, host = 'node') => `${host}:${nodeId}`;

const throughJson = <T>(value: T) => JSON.parse(JSON.stringify(value)) as T;

/** One end of a connection. */
class Socket {
  peer: Socket | undefined;
  /** `vanished`: the machine lost power, so the other end has not been told. */
  state: 'open' | 'closed' | 'vanished' = 'open';
  events: FrameStreamEvents | undefined;
  /** What this end has sent that has not arrived, oldest first. */
  readonly inFlight: { readonly dueMs: number; readonly arrive: () => void }[] = [];
  readonly nodeId: number;
  process: Process | undefined;

  constructor(nodeId: number) {
    this.nodeId = nodeId;
  }
}

export class Network {
  /** The frames that each node has sent, and the connections that it has dialled. */
  readonly sentCounts = new Map<number, number>();
  readonly #scheduler: Scheduler;
  readonly #random: SeededRandom;
  readonly #hosts = new Map<number, Host>();
  readonly #poweredOff = new Set<number>();
  readonly #blocked = new Set<string>();
  readonly #sockets = new Set<Socket>();
  readonly #retrying = new Set<Socket>();

  constructor(scheduler: Scheduler, random: SeededRandom) {
    this.#scheduler = scheduler;
    this.#random = random;
  }

  listen(host: Host): void {
    this.#hosts.set(host.nodeId, host);
    this.#poweredOff.delete(host.nodeId);
  }

  /** The kernel closes the sockets of a process that has ended. After a power cut, nothing answers at all. */
  disconnect(nodeId: number, isPowerCut: boolean): void {
    this.#hosts.delete(nodeId);
    if (isPowerCut) this.#poweredOff.add(nodeId);
    for (const socket of [...this.#sockets].filter((each) => each.nodeId === nodeId)) {
      // A process can die after it has stored something and before it has said so.
      socket.inFlight.length = this.#random.below(socket.inFlight.length + 1);
      if (!isPowerCut) this.#close(socket, 'the process ended');
      else socket.state = 'vanished';
      this.#sockets.delete(socket);
    }
  }

  block(from: number, to: number): void {
    this.#blocked.add(`${from}>${to}`);
  }

  /** Resets the connections between two nodes, and blocks both directions. */
  cut(one: number, other: number): void {
    for (const [from, to] of [
      [one, other],
      [other, one],
    ] as const) {
      this.block(from, to);
      for (const socket of [...this.#sockets])
        if (socket.nodeId === from && socket.peer?.nodeId === to) this.#close(socket, 'connection reset');
    }
  }

  unblockAll(): void {
    this.#blocked.clear();
  }

  endpointOf(nodeId: number, process: Process): ControlNetwork {
    return { dial: (...call) => this.#dial(nodeId, process, ...call) };
  }

  #dial(from: number, process: Process, ...[address, hello, done]: Parameters<ControlNetwork['dial']>): void {
    const [near, far] = [new Socket(from), new Socket(Number(address.split(':')[1]))];
    this.#count(from);
    [near.peer, far.peer, near.process] = [far, near, process];
    this.#sockets.add(near);
    let isDone = false;
    const finish: typeof done = (result) => {
      if (isDone) return;
      isDone = true;
      if (!result.ok) this.#close(near, result.error.message);
      done(result);
    };
    const fail = (code: string, message: string) => finish(failed({ code, message }));
    const respond = (action: () => void) => this.#send(far, () => process.run(action));
    near.events = { onFrame: () => undefined, onClose: (reason) => fail('unreachable', reason) };
    process.after(dialTimeoutMs, () => fail('unreachable', 'no handshake in time'));
    this.#send(near, () => {
      const host = this.#hosts.get(far.nodeId);
      // Without the way back, TCP's own handshake does not complete.
      if (isDone || this.#blocked.has(`${far.nodeId}>${from}`)) return;
      if (host === undefined) return respond(() => fail('refused', 'connection refused'));
      far.process = host.process;
      this.#sockets.add(far);
      host.process.run(() => {
        const greeting: Hello = throughJson({ ...hello, versions: peerVersions });
        const response = throughJson(host.controlPlane.greet(greeting));
        if (isRejection(response)) {
          respond(() => finish(failed(failureOfRejection(response))));
          this.#close(far, 'rejected');
          return;
        }
        respond(() => finish(ok({ open: this.#channelOf(near), welcome: { ...response, version: peerVersions.max } })));
        host.controlPlane.accept(greeting, this.#channelOf(far));
      });
    });
  }

  #count(nodeId: number): void {
    this.sentCounts.set(nodeId, (this.sentCounts.get(nodeId) ?? 0) + 1);
  }

  #channelOf(socket: Socket): OpenChannel {
    return (events) => {
      socket.events = events;
      return {
        send: (...parts) => {
          const frame = Buffer.concat(parts);
          this.#count(socket.nodeId);
          if (socket.state === 'open') this.#send(socket, () => this.#receive(socket, frame));
        },
        close: (reason) => this.#close(socket, reason),
      };
    };
  }

  #receive(sender: Socket, frame: Buffer): void {
    const { peer } = sender;
    if (peer?.state === 'vanished') this.#send(peer, () => this.#close(sender, 'connection reset'));
    else peer?.process?.run(() => peer.state === 'open' && peer.events?.onFrame(frame));
  }

  #close(socket: Socket, reason: string): void {
    if (socket.state !== 'open') return;
    socket.state = 'closed';
    this.#sockets.delete(socket);
    socket.process?.after(0, () => socket.events?.onClose(reason));
    const { peer } = socket;
    this.#send(socket, () => peer?.process?.run(() => this.#close(peer, 'the other node closed the connection')));
  }

  #send(socket: Socket, arrive: () => void): void {
    const delayMs = 1 + this.#random.below(delayMsMax);
    socket.inFlight.push({ dueMs: this.#scheduler.nowMs + delayMs, arrive });
    this.#scheduler.after(delayMs, () => this.#deliver(socket));
  }

  #deliver(socket: Socket): void {
    const to = socket.peer?.nodeId ?? 0;
    if (this.#blocked.has(`${socket.nodeId}>${to}`) || this.#poweredOff.has(to)) {
      // An end that is closed gives up, which bounds the number of events.
      if (socket.state !== 'open' && this.#random.below(10) === 0) socket.inFlight.length = 0;
      if (socket.inFlight.length > 0 && !this.#retrying.has(socket)) this.#retryLater(socket);
      return;
    }
    while ((socket.inFlight[0]?.dueMs ?? Number.POSITIVE_INFINITY) <= this.#scheduler.nowMs) socket.inFlight.shift()?.arrive();
  }

  #retryLater(socket: Socket): void {
    this.#retrying.add(socket);
    this.#scheduler.after(retransmitMs, () => {
      this.#retrying.delete(socket);
      this.#deliver(socket);
    });
  }
}
