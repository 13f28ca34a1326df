import { connect, type Socket } from 'node:net';
import { expect, onTestFinished } from 'vitest';
import { createConnectionLimiter } from '../../../ts/native/connection-limiter.js';
import { Net, type NetEvents, type NetOptions } from '../../../ts/native/net.js';
import type { CloseCode, PartialFrame, RejectCode } from '../../../ts/native/net-abi.js';

/** Generous timeout. A test that waits longer has hung. */
const waitMs = 10_000;

interface Frame {
  readonly connection: number;
  readonly recvBuffer: number;
  readonly bytes: Buffer;
}

/** A `Net` listening on this thread's event loop, recording its events. `onFrame` responds to frames. */
export class TestServer {
  readonly net: Net;
  readonly port: number;
  readonly accepted: number[] = [];
  readonly ended: number[] = [];
  readonly writable: number[] = [];
  readonly closed = new Map<number, { code: CloseCode; first: string | undefined; partial?: PartialFrame }>();
  readonly rejected: RejectCode[] = [];
  readonly unfinished: { connection: number; partsTaken: number; partSizeTaken: number; unsentSize: number }[] = [];
  oversizeSize = 0;
  onFrame: (frame: Frame) => void = (frame) => this.echo(frame);
  onWritable: (connection: number) => void = () => undefined;
  /** Returning undefined denies the oversize buffer. */
  onOversizeBufferNeeded: (size: number) => Uint8Array | undefined = (size) => new Uint8Array(size);
  /** Offset added to the clock. */
  clockOffsetMs = 0;
  /** While set, the server does nothing, like a blocked thread. */
  isBlocked = false;
  readonly #stopWatching: () => void;
  #timer: NodeJS.Timeout | undefined;
  #isShut = false;

  constructor(options: Partial<NetOptions> = {}) {
    const net = Net.open({
      pool: new Uint8Array(new SharedArrayBuffer(4 << 20)),
      limiter: createConnectionLimiter(1000),
      ...options,
    });
    if (!net.ok) throw new Error(net.error.message);
    this.net = net.value;
    const listener = this.net.listen('127.0.0.1', 0);
    if (!listener.ok) throw new Error(listener.error.message);
    this.port = listener.value.port;
    const watcher = this.net.watch(() => this.tick());
    this.#stopWatching = () => watcher.close();
    onTestFinished(() => this.shut());
  }

  tick(): void {
    if (this.#isShut || this.isBlocked) return;
    let hasMore = this.net.tick(performance.now() + this.clockOffsetMs, this.#events);
    hasMore = this.flush() || hasMore;
    if (hasMore) setImmediate(() => this.tick());
    clearTimeout(this.#timer);
    const { deadlineMs } = this.net;
    const afterMs = deadlineMs === undefined ? undefined : deadlineMs - performance.now() - this.clockOffsetMs;
    if (afterMs !== undefined && afterMs < 5000) this.#timer = setTimeout(() => this.tick(), Math.max(0, afterMs));
  }

  flush(): boolean {
    return this.net.flush((connection, partsTaken, partSizeTaken, unsentSize) =>
      this.unfinished.push({ connection, partsTaken, partSizeTaken, unsentSize }),
    );
  }

  echo({ connection, recvBuffer, bytes }: Frame): void {
    const prefix = Buffer.alloc(4);
    prefix.writeInt32BE(bytes.length);
    this.net.send(connection, prefix);
    this.net.sendSpan(connection, bytes);
    this.net.release(recvBuffer);
    this.net.responded(connection);
  }

  readonly #events: NetEvents = {
    accepted: (connection) => void this.accepted.push(connection),
    // A view of the bytes in the receive buffer, without copying.
    frame: (connection, recvBuffer, memory, position, size) =>
      this.onFrame({ connection, recvBuffer, bytes: Buffer.from(memory.buffer, memory.byteOffset + position, size) }),
    oversizeBufferNeeded: (_connection, bufferId, size) => {
      const memory = this.onOversizeBufferNeeded(size);
      if (memory === undefined) this.net.denyOversizeBuffer(bufferId);
      else if (this.net.grantOversizeBuffer(bufferId, memory)) this.oversizeSize += memory.length;
    },
    oversizeBufferReturned: (_bufferId, size) => {
      this.oversizeSize -= size;
    },
    // These tests send no file regions.
    writable: (connection) => {
      this.writable.push(connection);
      this.onWritable(connection);
    },
    ended: (connection) => void this.ended.push(connection),
    closed: (connection, code, _errno, first, partial) => {
      this.closed.set(connection, partial === undefined ? { code, first } : { code, first, partial });
    },
    rejected: (_listener, code) => void this.rejected.push(code),
  };

  shut(): void {
    this.#isShut = true;
    clearTimeout(this.#timer);
    this.#stopWatching();
    this.net.shut();
  }
}

export async function until(condition: () => boolean): Promise<void> {
  const deadlineMs = performance.now() + waitMs;
  while (!condition()) {
    if (performance.now() > deadlineMs) expect.fail('the condition was never met');
    await new Promise((resolve) => setTimeout(resolve, 1));
  }
}

export function framed(body: Uint8Array): Buffer {
  const prefix = Buffer.alloc(4);
  prefix.writeInt32BE(body.length);
  return Buffer.concat([prefix, body]);
}

/** Bytes derived from their position, so that misplaced data is detected. */
export function pattern(size: number, seed: number): Buffer {
  return Buffer.from(Uint8Array.from({ length: size }, (_, index) => (index * 31 + seed * 17 + (index >> 8)) & 255));
}

/** A client that collects everything it receives. */
export class Client {
  readonly socket: Socket;
  readonly #chunks: Buffer[] = [];
  size = 0;
  hasEnded = false;

  private constructor(socket: Socket) {
    this.socket = socket;
    socket.on('data', (chunk: Buffer) => {
      this.#chunks.push(chunk);
      this.size += chunk.length;
    });
    socket.on('end', () => {
      this.hasEnded = true;
    });
    socket.on('error', () => undefined);
    socket.on('close', () => {
      this.hasEnded = true;
    });
  }

  static async connect(port: number): Promise<Client> {
    const socket = connect({ port, host: '127.0.0.1', noDelay: true, allowHalfOpen: true });
    const client = new Client(socket);
    await new Promise((resolve, reject) => {
      socket.once('connect', resolve);
      socket.once('error', reject);
    });
    return client;
  }

  get received(): Buffer {
    return Buffer.concat(this.#chunks);
  }
}
