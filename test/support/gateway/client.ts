import { offset } from '@millrace/protocol/offset';
import type { ClientMessage, ServerMessage } from '@millrace/protocol/proto/generated/messages';
import { type Draft, decodeServerMessage, encodeClientMessage } from '@millrace/protocol/proto/messages';
import { BatchHeader, recordsOf } from '@millrace/protocol/records/header';
import { iterateRecords } from '@millrace/protocol/records/iterate';
import { type ClientOptions, WebSocket } from 'ws';

type Body = Draft<ClientMessage>;

export interface Received {
  readonly partition: number;
  readonly offset: number;
  readonly value: string;
}

/** A test client for the WebSocket protocol, over a real socket. */
export class Client {
  readonly socket: WebSocket;
  readonly messages: ServerMessage[] = [];
  /** The records from all pushes. */
  readonly records: Received[] = [];
  pushes = 0;
  /** For each push, the leader epoch it reported and the one stored in its last batch. */
  readonly epochs: { readonly reported: number; readonly stored: number }[] = [];
  closed: { readonly code: number; readonly reason: string } | undefined;
  readonly #waiting = new Map<number, (message: ServerMessage) => void>();
  #watchers: (() => void)[] = [];
  #requestId = 0;
  readonly #keepsRecords: boolean;

  constructor(
    port: number,
    options: {
      host?: string;
      headers?: Record<string, string>;
      protocol?: string | string[];
      keepsRecords?: boolean;
      tls?: ClientOptions;
    } = {},
  ) {
    this.#keepsRecords = options.keepsRecords ?? true;
    this.socket = new WebSocket(
      `${options.tls ? 'wss' : 'ws'}://${options.host ?? '127.0.0.1'}:${port}/v1`,
      options.protocol ?? 'millrace.v1',
      {
        ...options.tls,
        headers: options.headers ?? {},
      },
    );
    this.socket.on('message', (bytes: Buffer) => this.#onMessage(new Uint8Array(bytes)));
    this.socket.on('close', (code: number, reason: Buffer) => {
      this.closed = { code, reason: reason.toString() };
      this.#changed();
    });
    this.socket.on('error', () => this.#changed());
  }

  static async open(port: number, options: ConstructorParameters<typeof Client>[1] = {}): Promise<Client> {
    const client = new Client(port, options);
    await client.connected();
    await client.request({ hello: { version: 1, client: 'test' } });
    return client;
  }

  connected(): Promise<void> {
    return new Promise((resolve, reject) => {
      this.socket.once('open', () => resolve());
      this.socket.once('error', reject);
    });
  }

  #onMessage(bytes: Uint8Array): void {
    const decoded = decodeServerMessage(bytes);
    if (!decoded.ok) throw new Error(decoded.error);
    const message = decoded.value;
    if (message.body === 'push') this.#onPush(message.push);
    else this.messages.push(message);
    this.#waiting.get(message.requestId)?.(message);
    this.#waiting.delete(message.requestId);
    this.#changed();
  }

  #onPush({ partition, batches, baseOffset, nextOffset, leaderEpoch }: Extract<ServerMessage, { body: 'push' }>['push']): void {
    this.pushes += 1;
    if (!this.#keepsRecords) return;
    let at = 0;
    let next = baseOffset;
    while (at < batches.length) {
      const parsed = BatchHeader.parse(batches.subarray(at));
      if (!parsed.ok) throw new Error(parsed.error);
      const batch = batches.subarray(at, at + parsed.value.size);
      for (const record of parsed.value.isControl ? [] : iterateRecords(parsed.value, recordsOf(batch, parsed.value))) {
        if (!record.ok) throw new Error(record.error);
        this.records.push({ partition, offset: record.value.offset, value: Buffer.from(record.value.value ?? []).toString() });
      }
      next = offset(parsed.value.lastOffset + 1);
      at += parsed.value.size;
      if (at >= batches.length) this.epochs.push({ reported: leaderEpoch, stored: parsed.value.leaderEpoch });
    }
    if (next !== nextOffset) throw new Error(`push has next offset ${nextOffset} but its batches end at ${next}`);
  }

  #changed(): void {
    const watchers = this.#watchers;
    this.#watchers = [];
    for (const watcher of watchers) watcher();
  }

  /** Resolves when the condition holds. If it never does, the test's own timeout applies. */
  async until(condition: () => boolean): Promise<void> {
    while (!condition()) await new Promise<void>((resolve) => this.#watchers.push(resolve));
  }

  send(message: Body): void {
    this.socket.send(encodeClientMessage(message));
  }

  request(body: Body): Promise<ServerMessage> {
    const requestId = ++this.#requestId;
    const response = new Promise<ServerMessage>((resolve) => this.#waiting.set(requestId, resolve));
    this.send({ ...body, requestId });
    return response;
  }

  async produce(topic: string, batch: Uint8Array, partition = 0) {
    const reply = await this.request({ produce: { entries: [{ topic, partition, batch }] } });
    if (reply.body !== 'produce') throw new Error(JSON.stringify(reply));
    return reply.produce.results[0];
  }

  get values(): readonly string[] {
    return this.records.map(({ value }) => value);
  }

  events(): readonly string[] {
    return this.messages.flatMap((message) => (message.body === 'event' ? [message.event.what ?? ''] : []));
  }

  stall(): void {
    (this.socket as unknown as { _socket: { pause(): void } })._socket.pause();
  }

  resume(): void {
    (this.socket as unknown as { _socket: { resume(): void } })._socket.resume();
  }

  close(): void {
    this.socket.terminate();
  }
}
