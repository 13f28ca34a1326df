import type { FileLocation } from '../../../model/ports.js';
import type { Net } from '../../../native/net.js';
import type { SlowPathState } from '../../../native/net-abi.js';
import type { Frame } from '../../sockets/frame.js';
import { frameHeader, opcodes } from '../frames.js';

/** Prepends the WebSocket frame header for an unfragmented binary message. */
export function withHeader({ parts, size }: Frame): readonly Uint8Array[] {
  return [frameHeader(opcodes.binary, size), ...parts];
}

export interface SenderPorts {
  readonly net: Net;
  /** Reports the number of bytes buffered for a connection because its socket did not accept them. */
  onBuffered(connection: number, bufferedSize: number): void;
  /** Schedules a tick, for socket work that no event would otherwise trigger. */
  scheduleTick(): void;
  onFault(error: unknown): void;
}

/**
 * Writes to native sockets. A message is sent immediately, in one native call together with any commands queued before it.
 * Bookkeeping commands are otherwise flushed in a microtask.
 */
export class Sender {
  readonly #ports: SenderPorts;
  readonly #net: Net;
  #isFlushScheduled = false;
  #isClosed = false;

  constructor(ports: SenderPorts) {
    this.#ports = ports;
    this.#net = ports.net;
  }

  send(connection: number, ...messages: readonly (readonly Uint8Array[])[]): void {
    for (const parts of messages) this.#net.posts.send(connection, parts);
    this.flush();
  }

  /** Sends `parts` followed by a file region, which must stay leased until all of it has been sent. */
  sendFile(connection: number, parts: readonly Uint8Array[], location: FileLocation, size: number): void {
    this.#net.posts.send(connection, parts);
    this.#net.posts.sendFile(connection, location, size);
    this.flush();
  }

  /** Resumes an interrupted sendfile with the remaining bytes. */
  resumeInterruptedSend(connection: number, bytes: Uint8Array): void {
    this.#net.resumeInterruptedSend(connection, bytes);
    this.#ports.scheduleTick();
  }

  /** Closes the connection after the data already sent. */
  closeConnection(connection: number): void {
    this.#net.close(connection);
    this.#scheduleFlush();
  }

  abort(connection: number): void {
    this.#net.abort(connection);
    this.#scheduleFlush();
  }

  setSlowPathState(connection: number, setSlowPathState: SlowPathState): void {
    this.#net.setSlowPathState(connection, setSlowPathState);
    this.#scheduleFlush();
  }

  /** Allows the connection's next frame. */
  frameDone(connection: number): void {
    this.#net.responded(connection);
    this.#scheduleFlush();
  }

  /** Releases a frame's receive buffer. `frameDone` must follow. */
  release(bufferId: number): void {
    this.#net.release(bufferId);
    this.#scheduleFlush();
  }

  stopListening(): void {
    this.#net.stopListening();
    this.#scheduleFlush();
  }

  #scheduleFlush(): void {
    if (this.#isFlushScheduled) return;
    this.#isFlushScheduled = true;
    queueMicrotask(() => {
      this.#isFlushScheduled = false;
      this.flush();
    });
  }

  flush(): void {
    if (this.#isClosed) return;
    try {
      if (this.#net.sendBuffered((connection, bufferedSize) => this.#ports.onBuffered(connection, bufferedSize)))
        this.#ports.scheduleTick();
    } catch (error) {
      this.#ports.onFault(error);
    }
  }

  /** Call before the sockets are shut down. */
  close(): void {
    this.flush();
    this.#isClosed = true;
  }
}
