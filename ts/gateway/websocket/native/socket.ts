import { assert } from '@millrace/common/assert';
import type { Semaphore } from '@millrace/common/semaphore';
import { smallInteger } from '@millrace/common/small-integer';
import type { ClientTransport } from '../../../model/config/listeners.js';
import type { Net } from '../../../native/net.js';
import type { SlowPathState } from '../../../native/net-abi.js';
import { type FilePart, type Frame, frameOf } from '../../sockets/frame.js';
import type { ConnectionFastPath, Socket } from '../connection.js';
import { closePayload, frameHeader, opcodes } from '../frames.js';
import type { SocketEvents } from '../listener.js';
import type { MessageAssembler } from '../message-assembler.js';
import type { Incoming } from '../session.js';
import { type Sender, withHeader } from './sender.js';

/** Dependencies shared by all native sockets. */
export interface SocketPorts {
  readonly sender: Sender;
  /** Memory budget for data still buffered for closing connections. */
  readonly closingBudget: Semaphore;
  /** The connections whose Close frame has been queued, each with the number of server sweeps since then. */
  readonly closing: Map<number, number>;
  readonly net: Net;
  /** The size limit of a message after the login. A visitor's can be lower. */
  readonly messageSizeMax: number;
  inFlight(connection: number, requestId: number): Incoming['fastPath'];
  scheduleTick(): void;
}

/** One WebSocket connection on a native socket. */
export class NativeSocket implements Socket, ConnectionFastPath {
  readonly number: number;
  readonly transport: ClientTransport;
  readonly assembler: MessageAssembler;
  readonly #sender: Sender;
  /** `undefined` once either side has closed the connection. */
  events: SocketEvents | undefined;
  #bufferedSize = 0;
  /** The byte range of a segment that is being sent with `sendfile`. It keeps the file open until it is released. */
  #file: FilePart | undefined;

  /** The latest unanswered ping. RFC 6455 (section 5.5.3) allows earlier ones to be skipped. */
  #ping: Uint8Array | undefined;

  /** The bytes that this connection has reserved in `closingBudget`. */
  #closingSize = 0;
  /**
   * The server tick in which a send last reported the buffered size. Drain events from that same tick are older and are
   * ignored.
   */
  bufferedTick = -1;

  /**
   * Native code handles some messages by itself, on the *fast path*, and must not overtake those that TypeScript is handling,
   * on the *slow path*. These are the slow path's current state, and the one that native code was last told.
   */
  #slowPathState: SlowPathState = 'busy';
  #reportedState: SlowPathState = 'busy';

  readonly #ports: SocketPorts;

  constructor(number: number, transport: ClientTransport, assembler: MessageAssembler, ports: SocketPorts) {
    this.#ports = ports;
    this.number = number;
    this.transport = transport;
    this.assembler = assembler;
    this.#sender = ports.sender;
  }

  /** Only one file region may be in flight, so that an interrupted sendfile needs no identifier. */
  get canSendFile(): boolean {
    return this.#file === undefined;
  }

  get fastPath(): ConnectionFastPath {
    return this;
  }

  get nativeNumber(): number {
    return this.number;
  }

  get address(): string | undefined {
    if (this.transport.isForwarded) return this.transport.host;
    return this.#ports.net.peer(this.number);
  }

  onLogin(isVisitor: boolean): boolean {
    this.assembler.messageSizeMax = this.#ports.messageSizeMax;
    this.assembler.isUntrusted = false;
    this.#ports.scheduleTick();
    return this.#ports.net.onLogin(this.number, isVisitor);
  }

