import { once } from 'node:events';
import * as http from 'node:http';
import * as https from 'node:https';
import { connect, type Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';
import type protobuf from 'protobufjs';
import { WebSocket } from 'ws';
import type { HostileRequest, KafkaCodec } from './requests.js';

export interface Victim {
  /** `HOST:PORT`. */
  readonly kafka: string;
  readonly url: string;
  /** Set if the listeners use TLS. */
  readonly ca?: string | undefined;
}

export type Credentials = { readonly username: string; readonly password: string } | { readonly token: string } | undefined;

/** The size of the response, or `closed` if the node closed the connection instead. */
export type Outcome = number | 'closed';

/** One request at a time on one connection. */
interface Channel {
  isClosed: boolean;
  send(bytes: Uint8Array): Promise<Outcome>;
  close(): void;
}

/** Sends encoded requests without decoding the responses, and connects again whenever the node has closed its connection. */
export class Attacker {
  readonly #victim: Victim;
  readonly #credentials: Credentials;
  readonly #codec: KafkaCodec;
  readonly #clientMessage: protobuf.Type;
  readonly #channels = new Map<string, Channel>();
  readonly #agent: http.Agent;

  constructor(victim: Victim, credentials: Credentials, codec: KafkaCodec, clientMessage: protobuf.Type) {
    this.#victim = victim;
    this.#credentials = credentials;
    this.#codec = codec;
    this.#clientMessage = clientMessage;
    this.#agent =
      victim.ca === undefined ? new http.Agent({ keepAlive: true }) : new https.Agent({ keepAlive: true, ca: victim.ca });
  }

  async send(
    protocol: HostileRequest['protocol'],
    { bytes, target = '' }: ReturnType<HostileRequest['encode']>,
  ): Promise<Outcome> {
    if (protocol === 'http') return this.#sendHttp(target, bytes);
    let channel = this.#channels.get(protocol);
    if (channel?.isClosed !== false) channel = await (protocol === 'kafka' ? this.#openKafka() : this.#openWebSocket());
    this.#channels.set(protocol, channel);
    return channel.send(bytes);
  }

  /** The next request uses a new connection. */
  close(): void {
    for (const channel of this.#channels.values()) channel.close();
    this.#channels.clear();
    this.#agent.destroy();
  }

  async #openKafka(): Promise<Channel> {
    const { kafka, ca } = this.#victim;
    const [host = '', port] = kafka.split(':');
    const socket = (ca === undefined ? connect(Number(port), host) : connectTls({ host, port: Number(port), ca })).setNoDelay();
    await once(socket, 'connect');
    const channel = kafkaChannel(socket);
    const given = this.#credentials;
    if (given === undefined) return channel;
    const call = (name: string, value: object) => {
      const api = this.#codec.apis.find((each) => each.name === name) as KafkaCodec['apis'][number];
      return channel.send(this.#codec.encodeRequest(api, 1, { correlationId: 0, clientId: 'hostile' }, value as never).bytes);
    };
    const text = 'token' in given ? `n,,\x01auth=Bearer ${given.token}\x01\x01` : `\0${given.username}\0${given.password}`;
    await call('SaslHandshake', { mechanism: 'token' in given ? 'OAUTHBEARER' : 'PLAIN' });
    await call('SaslAuthenticate', { authBytes: Buffer.from(text) });
    return channel;
  }

  async #openWebSocket(): Promise<Channel> {
    const { url, ca } = this.#victim;
    const socket = new WebSocket(`${url.replace('http', 'ws')}/v1`, 'millrace.v1', { ...(ca && { ca }), maxPayload: 1 << 30 });
    await once(socket, 'open');
    const channel = webSocketChannel(socket, this.#encode({ requestId: 2, ping: {} }));
    const given = this.#credentials;
    await channel.send(
      this.#encode({
        requestId: 1,
        hello: { version: 1, credentials: given && ('token' in given ? given : { password: given }) },
      }),
    );
    return channel;
  }

  #encode(message: object): Uint8Array {
    return this.#clientMessage.encode(message).finish();
  }

  #sendHttp(target: string, body: Uint8Array): Promise<Outcome> {
    const [method, path] = target.split(' ');
    const given = this.#credentials;
    const authorization =
      given && ('token' in given ? `Bearer ${given.token}` : `Basic ${btoa(`${given.username}:${given.password}`)}`);
    const headers = {
      'content-type': 'application/json',
      'content-length': body.length,
      ...(authorization && { authorization }),
    };
    return new Promise((resolve) => {
      const { request } = this.#victim.ca === undefined ? http : https;
      let size = 0;
      const sent = request(this.#victim.url + path, { method, headers, agent: this.#agent }, (response) => {
        response.on('data', (chunk: Buffer) => (size += chunk.length)).on('close', () => resolve(size));
      });
      sent.on('error', () => resolve('closed')).end(body);
    });
  }
}

function kafkaChannel(socket: Socket): Channel {
  let resolve: (outcome: Outcome) => void = () => undefined;
  let [prefix, receivedSize] = [Buffer.alloc(0), 0];
  const channel: Channel = {
    isClosed: false,
    send: (bytes) =>
      new Promise((onOutcome) => {
        [resolve, prefix, receivedSize] = [onOutcome, Buffer.alloc(0), 0];
        if (channel.isClosed) resolve('closed');
        else socket.write(bytes);
      }),
    close: () => socket.destroy(),
  };
  socket.on('data', (chunk: Buffer) => {
    if (prefix.length < 4) prefix = Buffer.concat([prefix, chunk.subarray(0, 4)]);
    receivedSize += chunk.length;
    if (prefix.length >= 4 && receivedSize >= 4 + prefix.readInt32BE()) resolve(receivedSize);
  });
  onEnd(socket, channel, () => resolve('closed'));
  return channel;
}

/** A response to request 1 starts with these bytes. */
const isResponse = (bytes: Buffer) => bytes[0] === 8 && bytes[1] === 1;

function webSocketChannel(socket: WebSocket, ping: Uint8Array): Channel {
  let resolve: (outcome: Outcome) => void = () => undefined;
  const channel: Channel = {
    isClosed: false,
    send: (bytes) =>
      new Promise((onOutcome) => {
        resolve = onOutcome;
        if (channel.isClosed) return resolve('closed');
        socket.send(bytes);
        // A message without a request ID has no response, so a ping stands in for it.
        if (!isResponse(Buffer.from(bytes.subarray(0, 2)))) socket.send(ping);
      }),
    close: () => socket.terminate(),
  };
  socket.on('message', (bytes: Buffer) => {
    if (bytes[0] === 8 && bytes[1] !== 0) resolve(bytes.length);
  });
  onEnd(socket, channel, () => resolve('closed'));
  return channel;
}

function onEnd(socket: Socket | WebSocket, channel: Channel, callback: () => void): void {
  const emitter: NodeJS.EventEmitter = socket;
  emitter
    .on('error', () => undefined)
    .on('close', () => {
      channel.isClosed = true;
      callback();
    });
}
