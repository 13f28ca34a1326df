// One connection of Millrace's own small Kafka client, which mirrors and `millrace load` use. The "source" is the Kafka cluster
// at the other end.
//
// Before its first request, the connection asks for the broker's API versions and logs in with SASL. Requests go out in call
// order, and each response belongs to the oldest request in flight. There is no reconnection: the caller opens a new connection.

import { connect, isIP, type Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';
import type { Clock } from '@millrace/common/clock';
import { type Address, formatAddress } from '@millrace/common/quantities';
import { failed, messageOf, ok, type Result } from '@millrace/common/result';
import type { MirrorSource, SourceLogin } from '@millrace/protocol/admin/mirror';
import type { Api, Versions } from '@millrace/protocol/kafka/api';
import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import type { Decoded, Encodable, Fields } from '@millrace/protocol/kafka/field';
import { encodeRequest, readResponseHeader } from '@millrace/protocol/kafka/frames';
import { defaultMessageLimits, Reader } from '@millrace/protocol/kafka/reader';
import { apiVersions } from '@millrace/protocol/kafka/schema/18-api-versions';
import { saslAuthenticate, saslHandshake } from '@millrace/protocol/kafka/schema/login';
import type { Encoded, Span } from '@millrace/protocol/kafka/writer';
import { FrameReader } from './frame-reader.js';
import { logIn, wireMechanismOf } from './sasl.js';

const texts = new Map<number, string>(Object.entries(kafkaErrors).map(([name, { code, text }]) => [code, `${name} (${text})`]));

/** The name and the description of a Kafka error code. */
export function codeText(errorCode: number): string {
  return texts.get(errorCode) ?? `error ${errorCode}`;
}

export function errorText(request: string, errorCode: number): string {
  return `${request} failed at the source with ${codeText(errorCode)}`;
}

export function checkCode(request: string, errorCode: number): void {
  if (errorCode !== 0) throw new Error(errorText(request, errorCode));
}

export function resultOfCode<T>(request: string, errorCode: number, value: T): Result<T, string> {
  return errorCode === 0 ? ok(value) : failed(errorText(request, errorCode));
}

/** What differs between the users of this client. */
export interface ClientProfile {
  readonly clientId: string;
  /** What error messages call a broker. */
  readonly brokerName: string;
  readonly requestTimeoutMs: number;
}

/** The bootstrap addresses, TLS settings and login of a cluster. Without a profile, the client is a mirror. */
export type ConnectionSettings = MirrorSource & { readonly profile?: ClientProfile };

/** Record batches that a request sends without copying them. They must not change until the response has arrived. */
export interface BytesSpan extends Span {
  readonly bytes: Uint8Array;
}

/** The timeout is long enough for a full fetch response over a slow link, and for the delay that a quota imposes. */
const mirrorProfile: ClientProfile = { clientId: 'millrace-mirror', brokerName: 'source broker', requestTimeoutMs: 60_000 };
/** Shared by the thread's sockets, because each read is copied out at once. */
const readBuffer = new Uint8Array(256 * 1024);
const messageLimits = { ...defaultMessageLimits, stringSizeMax: 32_767, longStringsMax: 100 };
const unsentSizeMax = 16 * 2 ** 20;
/** Maximum length of an error's reason, which may quote text from the broker. */
const reasonLengthMax = 500;
const connectTimeoutMs = 10_000;
/** The part of a SASL session's lifetime after which it is renewed. */
const renewalPoint = 0.7;

/** A connection to one broker. Any failure closes it for good. */
export class SourceConnection {
  readonly #address: Address;
  readonly #login: SourceLogin | undefined;
  readonly #profile: ClientProfile;
  readonly #clock: Clock;
  readonly #socket: Socket;
  readonly #frames = new FrameReader();
  #versions: ReadonlyMap<number, Versions> | undefined;
  #loginDueMs = Number.NEGATIVE_INFINITY;
  #correlationId = 0;
  #queue: Promise<unknown> = Promise.resolve();
  /** The requests that await their responses, oldest first. */
  readonly #inFlight: { resolve(frame: Uint8Array): void; reject(error: Error): void }[] = [];
  #failure: Error | undefined;

  constructor(address: Address, { ssl, sasl, profile = mirrorProfile }: ConnectionSettings, clock: Clock) {
    this.#address = address;
    this.#login = sasl;
    this.#profile = profile;
    this.#clock = clock;
    this.#socket = openSocket(address, ssl, (chunk) => this.#receive(chunk))
      .on('error', ({ message, code }: NodeJS.ErrnoException) => this.close(message || `cannot connect: ${code}`))
      .on('close', () => this.close('it closed the connection'));
  }

  get isClosed(): boolean {
    return this.#failure !== undefined;
  }

  /**
   * Sends a request in the highest of `versions` that the broker supports. The next request waits for the response, unless
   * `isPipelined` is set. The caller must then limit the requests in flight.
   */
  request<Request extends Fields, Response extends Fields>(
    api: Api<number, Request, Response>,
    versions: Versions,
    body: (version: number) => Encodable<Request>,
    { isPipelined = false } = {},
  ): Promise<Decoded<Response>> {
    const sent = this.#queue.then(async () => {
      await this.#prepare();
      const version = this.#choose(api, versions);
      return { response: this.#send(api, version, body(version)) };
    });
    const response = sent
      .then(({ response }) => response)
      .catch((error: unknown) => {
        this.close(messageOf(error));
        throw this.#failure;
      });
    this.#queue = Promise.allSettled([isPipelined ? sent.catch(() => response) : response]).then(() => undefined);
    return response;
  }

  close(reason = 'the connection is no longer needed'): void {
    const { brokerName } = this.#profile;
    this.#failure ??= new Error(`${brokerName} ${formatAddress(this.#address)}: ${reason.slice(0, reasonLengthMax)}`);
    this.#socket.destroy();
    for (const { reject } of this.#inFlight.splice(0)) reject(this.#failure);
  }

  async #prepare(): Promise<void> {
    if (this.#versions === undefined) {
      const { errorCode, apiKeys } = await this.#send(apiVersions, 0, {}, connectTimeoutMs);
      checkCode(apiVersions.name, errorCode);
      this.#versions = new Map(apiKeys.map(({ apiKey, minVersion, maxVersion }) => [apiKey, [minVersion, maxVersion]]));
    }
    if (this.#login !== undefined && this.#clock.monotonicMs() >= this.#loginDueMs) await this.#authenticate(this.#login);
  }

  async #authenticate(login: SourceLogin): Promise<void> {
    const startMs = this.#clock.monotonicMs();
    const mechanism = wireMechanismOf(login);
    const { errorCode, mechanisms } = await this.#send(saslHandshake, 1, { mechanism });
    if (errorCode !== 0) throw new Error(`the listener offers ${mechanisms.join(', ') || 'no SASL'}, not ${mechanism}`);
    const version = this.#choose(saslAuthenticate, saslAuthenticate.served);
    await logIn(login, startMs, async (message) => {
      const response = await this.#send(saslAuthenticate, version, { authBytes: Buffer.from(message) });
      // The broker's own message is left out, because it could quote the credentials.
      if (response.errorCode !== 0) throw new Error(`logging in failed with ${codeText(response.errorCode)}`);
      const lifetimeMs = response.sessionLifetimeMs > 0 ? response.sessionLifetimeMs : Number.POSITIVE_INFINITY;
      this.#loginDueMs = startMs + lifetimeMs * renewalPoint;
      return Buffer.from(response.authBytes).toString();
    });
  }

  #choose({ key, name }: Pick<Api, 'key' | 'name'>, [min, max]: Versions): number {
    const [brokerMin, brokerMax] = this.#versions?.get(key) ?? [0, -1];
    const version = Math.min(max, brokerMax);
    if (version >= Math.max(min, brokerMin)) return version;
    throw new Error(`it supports none of the versions ${min} to ${max} of ${name}; this client needs Kafka 2.1 or later`);
  }

  async #send<Request extends Fields, Response extends Fields>(
    api: Api<number, Request, Response>,
    version: number,
    body: Encodable<Request>,
    timeoutMs = this.#profile.requestTimeoutMs,
  ): Promise<Decoded<Response>> {
    if (this.#failure !== undefined) throw this.#failure;
    if (this.#socket.writableLength > unsentSizeMax) throw new Error('it responds to requests without reading them');
    const correlationId = (this.#correlationId + 1) | 0;
    this.#correlationId = correlationId;
    const encoded = encodeRequest(api, version, { correlationId, clientId: this.#profile.clientId }, body);
    const cancel = this.#clock.after(timeoutMs, () => this.close(`no response to ${api.name} within ${timeoutMs / 1000} s`));
    const frame = await new Promise<Uint8Array>((resolve, reject) => {
      this.#inFlight.push({ resolve, reject });
      this.#write(encoded);
    }).finally(cancel);
    const reader = new Reader(frame);
    reader.limits = messageLimits;
    if (readResponseHeader(reader, api.key, version) !== correlationId)
      throw new Error(`the response to ${api.name} has the wrong correlation ID`);
    return api.response.decode(version, reader);
  }

  #write({ bytes, gaps }: Encoded): void {
    this.#socket.cork();
    let from = 0;
    for (const { position, span } of gaps) {
      this.#socket.write(bytes.subarray(from, position));
      this.#socket.write((span as BytesSpan).bytes);
      from = position;
    }
    if (from < bytes.length) this.#socket.write(bytes.subarray(from));
    this.#socket.uncork();
  }

  #receive(chunk: Uint8Array): void {
    try {
      for (const frame of this.#frames.read(chunk)) {
        const request = this.#inFlight.shift();
        if (request === undefined) throw new Error('it sent a response without a request');
        request.resolve(frame);
      }
    } catch (error) {
      this.close(messageOf(error));
    }
  }
}

function openSocket({ host, port }: Address, ssl: MirrorSource['ssl'], onChunk: (chunk: Uint8Array) => void): Socket {
  const callback = (size: number) => {
    onChunk(readBuffer.subarray(0, size));
    return true;
  };
  const options = { host, port, onread: { buffer: readBuffer, callback } };
  if (ssl === undefined) return connect(options).setNoDelay();
  const { ca, cert, key } = ssl;
  return connectTls({ ...options, ca, cert, key, ...(isIP(host) === 0 && { servername: host }) }).setNoDelay();
}
