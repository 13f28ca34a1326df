// Clients that connect from a chosen loopback address, such as 127.0.0.2.

import { once } from 'node:events';
import http from 'node:http';
import https from 'node:https';
import { connect, type Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';
import { onTestFinished } from 'vitest';

export const upgradeHeaders = {
  upgrade: 'websocket',
  connection: 'Upgrade',
  'sec-websocket-key': 'dGhlIHNhbXBsZSBub25jZQ==',
  'sec-websocket-version': '13',
  'sec-websocket-protocol': 'millrace.v1',
};

/** Opens a TCP connection, which lasts until the test ends. */
export async function socketFrom(localAddress: string, url: string): Promise<Socket> {
  const { hostname: host, port } = new URL(url.replace(/^(\w+:\/\/)?/, 'tcp://'));
  const socket = connect({ host, port: Number(port), localAddress });
  onTestFinished(() => void socket.destroy());
  await once(socket, 'connect');
  return socket.on('error', () => undefined);
}

/** Like `socketFrom`, with a TLS handshake. */
export async function tlsFrom(localAddress: string, url: string): Promise<Socket> {
  const socket = connectTls({ socket: await socketFrom(localAddress, url), rejectUnauthorized: false });
  await once(socket, 'secureConnect');
  return socket.on('error', () => undefined);
}

/** Sends a GET on a new connection, which the client keeps open until the test ends. The status is 0 if it was closed instead. */
export function getFrom(localAddress: string, url: string, headers: http.OutgoingHttpHeaders = {}) {
  const { Agent, request } = url.startsWith('https') ? https : http;
  const agent = new Agent({ keepAlive: true, localAddress, rejectUnauthorized: false });
  const sent = request(url, { agent, headers });
  const close = () => void sent.socket?.destroy();
  onTestFinished(close);
  return new Promise<{ readonly status: number; readonly text: string; close(): void }>((resolve) => {
    const finish = (status: number, text = '') => resolve({ status, text, close });
    sent.on('error', () => finish(0));
    sent.on('upgrade', (_, socket) => {
      socket.on('error', close);
      finish(101);
    });
    sent.on('response', async (reply) => finish(reply.statusCode ?? 0, Buffer.concat(await reply.toArray()).toString())).end();
  });
}
