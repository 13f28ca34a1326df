// The framing and the heartbeats of a *proxy connection*, on which a gateway thread calls the partitions that another node leads.
// Both ends use a `Channel`. protocol.ts describes the messages.

import type { Clock } from '@millrace/common/clock';
import type { FailureTimeouts } from '../../model/config/failure-timeouts.js';
import type { CopyInto, DebugLog } from '../../model/ports.js';
import { FrameStream, type FrameStreamLimits } from '../../rpc/peer/frame-stream.js';
import type { PeerSocket } from '../../rpc/peer/transport.js';
import { jsonObject, parseJson } from '../../rpc/schema.js';
import type { Header } from './protocol.js';

export interface ProxyCounts {
  /** Counts a call that this gateway sent to a leader, or served as the leader. */
  request(role: 'sent' | 'served'): void;
  bytes(direction: 'sent' | 'received', size: number): void;
  /** Counts a connection to a leader that ended while it was in use. */
  lost(): void;
}

/** What both ends of a proxy connection need from their gateway. */
export interface ChannelPorts {
  readonly clock: Clock;
  readonly copy: CopyInto;
  readonly count: ProxyCounts;
  readonly log: DebugLog;
  readonly timeouts: FailureTimeouts;
}

export interface ChannelEvents {
  /** Returns false if the message is malformed or unexpected, which closes the connection. */
  onMessage(header: Header, batches: Uint8Array): boolean;
  /** Called before each received frame is handled, even a heartbeat. */
  onFrame?(): void;
  /** Called with each periodic heartbeat that this end sends. */
  onHeartbeat?(): void;
  /** Called when the kernel has accepted a backlog of unsent bytes. */
  onDrain?(): void;
  /** Called once, during `close` if this end closes. */
  onClose(reason: string): void;
}

export const heartbeatMs = 1000;
/** A gateway closes a connection that has had no calls, and no watches on partitions' offsets, for this long. */
export const idleMsMax = 60_000;

const sizeFieldSize = 4;
const noParts: readonly Uint8Array[] = [];

/** One end of a proxy connection. Encodes and decodes its frames, and closes it if the other end falls silent. */
export class Channel<Sent extends object> {
  readonly #socket: PeerSocket;
  readonly #stream: FrameStream;
  readonly #ports: ChannelPorts;
  readonly #events: ChannelEvents;
  #cancelTimer: () => void;
  /** Bytes received as of the last heartbeat. */
  #receivedSize: number;
  /** Silence is counted in this end's own heartbeats, so that a stall of this thread is not blamed on the other node. */
  #silentCount = 0;
  #postponedAtMs = 0;
  #isPaused = false;
  #isClosed = false;

  constructor(socket: PeerSocket, limits: FrameStreamLimits, ports: ChannelPorts, events: ChannelEvents) {
    this.#socket = socket;
    this.#ports = ports;
    this.#events = events;
    this.#receivedSize = socket.bytesRead;
    this.#stream = new FrameStream(socket, limits, {
      onFrame: (frame) => this.#onFrame(frame),
      onClose: (reason) => this.close(reason),
    });
    socket.on('drain', () => events.onDrain?.());
    this.#cancelTimer = ports.clock.after(heartbeatMs, () => this.#onTimer());
  }

  get unsentSize(): number {
    return this.#stream.unsentSize;
  }

  /** Whether nothing arrived between the last two heartbeats. */
  get isSilent(): boolean {
    return this.#silentCount > 0;
  }

  /** The batches are copied before this returns. */
  send(header: Sent, batches = noParts): void {
    if (this.#isClosed) return;
    const text = JSON.stringify(header);
    const headerSize = Buffer.byteLength(text);
    let at = sizeFieldSize + headerSize;
    const frame = Buffer.allocUnsafe(batches.reduce((size, { length }) => size + length, at));
    frame.writeUInt32BE(headerSize);
    frame.write(text, sizeFieldSize);
    for (const part of batches) {
      this.#ports.copy(frame, at, part);
      at += part.length;
    }
    this.#ports.count.bytes('sent', frame.length);
    this.#stream.send(frame);
    this.#postponeHeartbeat();
  }

  /**
   * Puts the next heartbeat off while messages flow in both directions, which shows that both ends are alive. The new delay is
   * 1.25 s, so that even one call a second makes heartbeats unnecessary.
   */
  #postponeHeartbeat(): void {
    const { clock } = this.#ports;
    const { bytesRead } = this.#socket;
    if (this.#isPaused || bytesRead === this.#receivedSize) return;
    this.#receivedSize = bytesRead;
    this.#silentCount = 0;
    // Resetting the timer for every message would be expensive.
    if (clock.monotonicMs() < this.#postponedAtMs + heartbeatMs / 10) return;
    this.#postponedAtMs = clock.monotonicMs();
    this.#cancelTimer();
    this.#cancelTimer = clock.after(1.25 * heartbeatMs, () => this.#onTimer());
  }

  /** Stops sending and expecting heartbeats, which would wake both threads for nothing. Closes unless resumed in time. */
  pause(closeAfterMs: number): void {
    if (this.#isClosed) return;
    this.#isPaused = true;
    this.#cancelTimer();
    this.#cancelTimer = this.#ports.clock.after(closeAfterMs, () => this.close('the connection is idle'));
  }

  resume(): void {
    if (!this.#isPaused || this.#isClosed) return;
    this.#isPaused = false;
    this.#silentCount = 0;
    this.#cancelTimer();
    this.#sendHeartbeat();
  }

  close(reason: string): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#cancelTimer();
    this.#stream.close(reason);
    this.#events.onClose(reason);
  }

  #onFrame(frame: Buffer): void {
    this.#events.onFrame?.();
    if (frame.length === 0) return;
    this.#ports.count.bytes('received', frame.length);
    if (this.#deliver(frame)) return;
    const reason = 'the other node sent a malformed or unexpected message';
    this.#ports.log.info({ reason, size: frame.length }, 'closing a proxy connection');
    this.close(reason);
  }

  #deliver(frame: Buffer): boolean {
    if (frame.length < sizeFieldSize) return false;
    const end = sizeFieldSize + frame.readUInt32BE();
    const header = end > frame.length ? undefined : parseJson(jsonObject, frame.subarray(sizeFieldSize, end));
    // A plain array, because receivers copy with `slice`, which on a Buffer does not copy.
    return (
      header !== undefined &&
      this.#events.onMessage(header, new Uint8Array(frame.buffer, frame.byteOffset + end, frame.length - end))
    );
  }

  #onTimer(): void {
    const { bytesRead } = this.#socket;
    this.#silentCount = bytesRead === this.#receivedSize ? this.#silentCount + 1 : 0;
    this.#receivedSize = bytesRead;
    if (this.#silentCount * heartbeatMs >= this.#ports.timeouts.peerMs) {
      this.close(`the other node has sent nothing for ${this.#silentCount * heartbeatMs} ms`);
      return;
    }
    this.#sendHeartbeat();
    this.#events.onHeartbeat?.();
  }

  #sendHeartbeat(): void {
    this.#cancelTimer = this.#ports.clock.after(heartbeatMs, () => this.#onTimer());
    this.#stream.send();
  }
}
