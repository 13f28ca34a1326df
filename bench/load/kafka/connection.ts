import { connect, type Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';
import type { Api } from '@millrace/protocol/kafka/api';
import type { Decoded, Encodable, Fields } from '@millrace/protocol/kafka/field';
import { encodeRequest, readResponseHeader } from '@millrace/protocol/kafka/frames';
import { Reader } from '@millrace/protocol/kafka/reader';
import { saslAuthenticate, saslHandshake } from '@millrace/protocol/kafka/schema/login';
import { FrameReader } from '#ts/kafka-client/frame-reader';

const responseSecondsMax = 60;

/** What a SASL listener needs, in the shape of the SDK's options. */
export interface Login {
  readonly ssl?: { readonly ca: string };
  readonly auth: { readonly username: string; readonly password: string };
}

interface PendingRequest {
  readonly onResponse: (frame: Uint8Array) => void;
  readonly fail: () => void;
}

/**
 * A minimal client connection to any Kafka-compatible broker. Responses arrive in request order. It sends only the requests that
 * it is given. ts/kafka-client negotiates versions first, which would be part of the operation counts and of start and login
 * times.
 */
export class KafkaConnection {
  readonly #socket: Socket;
  readonly #pending: PendingRequest[] = [];
  readonly #frames = new FrameReader();
  #correlationId = 0;

  private constructor(socket: Socket) {
    this.#socket = socket.on('data', (chunk: Buffer) => this.#onChunk(chunk));
    // Time out only if a request is pending: a connection may be idle for as long as the runs of other variants take.
    socket.setTimeout(responseSecondsMax * 1000).on('timeout', () => {
      if (this.#pending.length > 0) socket.destroy();
    });
    socket.on('close', () => {
      for (const { fail } of this.#pending.splice(0)) fail();
    });
  }

  /** Aborting `signal` closes the connection, or ends the attempt to open it. */
  static async open(address: string, signal?: AbortSignal, login?: Login): Promise<KafkaConnection> {
    const [host = '', port] = address.split(':');
    const options = { host, port: Number(port) };
    const socket = (login?.ssl === undefined ? connect(options) : connectTls({ ...options, ...login.ssl })).setNoDelay();
    signal?.addEventListener('abort', () => socket.destroy(new Error(`timed out connecting to ${address}`)));
    await new Promise<void>((resolve, reject) => socket.once('connect', resolve).once('error', reject));
    // From here on, errors are reported through the close event.
    socket.on('error', () => undefined);
    const connection = new KafkaConnection(socket);
    if (login !== undefined) await connection.#logIn(login);
    return connection;
  }

  async #logIn({ auth }: Login): Promise<void> {
    await this.request(saslHandshake, 1, { mechanism: 'PLAIN' });
    const authBytes = Buffer.from(['', auth.username, auth.password].join('\0'));
    const { errorCode, errorMessage } = await this.request(saslAuthenticate, 1, { authBytes });
    if (errorCode === 0) return;
    this.close();
    throw new Error(`failed to log in as ${auth.username}: ${errorMessage ?? errorCode}`);
  }

  async request<Request extends Fields, Response extends Fields>(
    api: Api<number, Request, Response>,
    version: number,
    value: Encodable<Request>,
  ): Promise<Decoded<Response>> {
    if (this.#socket.destroyed) throw new Error(`cannot send ${api.name}: the connection is closed`);
    this.#correlationId += 1;
    const encoded = encodeRequest(api, version, { correlationId: this.#correlationId, clientId: 'bench' }, value);
    const frame = await new Promise<Uint8Array>((onResponse, reject) => {
      this.#pending.push({ onResponse, fail: () => reject(new Error(`no response to ${api.name}: the connection was closed`)) });
      this.#socket.write(encoded.bytes);
    });
    const reader = new Reader(frame);
    readResponseHeader(reader, api.key, version);
    return api.response.decode(version, reader);
  }

  /** Lets responses take any time. */
  removeTimeout(): void {
    this.#socket.setTimeout(0);
  }

  close(): void {
    this.#socket.destroy();
  }

  #onChunk(chunk: Buffer): void {
    for (const frame of this.#frames.read(chunk)) this.#pending.shift()?.onResponse(frame);
  }
}
