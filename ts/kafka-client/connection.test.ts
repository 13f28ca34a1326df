import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { systemClock } from '@millrace/common/clock';
import { encodeResponse } from '@millrace/protocol/kafka/frames';
import { apiVersions } from '@millrace/protocol/kafka/schema/18-api-versions';
import { expect, onTestFinished, test } from 'vitest';
import { SourceCluster } from './cluster.js';
import { logIn } from './sasl.js';

const versions = (correlationId: number, maxVersion: number) =>
  encodeResponse(apiVersions, 0, correlationId, { errorCode: 0, apiKeys: [{ apiKey: 3, minVersion: 0, maxVersion }] }).bytes;

/** Requests metadata from a server that sends `bytes` in response to anything. */
async function metadataFrom(bytes: Uint8Array, clock = systemClock) {
  const server = createServer((socket) => socket.on('error', () => undefined).on('data', () => socket.write(bytes)));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  return new SourceCluster({ bootstrap: [`127.0.0.1:${(server.address() as AddressInfo).port}`] }, clock).metadata();
}

test.each([
  ['a huge frame', Buffer.from('7fffffff', 'hex'), /frame of 2147483647 bytes/],
  ['HTTP', Buffer.from('HTTP/1.1 400 Bad Request'), /it is an HTTP server/],
  ['a huge array', Buffer.from('0000000a0000000100007fffffff', 'hex'), /array declares/],
  ['a wrong correlation ID', versions(9, 12), /wrong correlation ID/],
  ['the versions of Kafka 2.0', versions(1, 6), /needs Kafka 2.1 or later/],
])('a source that sends %s is rejected', async (_, bytes, message) => {
  await expect(metadataFrom(bytes)).rejects.toThrow(message);
});

test('a source that stays silent times out', async () => {
  const impatient = { ...systemClock, after: (_: number, callback: () => void) => systemClock.after(0, callback) };
  await expect(metadataFrom(new Uint8Array(0), impatient)).rejects.toThrow(/no response to ApiVersions/);
});

test.each([
  ['r=other,s=c2FsdA==,i=4096', /challenge is invalid/],
  ['r=NONCE1,s=c2FsdA==,i=1', /1 iterations/],
  ['r=NONCE1,s=c2FsdA==,i=999999999', /999999999 iterations/],
  ['r=NONCE1,s=c2FsdA==,i=4096', /did not prove/],
])('SCRAM fails against an impostor whose challenge is %s', async (challenge, message) => {
  const respond = async (sent: string) =>
    sent.startsWith('n,,') ? challenge.replace('NONCE', sent.split('r=')[1] ?? '') : 'v=AAAA';
  await expect(logIn({ mechanism: 'SCRAM-SHA-256', username: 'a', password: 'b' }, 0, respond)).rejects.toThrow(message);
});
