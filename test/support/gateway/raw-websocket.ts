import { once } from 'node:events';
import { createConnection, type Socket } from 'node:net';

// A raw RFC 6455 client that sends arbitrary frames and records the frames it receives.

export interface ServerFrame {
  readonly head: number;
  readonly content: Buffer;
}

const request = {
  host: '127.0.0.1',
  upgrade: 'websocket',
  connection: 'Upgrade',
  'sec-websocket-key': 'dGhlIHNhbXBsZSBub25jZQ==',
  'sec-websocket-version': '13',
  'sec-websocket-protocol': 'millrace.v1',
} as const;

/**
 * Builds a client frame, masked by default. `wide` forces the width of the extended length field in bytes, instead of the
 * minimum.
 */
export function frame(
  head: number,
  content: Uint8Array | string,
  { isMasked = true, wide }: { isMasked?: boolean; wide?: 0 | 2 | 8 } = {},
): Buffer {
  const bytes = Buffer.from(content);
  const { length } = bytes;
  const width = wide ?? (length < 126 ? 0 : length < 65_536 ? 2 : 8);
  const size = Buffer.alloc(width);
  if (width === 2) size.writeUInt16BE(length);
  if (width === 8) size.writeBigUInt64BE(BigInt(length));
  const short = { 0: length, 2: 126, 8: 127 }[width];
  if (!isMasked) return Buffer.concat([Buffer.of(head, short), size, bytes]);
  const key = Buffer.of(0x37, 0xfa, 0x21, 0x3d);
  const masked = bytes.map((byte, index) => byte ^ (key[index % 4] ?? 0));
  return Buffer.concat([Buffer.of(head, 0x80 | short), size, key, masked]);
}

export class RawWebSocket {
  readonly #socket: Socket;
  #unparsed = Buffer.alloc(0);
  /** The status line and headers of the handshake response. */
  response = '';
  readonly frames: ServerFrame[] = [];
  isEnded = false;
  #onChange: () => void = () => undefined;

  private constructor(socket: Socket) {
    this.#socket = socket;
    socket.on('data', (piece) => this.#onData(piece as Buffer));
    const end = () => {
      this.isEnded = true;
      this.#onChange();
    };
    socket.on('end', end).on('close', end).on('error', end);
  }

  /** Connects and sends a handshake. `headers` override the defaults, and an `undefined` value omits a header. */
  static async open(
    port: number,
    headers: Readonly<Record<string, string | undefined>> = {},
    line = 'GET /v1 HTTP/1.1',
  ): Promise<RawWebSocket> {
    const socket = createConnection(port, '127.0.0.1');
    await once(socket, 'connect');
    const raw = new RawWebSocket(socket);
    const named = Object.entries({ ...request, ...headers }).filter(([, value]) => value !== undefined);
    socket.write(`${line}\r\n${named.map(([name, value]) => `${name}: ${value}\r\n`).join('')}\r\n`);
    await raw.until(() => raw.response !== '' || raw.isEnded);
    return raw;
  }

  send(...frames: readonly Uint8Array[]): void {
    this.#socket.write(Buffer.concat(frames));
  }

  async until(condition: () => boolean): Promise<void> {
    while (!condition()) {
      await new Promise<void>((resolve) => {
        this.#onChange = resolve;
      });
    }
  }

  /** Stops reading from the socket. */
  pause(): void {
    this.#socket.pause();
  }

  resume(): void {
    this.#socket.resume();
  }

  destroy(): void {
    this.#socket.destroy();
  }

  #onData(piece: Buffer): void {
    this.#unparsed = Buffer.concat([this.#unparsed, piece]);
    if (this.response === '') this.#parseResponse();
    while (this.response.startsWith('HTTP/1.1 101') && this.#parseFrame());
    this.#onChange();
  }

  #parseResponse(): void {
    const end = this.#unparsed.indexOf('\r\n\r\n');
    if (end < 0) return;
    this.response = this.#unparsed.subarray(0, end).toString('latin1');
    this.#unparsed = this.#unparsed.subarray(end + 4);
  }

  #parseFrame(): boolean {
    const [head, short] = this.#unparsed;
    if (head === undefined || short === undefined) return false;
    const width = short === 126 ? 2 : short === 127 ? 8 : 0;
    if (this.#unparsed.length < 2 + width) return false;
    const size = width === 0 ? short : width === 2 ? this.#unparsed.readUInt16BE(2) : Number(this.#unparsed.readBigUInt64BE(2));
    const end = 2 + width + size;
    if (this.#unparsed.length < end) return false;
    this.frames.push({ head, content: this.#unparsed.subarray(2 + width, end) });
    this.#unparsed = this.#unparsed.subarray(end);
    return true;
  }
}
