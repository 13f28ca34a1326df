import { once } from 'node:events';
import { join } from 'node:path';
import { Duplex } from 'node:stream';
import { type ConnectionOptions, connect } from 'node:tls';
import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import { encodeRequest } from '@millrace/protocol/kafka/frames';
import { metadata } from '@millrace/protocol/kafka/schema/03-metadata';
import { createTopics } from '@millrace/protocol/kafka/schema/topics';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { TestAuthority } from '../../support/certificates.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { toWireBytes } from '../../support/kafka/messages.js';
import { authenticate } from '../../support/kafka/sasl.js';
import { connectTo, KafkaSocket } from '../../support/kafka/socket.js';
import { killAll, type RunningNode, startNode } from '../../support/node-process.mjs';
import { password, securityOptions } from '../../support/security/secured-node.js';
import { connectWithTls, rejectionOf } from '../../support/tls-clients.js';

// Which principal a Kafka connection has on the TLS listeners. The anonymous user is a super user here, so that a connection
// which loses its identity gains rights.

removeDirectoriesAfterwards();
afterAll(killAll);

const authority = new TestAuthority();
const { ca } = authority;
const [operator, visitor] = ['operator', 'visitor'].map((subject) => ({ ca, ...authority.issue({ subject }) }));
const denied = kafkaErrors.TOPIC_AUTHORIZATION_FAILED.code;
let node: RunningNode;

beforeAll(async () => {
  const directory = await newDirectory();
  const superUsers = 'User:admin;User:CN=operator;User:ANONYMOUS';
  node = await startNode(join(directory, 'data'), [
    ...(await securityOptions()).map((option) => (option === 'User:admin' ? superUsers : option)),
    ...['--kafka', 'SSL://127.0.0.1:0,SASL_SSL://127.0.0.1:0', '--ssl-client-auth', 'requested'],
    ...['--listener-name-sasl-ssl-ssl-client-auth', 'required', ...authority.writeFiles(directory)],
  ]);
});

const creating = (name: string) => ({ topics: [{ name, numPartitions: 1, replicationFactor: 1, assignments: [], configs: [] }] });
const create = async (client: KafkaSocket, name: string) =>
  (await client.request(createTopics, 7, creating(name))).topics[0]?.errorCode;
const open = async (listener: number, options: ConnectionOptions = { ca }) =>
  new KafkaSocket(await connectWithTls(node.listeners[listener] ?? '', options));

test('on an SSL listener, the principal is the subject of the certificate, or anonymous without one', async () => {
  expect(await create(await open(0, operator), 'by-operator')).toBe(0);
  expect(await create(await open(0, visitor), 'by-visitor')).toBe(denied);
  expect(await create(await open(0), 'by-anonymous')).toBe(0);
});

test('on a SASL_SSL listener, a required certificate only admits the client, and SASL names the principal', async () => {
  expect(await rejectionOf(node.listeners[1] ?? '', { ca })).toMatch(/CERTIFICATE_REQUIRED/);
  await expect(create(await open(1, operator), 'without-login')).rejects.toThrow('closed');
  for (const [certificate, name, code] of [
    [operator, 'alice', denied],
    [visitor, 'admin', 0],
  ] as const) {
    const client = await open(1, certificate);
    await authenticate(client, { mechanism: 'PLAIN', name, secret: password });
    expect(await create(client, `by-${name}`)).toBe(code);
  }
});

test('a request is not served anonymously if its connection closes in the tick that completes the handshake', async () => {
  // Holds back everything after the ClientHello, to send the rest of the handshake, a request and garbage in one packet.
  const [socket, held] = [await connectTo(node.kafka), [] as Buffer[]];
  const transport = new Duplex({
    read: () => undefined,
    write: (chunk: Buffer, _, done) => {
      if (socket.bytesWritten === 0) socket.write(chunk);
      else held.push(chunk);
      done();
    },
  });
  socket.on('data', (bytes) => transport.push(bytes));
  const client = connect({ socket: transport, servername: 'localhost', ...visitor }).on('error', () => undefined);
  await once(client, 'secureConnect');
  const request = toWireBytes(encodeRequest(createTopics, 7, { correlationId: 1, clientId: '' }, creating('smuggled')));
  await new Promise((resolve) => client.write(Buffer.concat([request, Buffer.alloc(4, 0xff)]), resolve));
  socket.write(Buffer.concat(held));
  await once(socket, 'close');
  // Commands are applied in order, so the smuggled topic would exist by the time this one does.
  const observer = await open(0, operator);
  expect(await create(observer, 'afterwards')).toBe(0);
  const { topics } = await observer.request(metadata, 9, { topics: null });
  expect(topics.map(({ name }) => name)).not.toContain('smuggled');
});
