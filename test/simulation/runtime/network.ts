// Simulated TCP, and `node:net` on top of it. A connection delivers its bytes in order, late and in any pieces. While a link
// drops packets, the sender retransmits with exponential back-off, as Linux does. Each end of a connection belongs either to a
// `Socket` or to native code, and can move between them.

import { EventEmitter } from 'node:events';
import { Duplex } from 'node:stream';
import { kernel, type Notice, noticeKinds } from './kernel.js';
import { Host, Process, type ScheduledEvent, scheduler } from './scheduler.js';

/** What happens to the packets from one host to another. */
export interface LinkFault {
  matches(from: Host, to: Host): boolean;
  /** `reject` responds with a TCP reset. A number delays each packet by up to that many milliseconds. */
  readonly effect: 'drop' | 'reject' | number;
  /** Only segments with more bytes than this are hit. A dropped segment blocks all later ones of its connection. */
  readonly aboveSize?: number;
  /** Only the connections that this host has dialled are hit. */
  readonly dialler?: Host;
}

export interface NetworkSettings {
  readonly latencyMs: number;
  readonly sendBufferSize: number;
  readonly isSteady?: boolean;
}

type Segment = Buffer | 'syn' | 'syn-ack' | 'fin' | 'reset';

interface Listener {
  readonly process: Process;
  accept(end: End): void;
}

const retransmission = { firstMs: 200, firstSynMs: 1000, maxMs: 120_000 };

/** One end of a connection. */
class End {
  /** The process and the host are unknown at the listener's end until the SYN has arrived. */
  process: Process | undefined;
  peer!: End;
  socket: Socket | undefined;
  /** The descriptor, while native code has this end. */
  descriptor: number | undefined;
  inputEnd: 'fin' | 'reset' | undefined;
  isClosed = false;
  /** Set while this end's segments are held back. It returns true once they may go on. */
  isReleased: (() => boolean) | undefined;
  /** The segments that have not arrived at the peer, each with its earliest time of arrival. */
  readonly #queue: { readonly segment: Segment; readonly dueMs: number }[] = [];
  #hasSentFin = false;
  #retryMs = 0;
  #unacknowledgedSize = 0;
  readonly host: Host;
  readonly address: string;

  /** `address` is where the listener's end listens. */
  constructor(host: Host, address = '') {
    this.host = host;
    this.address = address;
  }

  send(segment: Segment): void {
    if (segment === 'fin' && this.#hasSentFin) return;
    this.#hasSentFin ||= segment === 'fin';
    const { random } = network.process;
    const cut = typeof segment !== 'string' && random.chance(0.03) ? random.between(0, segment.length - 1) : 0;
    for (const piece of cut === 0 ? [segment] : [(segment as Buffer).subarray(0, cut), (segment as Buffer).subarray(cut)]) {
      const delayMs = network.delayMs(this.host, this.peer.host);
      if (this.#queue.push({ segment: piece, dueMs: scheduler.nowMs + delayMs }) === 1) this.#transmitIn(delayMs);
    }
  }

  close(): void {
    if (this.isClosed) return;
    this.isClosed = true;
    this.socket = undefined;
    network.forget(this);
    if (this.host.hasPower) this.send('fin');
    else this.#queue.length = 0;
  }

  /** Passes this end to native code, and returns its descriptor. */
  toNative(): number {
    this.socket = undefined;
    this.descriptor = kernel.openSimulatedConnection(network.settings.sendBufferSize);
    network.nativeEnds.set(this.descriptor, this);
    if (this.inputEnd !== undefined) kernel.endInput(this.descriptor, this.inputEnd === 'reset');
    return this.descriptor;
  }

  /** Breaks the connection at this end, as a reset from the peer does. */
  reset(): void {
    this.#queue.length = 0;
    this.process?.after(0, () => this.#receive('reset'));
  }

  #transmitIn(delayMs: number): void {
    const [head] = this.#queue;
    network.process.after(delayMs, () => this.#queue[0] === head && this.#transmit());
  }

  #transmit(): void {
    if (this.isReleased?.() === false) return void this.#transmitIn(retransmission.firstMs);
    const { peer } = this;
    const segment = this.#queue[0]?.segment as Segment;
    const [size, dialler] = [typeof segment === 'string' ? 0 : segment.length, this.address === '' ? this.host : peer.host];
    const fate =
      network.fateOf(this.host, peer.host, size, dialler) ??
      (segment === 'syn' ? network.fateOf(peer.host, this.host, size, dialler) : undefined);
    if (fate === 'drop') {
      const firstMs = segment === 'syn' ? retransmission.firstSynMs : retransmission.firstMs;
      this.#retryMs = Math.min(Math.max(firstMs, 2 * this.#retryMs), retransmission.maxMs);
      if (this.isClosed && segment === 'syn') this.#queue.length = 0;
      else this.#transmitIn(this.#retryMs);
      return;
    }
    if (fate === 'reject') return void this.reset();
    this.#retryMs = 0;
    this.#queue.shift();
    const [next] = this.#queue;
    if (next !== undefined) this.#transmitIn(Math.max(0, next.dueMs - scheduler.nowMs));
    if (typeof segment !== 'string') this.#acknowledge(segment.length);
    if (segment === 'syn') peer.#accept();
    else if (peer.process?.isAlive === true && !peer.isClosed) peer.process.run(() => peer.#receive(segment));
    else if (segment !== 'fin' && segment !== 'reset') peer.send('reset');
  }

  #acknowledge(size: number): void {
    const { descriptor } = this;
    if (descriptor === undefined) return;
    this.#unacknowledgedSize += size;
    const freedSize = this.#unacknowledgedSize;
    if (freedSize < network.settings.sendBufferSize / 2) return;
    this.#unacknowledgedSize = 0;
    this.process?.after(network.delayMs(this.peer.host, this.host), () => kernel.acknowledgeOutput(descriptor, freedSize));
  }

  #accept(): void {
    const listeners = network.listeners.get(this.address) ?? [];
    const listener = listeners[network.process.random.between(0, listeners.length - 1)];
    if (listener === undefined) return void this.send('reset');
    network.assign(this, listener.process);
    this.send('syn-ack');
    listener.process.run(() => listener.accept(this));
  }

  #receive(segment: Segment): void {
    if (this.isClosed || this.inputEnd === 'reset') return;
    if (segment === 'fin' || segment === 'reset') this.inputEnd = segment;
    scheduler.trace(typeof segment === 'string' ? segment.length : kernel.crc32c(segment));
    if (this.descriptor === undefined) this.socket?.onSegment(segment);
    else if (typeof segment !== 'string') kernel.deliverInput(this.descriptor, segment);
    else if (segment !== 'syn-ack') kernel.endInput(this.descriptor, segment === 'reset');
  }
}