  limitVisitor(messageSizeMax: number): void {
    this.assembler.messageSizeMax = Math.min(messageSizeMax, this.#ports.messageSizeMax);
    this.assembler.isUntrusted = true;
    this.#ports.net.limitVisitor(this.number, messageSizeMax);
  }

  inFlight(requestId: number): Incoming['fastPath'] {
    return this.#ports.inFlight(this.number, requestId);
  }

  lastReceivedMs(): number {
    return this.#ports.net.lastReceivedMs(this.number);
  }

  setSlowPathState(state: SlowPathState): void {
    this.#slowPathState = state;
    this.reportSlowPathState();
  }

  /**
   * Reports the slow path's state to native code if it has changed. It is `busy` during a fragmented message, so that the
   * fast path starts nothing between the fragments.
   */
  reportSlowPathState(): void {
    const state = this.assembler.isMidMessage ? 'busy' : this.#slowPathState;
    if (state === this.#reportedState) return;
    this.#reportedState = state;
    this.#sender.setSlowPathState(this.number, state);
  }

  send(frame: Frame): void {
    const { file } = frame;
    if (this.events === undefined) {
      file?.chunk.release();
      return;
    }
    if (file === undefined) this.#sender.send(this.number, withHeader(frame));
    else this.#sendFile(frame, file);
  }

  #sendFile(frame: Frame, file: FilePart): void {
    const { location, size } = file.chunk;
    assert(location !== undefined && this.#file === undefined, 'the file region must be leased and the only one in flight');
    this.#file = file;
    this.#sender.sendFile(this.number, withHeader(frame), location, size);
    if (this.#bufferedSize === 0) this.#releaseFile();
  }

  #releaseFile(): void {
    const file = this.#file;
    this.#file = undefined;
    file?.chunk.release();
  }

  /** Handles an interrupted sendfile by re-reading the batches and sending the last `remainingSize` bytes from memory. */
  onSendInterrupted(remainingSize: number): void {
    const file = this.#file;
    if (file === undefined) this.terminate();
    file?.reread((bytes) => {
      if (this.#file !== file) return;
      this.#releaseFile();
      if (bytes === undefined) this.terminate();
      else this.#sender.resumeInterruptedSend(this.number, bytes.subarray(bytes.length - remainingSize));
    });
  }

  /** Updates the number of buffered bytes that the kernel has not accepted. */
  onBuffered(size: number): void {
    const hasDrained = size < this.#bufferedSize;
    this.#bufferedSize = smallInteger(size);
    if (size === 0) this.#releaseFile();
    if (hasDrained && this.#ping !== undefined && this.events !== undefined) this.#pong(this.#ping);
  }

  sendAll(messages: readonly Uint8Array[]): void {
    if (this.events !== undefined) this.#sender.send(this.number, ...messages.map((message) => withHeader(frameOf(message))));
  }

  /**
   * While data is buffered, sends at most one pong each time the client reads something. A client that pings endlessly
   * without reading therefore uses no extra memory.
   */
  onPing(content: Uint8Array): void {
    if (this.#bufferedSize === 0) this.#pong(content);
    else this.#ping = content.slice();
  }

  #pong(content: Uint8Array): void {
    this.#ping = undefined;
    this.#sender.send(this.number, [frameHeader(opcodes.pong, content.length), content]);
  }

  bufferedSize(): number {
    return this.#bufferedSize;
  }

  terminate(): void {
    this.#sender.abort(this.number);
    this.onClosed();
  }

  /** Closes the connection because of a frame-level error, before any message could be decoded. */
  closeWithError(code: number, reason: string): void {
    this.events?.onTransportClose(code);
    this.close(code, reason);
  }

  close(code: number, reason: string): void {
    if (this.events === undefined) return;
    // The memory budget for open connections' unsent data stops counting this one now, so the closing budget takes over.
    if (!this.#ports.closingBudget.tryReserve(this.#bufferedSize)) {
      this.terminate();
      return;
    }
    this.#closingSize = this.#bufferedSize;
    this.#ports.closing.set(this.number, 0);
    const content = closePayload(code, reason);
    this.#sender.send(this.number, [frameHeader(opcodes.close, content.length), content]);
    this.#sender.closeConnection(this.number);
    // Flush now, because nothing may follow a Close frame, not even a fast-path response.
    this.#sender.flush();
    this.onClosed();
  }

  /** Called when the underlying socket has closed. */
  onSocketClosed(): void {
    this.#releaseFile();
    this.#ports.closingBudget.release(this.#closingSize);
    this.#closingSize = 0;
    this.#ports.closing.delete(this.number);
    this.onClosed();
  }

  /** Marks the connection as closed for the gateway. Its final messages may still be unsent. */
  onClosed(): void {
    const { events } = this;
    this.events = undefined;
    this.assembler.reset();
    events?.onClosed();
  }
}
