// Hostile visitors, and addresses that never log in. Each repeats one attack until the process ends or its time is up, and
// reconnects when it is closed. They pause between rounds, because they share the machine with their victims.

import { randomUUID } from 'node:crypto';
import { connect, type Socket } from 'node:net';
import { connect as connectTls, createSecureContext } from 'node:tls';
import type { ClientMessage } from '@millrace/protocol/proto/generated/messages';
import { type Draft, encodeClientMessage } from '@millrace/protocol/proto/messages';
import { WebSocket } from 'ws';
import { sleep } from '../../harness/scenario.js';
import { serveParent } from './child.js';

interface Plan {
  readonly tokens: readonly string[];
  readonly addressesCount: number;
  readonly gatewayPorts: readonly number[];
  readonly kafkaPorts: readonly number[];
}

interface Victim {
  readonly socket: WebSocket;
  /** The connection below the WebSocket. */
  readonly stream: Socket;
  send(count: number, messageOf: (id: number) => Draft<ClientMessage>): void;
}

const secondsMax = 600;
const roundMs = 2000;
/** Together, 300 addresses then want more connections than a node with 20,000 open files keeps for logins. */
const connectionsPerAddress = 30;
const host = '127.0.0.1';
const shared = { secureContext: createSecureContext({ ecdhCurve: 'X25519' }) };
const ignore = () => undefined;

const subscribe = (subscriptionId: number, topic: string, more: object = {}) => ({
  subscribe: { subscriptionId, topic, start: { beginning: {} }, credit: 1 << 26, tagPushes: true, ...more },
});
const largeFilter = {
  keys: { keys: Array.from({ length: 400 }, (_, index) => Buffer.from(String(index))) },
  headers: Array.from({ length: 8 }, (_, index) => ({ name: Buffer.from(`h${index}`), value: Buffer.from('v') })),
};

/** Each has the number of connections that its token opens. */
const attacks: readonly (readonly [number, (victim: Victim) => unknown])[] = [
  [2, ({ send }) => send(4, (id) => subscribe(id, 'prices', { filter: largeFilter }))],
  [
    1,
    ({ send }) =>
      send(130, (id) => ({
        openTable: { subscriptionId: id, topic: 'prices', intervalMs: 60_000 - (id % 1000), credit: 1 << 20 },
      })),
  ],
  [1, ({ send }) => send(100, () => ({ getRecord: { topic: 'prices', key: Buffer.from(randomUUID()) } }))],
  [1, ({ send }) => send(300, () => ({ fetch: { topic: 'prices', minBytes: 1 << 20, maxWaitMs: 30_000 } }))],
  [1, ({ send }) => send(100, (timestampMs) => ({ listOffsets: { topic: 'archive', at: { timestampMs } } }))],
  [1, ({ send }) => send(1000, () => ({ ping: {} }))],
  // Asks for a large topic, and never reads.
  [16, ({ send, socket }) => [send(1, (id) => subscribe(id, 'archive')), socket.pause()]],
  // Starts a frame of 65,535 bytes, or a fragmented message, and never ends it.
  [16, ({ stream }) => stream.write(Buffer.from([0x82, 0xfe, 0xff, 0xff, 0, 0, 0, 0]))],
  [16, ({ socket }) => socket.send(Buffer.alloc(10_000), { fin: false })],
  [20, ignore],
];

/** The first two keep a connection open and silent, before and in the middle of its TLS handshake. */
const anonymousAttacks: readonly ((options: { host: string; port: number; localAddress: string }) => Socket)[] = [
  connect,
  (options) => writing(connect(options), Buffer.from([0x16, 3, 1, 0x10, 0])),
  (options) => writing(connectTls({ ...options, ...shared }), Buffer.from('GET /healthz HTTP/1.1\r\n')),
];

function writing(socket: Socket, bytes: Buffer): Socket {
  socket.write(bytes);
  return socket;
}

async function reconnecting(open: () => NodeJS.EventEmitter): Promise<never> {
  for (await sleep(Math.random() * roundMs); ; await sleep(Math.random() * 4 * roundMs))
    await new Promise((resolve) => open().on('error', ignore).on('close', resolve));
}

function attackAsVisitor(port: number, localAddress: string, token: string, attack: (victim: Victim) => unknown): WebSocket {
  const socket = new WebSocket(`wss://${host}:${port}/v1`, 'millrace.v1', { localAddress, ...shared });
  let requestId = 0;
  const send: Victim['send'] = (count, messageOf) => {
    for (let left = count; left > 0; left--) socket.send(encodeClientMessage({ ...messageOf(++requestId), requestId }));
  };
  socket.on('open', () => send(1, () => ({ hello: { version: 1, credentials: { token } } })));
  return socket.on('upgrade', ({ socket: stream }) =>
    socket.once('message', async () => {
      for (; socket.readyState === WebSocket.OPEN; await sleep(roundMs)) {
        stream.cork();
        attack({ socket, stream, send });
        stream.uncork();
      }
    }),
  );
}

const nth = <T>(items: readonly T[], index: number) => items[index % items.length] as T;

const attackers = {
  start({ tokens, addressesCount, gatewayPorts, kafkaPorts }: Plan) {
    setTimeout(() => process.exit(1), secondsMax * 1000);
    for (const [index, token] of tokens.entries()) {
      const [count, attack] = nth(attacks, index);
      for (let left = count; left > 0; left--)
        void reconnecting(() => attackAsVisitor(nth(gatewayPorts, index), `127.2.0.${1 + index}`, token, attack));
    }
    for (let address = 0; address < addressesCount; address++) {
      const localAddress = `127.3.${address >> 7}.${1 + (address & 127)}`;
      void reconnecting(() => attackAsVisitor(nth(gatewayPorts, address), localAddress, 'forged', ignore));
      // Most connections go to the first node, whose pools they then exceed.
      const ports = [gatewayPorts, kafkaPorts].map((all) => nth(all, address % 5 === 0 ? address : 0));
      for (let index = 0; index < connectionsPerAddress; index++)
        void reconnecting(() =>
          nth(anonymousAttacks, index === 0 ? 2 : (index >> 1) % 2)({ host, port: nth(ports, index), localAddress }).resume(),
        );
    }
  },
};

export type Attackers = typeof attackers;
serveParent(attackers);