class Network {
  settings: NetworkSettings = { latencyMs: 0, sendBufferSize: 0 };
  /** Owns the packets in flight, which outlive their senders. */
  process!: Process;
  readonly faults = new Set<LinkFault>();
  /** No fault applies between two of these hosts. */
  readonly core = new Set<Host>();
  /** Several listeners share a port if their node has several threads. */
  readonly listeners = new Map<string, readonly Listener[]>();
  readonly nativeEnds = new Map<number, End>();
  readonly #hosts = new Map<string, Host>();
  readonly #ends = new Map<Process, Set<End>>();
  /** The function that closes each native listener. */
  readonly #nativeListeners = new Map<number, () => void>();

  reset(hosts: readonly Host[], settings: NetworkSettings, seed: number): void {
    for (const table of [this.faults, this.core, this.listeners, this.nativeEnds, this.#hosts, this.#ends, this.#nativeListeners])
      table.clear();
    socketPaths.clear();
    for (const host of hosts) this.#hosts.set(host.address, host);
    this.settings = settings;
    this.process = new Process('network', new Host(''), seed);
    this.process.callsKernel = false;
    scheduler.onSocketNotice = (notice) => this.#onNotice(notice);
  }

  delayMs(from: Host, to: Host): number {
    let maxMs = from === to ? 0.01 : this.settings.latencyMs;
    for (const fault of this.faults)
      if (typeof fault.effect === 'number' && this.#applies(fault, from, to)) maxMs += fault.effect;
    return this.settings.isSteady ? maxMs : maxMs * (0.25 + 0.75 * this.process.random.next());
  }

  /** The longest time that a packet can take at present, on a link that delivers it. */
  get longestDelayMs(): number {
    return [...this.faults].reduce((sum, { effect }) => sum + (typeof effect === 'number' ? effect : 0), this.settings.latencyMs);
  }

  fateOf(from: Host, to: Host, size: number, dialler: Host): 'drop' | 'reject' | undefined {
    if (!from.hasPower || !to.hasPower) return 'drop';
    if (from === to) return undefined;
    for (const fault of this.faults) {
      const hitsSegment = size > (fault.aboveSize ?? -1) && dialler === (fault.dialler ?? dialler);
      if (typeof fault.effect === 'string' && hitsSegment && this.#applies(fault, from, to)) return fault.effect;
    }
    return undefined;
  }

  /** Whether the link between two hosts has no fault in either direction. */
  isIntact(a: Host, b: Host): boolean {
    return ![...this.faults].some((fault) => this.#applies(fault, a, b) || this.#applies(fault, b, a));
  }

  #applies(fault: LinkFault, from: Host, to: Host): boolean {
    return fault.matches(from, to) && !(this.core.has(from) && this.core.has(to));
  }

  /** Starts to connect the running process to HOST:PORT, or to HOST:PATH for a Unix socket. */
  dial(address: string): End {
    const { running } = scheduler;
    const host = this.#hosts.get(address.slice(0, address.indexOf(':')));
    if (host === undefined) throw new Error(`no simulated host has the address ${address}`);
    const [near, far] = [new End(running.host), new End(host, address)];
    [near.peer, far.peer] = [far, near];
    this.assign(near, running);
    if (running.isAlive) near.send('syn');
    return near;
  }

  /** Listens for the running process. Returns the function that stops listening. */
  listen(place: number | string, accept: Listener['accept']): () => void {
    const { running: process } = scheduler;
    const [address, listener] = [`${process.host.address}:${place}`, { process, accept }];
    this.listeners.set(address, [...(this.listeners.get(address) ?? []), listener]);
    const close = () =>
      void this.listeners.set(address, this.listeners.get(address)?.filter((other) => other !== listener) ?? []);
    process.cleanups.push(close);
    return close;
  }

  assign(end: End, process: Process): void {
    end.process = process;
    const ends = this.#ends.get(process) ?? new Set();
    if (!this.#ends.has(process))
      process.cleanups.push(() => {
        for (const open of ends) open.close();
      });
    this.#ends.set(process, ends.add(end));
  }

  forget(end: End): void {
    if (end.process !== undefined) this.#ends.get(end.process)?.delete(end);
    this.nativeEnds.delete(end.descriptor ?? -1);
  }

  /**
   * Holds back what the open connections send from one host to another, while new connections work. A sender that waits gets
   * through after `waitingMs`. If it has closed its connection by then, the bytes arrive after `abandonedMs`.
   */
  holdConnections(from: Host, to: Host, waitingMs: number, abandonedMs: number): void {
    const startMs = scheduler.nowMs;
    for (const end of [...this.#ends.values()].flatMap((ends) => [...ends]))
      if (end.host === from && end.peer.host === to)
        end.isReleased = () => scheduler.nowMs - startMs >= (end.isClosed ? abandonedMs : waitingMs);
  }

  /** Resets the connections of a process at both ends. With `ports`, only those that it has accepted on them. */
  resetConnections(process: Process, ports?: readonly number[]): void {
    for (const end of this.#ends.get(process) ?? []) {
      if (ports?.some((port) => end.address.endsWith(`:${port}`)) === false) continue;
      end.reset();
      end.send('reset');
    }
  }

  #onNotice({ kind, descriptor, value, bytes }: Notice): void {
    const end = this.nativeEnds.get(descriptor);
    if (kind === noticeKinds.send) end?.send(bytes);
    else if (kind === noticeKinds.shutdownWrite) end?.send('fin');
    else if (kind === noticeKinds.close) (this.#nativeListeners.get(descriptor) ?? (() => end?.close()))();
    else {
      const accept = (accepted: End) => {
        if (!kernel.offerConnection(descriptor, accepted.toNative(), `${accepted.peer.host.address}:40000`)) accepted.close();
      };
      this.#nativeListeners.set(descriptor, this.listen(value, accept));
    }
  }
}

export const network = new Network();

const systemError = (code: string, syscall: string) => Object.assign(new Error(`${syscall} ${code}`), { code, syscall });

export class Socket extends Duplex {
  connecting: boolean;
  bytesRead = 0;
  bytesWritten = 0;
  /** ts/native/detach-socket.ts passes `fd` to the addon's `duplicateDescriptor`, and node:http calls the functions. */
  readonly _handle = { fd: this, readStart: () => undefined, readStop: () => undefined, getAsyncId: () => -1 };
  readonly remoteAddress: string;
  #end: End | undefined;
  #idle: { readonly afterMs: number; sinceMs: number; timer: ScheduledEvent } | undefined;

  /** Takes over either a descriptor from native code, or the end of a new connection. */
  constructor({ fd = -1, end, allowHalfOpen = false }: { fd?: number; end?: End; allowHalfOpen?: boolean | undefined }) {
    super({ allowHalfOpen });
    const own = end ?? network.nativeEnds.get(fd);
    if (own === undefined) throw systemError('EBADF', 'open');
    [this.#end, this.remoteAddress, this.connecting] = [own, own.peer.host.address, end?.address === ''];
    own.socket = this;
    if (end !== undefined) return;
    network.nativeEnds.delete(fd);
    own.descriptor = undefined;
    const unread = kernel.takeInput(fd);
    if (unread.length > 0) this.push(unread);
    if (own.inputEnd !== undefined) this.onSegment(own.inputEnd);
  }

  onSegment(segment: Segment): void {
    if (this.#idle !== undefined) this.#idle.sinceMs = scheduler.nowMs;
    if (segment === 'reset') {
      this.destroy(this.connecting ? systemError('ECONNREFUSED', 'connect') : systemError('ECONNRESET', 'read'));
    } else if (segment === 'fin') {
      this.push(null);
      this.read(0);
    } else if (typeof segment === 'string') {
      this.connecting = false;
      this.emit('connect');
    } else {
      this.bytesRead += segment.length;
      this.push(segment);
    }
  }

  /** Hands the connection to native code. Returns its descriptor, or null if it is closed. */
  detach(): number | null {
    const descriptor = this.#end?.toNative() ?? null;
    this.#end = undefined;
    return descriptor;
  }

  override _read(): void {
    // Input is pushed as it arrives.
  }

  override _writev(chunks: readonly { chunk: Buffer }[], done: () => void): void {
    const bytes = Buffer.concat(chunks.map(({ chunk }) => chunk));
    this.bytesWritten += bytes.length;
    if (this.#idle !== undefined) this.#idle.sinceMs = scheduler.nowMs;
    if (bytes.length > 0 && this.#end?.process?.isAlive === true) this.#end.send(bytes);
    done();
  }

  override _final(done: () => void): void {
    this.#end?.send('fin');
    done();
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.setTimeout(0);
    this.#end?.close();
    this.#end = undefined;
    done(error);
  }

  setTimeout(afterMs: number, onTimeout?: () => void): this {
    if (this.#idle !== undefined) this.#idle.timer.action = undefined;
    if (onTimeout !== undefined) this[afterMs === 0 ? 'off' : 'once']('timeout', onTimeout);
    const check = () => {
      const leftMs = idle.sinceMs + afterMs - scheduler.nowMs;
      if (leftMs < 1) this.emit('timeout');
      else idle.timer = scheduler.running.after(leftMs, check);
    };
    const idle = { afterMs, sinceMs: scheduler.nowMs, timer: scheduler.running.after(afterMs, check) };
    if (afterMs === 0) idle.timer.action = undefined;
    this.#idle = idle;
    return this;
  }

  setNoDelay = () => this;
  setKeepAlive = () => this;
  ref = () => this;
  unref = () => this;
}

interface Place {
  readonly host?: string;
  readonly port?: number | string;
  readonly path?: string | null;
  readonly allowHalfOpen?: boolean;
  readonly timeout?: number;
  readonly signal?: AbortSignal;
  readonly onread?: { readonly buffer: Uint8Array; callback(size: number): unknown };
}

/** The path of the Unix socket that each /proc/self/fd/N refers to. */
export const socketPaths = new Map<string, string>();

export function connect({ host, port, path, allowHalfOpen, timeout, signal, onread }: Place, onConnect?: () => void): Socket {
  const address = path ? `${scheduler.running.host.address}:${socketPaths.get(path) ?? path}` : `${host}:${port}`;
  const socket = new Socket({ end: network.dial(address), allowHalfOpen });
  if (timeout !== undefined) socket.setTimeout(timeout);
  signal?.addEventListener('abort', () => socket.destroy(signal.reason));
  if (onread !== undefined)
    socket.on('data', (chunk: Buffer) => {
      for (let at = 0; at < chunk.length; at += onread.buffer.length) onread.callback(chunk.copy(onread.buffer, 0, at));
    });
  return onConnect === undefined ? socket : socket.once('connect', onConnect);
}

/** Makes `server` listen on the simulated network. No port is ever in use, because each host runs one process at a time. */
export function withSimulatedListener<Server extends EventEmitter>(server: Server, allowHalfOpen = false): Server {
  let [stop, port]: [() => void, Place['port']] = [() => undefined, 0];
  return Object.assign(server, {
    listen(place: Place | string, onListening: () => void) {
      port = typeof place === 'string' ? place : (place.path ?? place.port);
      stop = network.listen(port ?? 0, (end) => server.emit('connection', new Socket({ end, allowHalfOpen })));
      scheduler.running.soon(onListening);
    },
    close(onClosed: () => void = () => undefined) {
      stop();
      scheduler.running.soon(onClosed);
    },
    address: () => ({ port }),
    unref: () => server,
  });
}

export function createServer(onConnection?: object): EventEmitter {
  const server = withSimulatedListener(new EventEmitter());
  return typeof onConnection === 'function' ? server.on('connection', onConnection as () => void) : server;
}
