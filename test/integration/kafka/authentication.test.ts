import { once } from 'node:events';
import { join } from 'node:path';
import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import { encodeRequest } from '@millrace/protocol/kafka/frames';
import { produce } from '@millrace/protocol/kafka/schema/00-produce';
import { fetch } from '@millrace/protocol/kafka/schema/01-fetch';
import { metadata } from '@millrace/protocol/kafka/schema/03-metadata';
import { apiVersions } from '@millrace/protocol/kafka/schema/18-api-versions';
import { saslAuthenticate, saslHandshake } from '@millrace/protocol/kafka/schema/login';
import { createTopics } from '@millrace/protocol/kafka/schema/topics';
import type { Principal, ScopeEntry } from '@millrace/protocol/security/principal';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { systemClock } from '../../../ts/broker/clock.js';
import { apiHandler } from '../../../ts/gateway/kafka/apis/handler.js';
import { handlers } from '../../../ts/gateway/kafka/apis/index.js';
import { type Identity, SecuredIdentity } from '../../../ts/gateway/kafka/authentication.js';
import { type ConnectionContext, decodeFrame, dispatch } from '../../../ts/gateway/kafka/dispatch.js';
import { saslMechanisms } from '../../../ts/model/config/login-config.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { defaultLoginSettings } from '../../support/gateway/settings.js';
import { SecuredListener } from '../../support/kafka/listener.js';
import { toWireBytes } from '../../support/kafka/messages.js';
import { authenticate, connectWith } from '../../support/kafka/sasl.js';
import { KafkaSocket } from '../../support/kafka/socket.js';
import { ScramClient } from '../../support/scram-client.js';
import { batchOf } from '../../support/store.js';

// Tests a listener that requires SASL authentication.

removeDirectoriesAfterwards();

const preAuthApis: readonly number[] = [apiVersions.key, saslHandshake.key, saslAuthenticate.key];
const tokenOf = (...parts: readonly string[]) => ({ authBytes: Buffer.from(parts.join('\0')) });
const validToken = tokenOf('', 'alice', 'secret');
const code = (name: keyof typeof kafkaErrors) => kafkaErrors[name].code;

let listener: SecuredListener;
beforeAll(async () => {
  listener = await SecuredListener.open(join(await newDirectory(), 'data'), { alice: 'secret', carol: 'other' });
});
afterAll(() => listener.close());

const connect = () => KafkaSocket.open(listener.address);

async function connectAs(token: { readonly authBytes: Uint8Array }) {
  const client = await connect();
  const handshake = await client.request(saslHandshake, 1, { mechanism: 'PLAIN' });
  expect(handshake).toEqual({ errorCode: 0, mechanisms: saslMechanisms });
  return { client, response: await client.request(saslAuthenticate, 2, token) };
}

function produced(topic: string) {
  const partitionData = [{ index: 0, records: batchOf(['a']) }];
  return { acks: -1, timeoutMs: 10_000, topicData: [{ name: topic, partitionData }] };
}

/** Runs `act`, waits for the connection to close and returns the logged reason. */
async function reasonOf(client: KafkaSocket, act: () => unknown): Promise<string | undefined> {
  listener.reasons.length = 0;
  const closed = new Promise((resolve) => client.socket.once('close', resolve));
  await act();
  await closed;
  await expect.poll(() => listener.reasons, { timeout: 30_000 }).not.toEqual([]);
  return listener.reasons.join(' / ');
}

test('closes an unauthenticated connection on any request other than ApiVersions and SASL', async () => {
  for (const { api } of handlers.values()) {
    const client = await connect();
    if (preAuthApis.includes(api.key)) continue;
    expect((await client.request(apiVersions, 3, {})).errorCode).toBe(0);
    // A request header with no client id and no tagged fields.
    const header = Buffer.alloc(15);
    header.writeInt32BE(11);
    header.writeInt16BE(api.key, 4);
    header.writeInt16BE(api.served[1], 6);
    expect(await reasonOf(client, () => client.socket.write(header))).toBe(
      `unexpected ${api.name} request before authentication`,
    );
  }
  expect(listener.fastPathCount).toBe(0);
});

test('serves an authenticated client and uses the fast path for eligible requests', async () => {
  const { client, response } = await connectAs(validToken);
  expect(response).toMatchObject({ errorCode: 0, errorMessage: null });
  const topics = [{ name: 'own', numPartitions: 1, replicationFactor: 1, assignments: [], configs: [] }];
  expect((await client.request(createTopics, 5, { topics })).topics[0]?.errorCode).toBe(0);
  for (let round = 1; round <= 2; round++) {
    const { responses } = await client.request(produce, 9, produced('own'));
    expect(responses[0]?.partitionResponses[0]?.errorCode).toBe(0);
    expect(listener.fastPathCount).toBe(round);
  }
  expect(await client.request(saslHandshake, 0, { mechanism: 'PLAIN' })).toEqual({
    errorCode: code('ILLEGAL_SASL_STATE'),
    mechanisms: [],
  });
  client.close();
});

test('serves requests pipelined right after the SASL token in order', async () => {
  const client = await connect();
  const [handshake, token, described, stored] = await Promise.all([
    client.request(saslHandshake, 1, { mechanism: 'PLAIN' }),
    client.request(saslAuthenticate, 2, validToken),
    client.request(metadata, 9, { topics: [] }),
    client.request(produce, 9, produced('nowhere')),
  ]);
  expect([handshake.errorCode, token.errorCode, described.brokers.length, stored.responses.length]).toEqual([0, 0, 1, 1]);
  client.close();
});

test.each([
  ['a wrong password', tokenOf('', 'alice', 'Secret')],
  ['an unknown user', tokenOf('', 'bob', 'secret')],
  ['a user named after an Object.prototype property', tokenOf('', 'constructor', '')],
  ['a password with a trailing NUL', tokenOf('', 'alice', 'secret', '')],
  ['bytes that are not UTF-8', { authBytes: Buffer.from('\0alice\0secret\xff', 'latin1') }],
  ['a missing password', tokenOf('', 'alice')],
  ['nothing', tokenOf('')],
])('rejects %s and closes the connection', async (_, token) => {
  listener.reasons.length = 0;
  const { client, response } = await connectAs(token);
  expect(response.errorCode).toBe(code('SASL_AUTHENTICATION_FAILED'));
  if (!client.isClosed) await once(client.socket, 'close');
  expect(listener.reasons).toEqual(['Authentication failed: Invalid username or password']);
});

test('rejects an unsupported mechanism, a token without a handshake, and a second handshake', async () => {
  const gssapiClient = await connect();
  const reason = await reasonOf(gssapiClient, async () => {
    const response = await gssapiClient.request(saslHandshake, 1, { mechanism: 'GSSAPI' });
    expect(response).toEqual({ errorCode: code('UNSUPPORTED_SASL_MECHANISM'), mechanisms: saslMechanisms });
  });
  expect(reason).toBe('unsupported SASL mechanism GSSAPI');
  const client = await connect();
  expect((await client.request(saslAuthenticate, 2, validToken)).errorCode).toBe(code('ILLEGAL_SASL_STATE'));
  expect((await client.request(saslHandshake, 1, { mechanism: 'PLAIN' })).errorCode).toBe(0);
  expect((await client.request(saslHandshake, 1, { mechanism: 'PLAIN' })).errorCode).toBe(code('ILLEGAL_SASL_STATE'));
  expect(await reasonOf(client, () => client.request(metadata, 9, { topics: [] }).catch(() => undefined))).toContain(
    'Metadata request before',
  );
});

test('passes the authenticated principal to handlers', async () => {
  const seen: (Principal | undefined)[] = [];
  const handler = apiHandler(metadata, ({ identity }) => void seen.push(identity.principal));
  const identity: Identity = new SecuredIdentity(
    'SASL_PLAINTEXT',
    { host: '10.0.0.1', isTls: false, certificate: undefined },
    { authenticator: listener.operations.authenticator, settings: defaultLoginSettings, clock: systemClock() },
    { onPrincipal: () => undefined, onEnd: () => expect.fail() },
  );
  const frame = toWireBytes(encodeRequest(metadata, 9, { correlationId: 1, clientId: null }, { topics: [] })).subarray(4);
  const dispatchFrame = () => {
    const context = { identity } as ConnectionContext;
    return dispatch(context, decodeFrame(new Map([[metadata.key, handler]]), frame), () => expect.fail(), expect.fail);
  };
  expect(dispatchFrame()).toContain('before authentication');
  identity.sasl?.handshake('PLAIN', false);
  expect(dispatchFrame()).toContain('before authentication');
  const checked = new Promise((resolve) => identity.sasl?.token(validToken.authBytes, resolve));
  expect(dispatchFrame()).toContain('before authentication');
  await checked;
  expect(dispatchFrame()).toBeUndefined();
  expect(seen).toEqual([{ name: 'User:alice', host: '10.0.0.1' }]);
  identity.close();
});

const origin = { protocol: 'http', request: 'test' } as const;
const admin = { ...origin, principal: { name: 'User:admin', host: '127.0.0.1' } };
const alice = { mechanism: 'PLAIN', name: 'alice', secret: 'secret' } as const;
const served = async (client: KafkaSocket) => (await client.request(metadata, 9, { topics: [] })).brokers.length === 1;

async function tokenFor(name: string, password: string, lifetimeMs: number, scope?: readonly ScopeEntry[]): Promise<string> {
  const { authenticator } = listener.operations;
  const login = await authenticator.password({ protocol: 'http', host: '127.0.0.1' }, name, password);
  const issued = login.ok ? await authenticator.issueToken(login.value, origin, { lifetimeMs, scope, allowKafka: true }) : login;
  return issued.ok ? issued.value.token : expect.fail(issued.error.error);
}

test.each(saslMechanisms)('logs in with %s, and again on the same connection', async (mechanism) => {
  const isToken = mechanism === 'OAUTHBEARER';
  const credentials = { ...alice, mechanism, secret: isToken ? await tokenFor('alice', 'secret', 600_000) : 'secret' };
  const client = await connectWith(listener.address, credentials);
  const { errorCode, sessionLifetimeMs } = await authenticate(client, credentials);
  expect([errorCode, Math.ceil(sessionLifetimeMs / 400_000)]).toEqual([0, isToken ? 2 : 0]);
  expect(await served(client)).toBe(true);
  client.close();
});

test('accepts the user’s own authorization id, and rejects another', async () => {
  const own = await connectAs(tokenOf('alice', 'alice', 'secret'));
  const other = await connectAs(tokenOf('carol', 'alice', 'secret'));
  expect([own.response.errorCode, other.response.errorCode]).toEqual([0, code('SASL_AUTHENTICATION_FAILED')]);
  own.client.close();
  if (!other.client.isClosed) await once(other.client.socket, 'close');
});

test('closes a connection that re-authenticates as another user or with another mechanism', async () => {
  const [first, second] = [await connectWith(listener.address, alice), await connectWith(listener.address, alice)];
  expect(await reasonOf(first, () => authenticate(first, { ...alice, name: 'carol', secret: 'other' }))).toContain(
    'another user',
  );
  const reason = await reasonOf(second, () => second.request(saslHandshake, 1, { mechanism: 'SCRAM-SHA-256' }));
  expect(reason).toBe('unsupported SASL mechanism SCRAM-SHA-256');
});

test('exchanges raw tokens after handshake version 0, and disconnects on a wrong password', async () => {
  const exchange = async (client: KafkaSocket, password: string) => {
    const scram = new ScramClient('SCRAM-SHA-512', 'alice', password);
    const send = async (message: string) => Buffer.from(await client.roundTrip(Buffer.from(message))).toString();
    expect((await client.request(saslHandshake, 0, { mechanism: 'SCRAM-SHA-512' })).errorCode).toBe(0);
    expect(await send(scram.final(await send(scram.first)))).toBe(scram.expected);
  };
  const client = await connect();
  await exchange(client, 'secret');
  expect(await served(client)).toBe(true);
  client.close();
  await expect(exchange(await connect(), 'wrong')).rejects.toThrow('the connection is closed');
});

test('does not serve a produce request pipelined after a wrong password', async () => {
  const topic = { name: 'guarded', partitions: 1, configs: {} };
  expect((await listener.operations.commands.createTopic(topic, false)).ok).toBe(true);
  const client = await connect();
  const results = await Promise.allSettled([
    client.request(saslHandshake, 1, { mechanism: 'PLAIN' }),
    client.request(saslAuthenticate, 2, tokenOf('', 'alice', 'wrong')),
    client.request(produce, 9, produced('guarded')),
  ]);
  expect(results.map(({ status }) => status)).toEqual(['fulfilled', 'fulfilled', 'rejected']);
  const owner = await connectWith(listener.address, alice);
  expect((await owner.request(produce, 9, produced('guarded'))).responses[0]?.partitionResponses[0]?.baseOffset).toBe(0);
  owner.close();
});

test('limits the size and the number of requests until the login', async () => {
  const large = { clientSoftwareName: 'x'.repeat(20_000), clientSoftwareVersion: 'y'.repeat(20_000) };
  const [oversized, chatty] = [await connect(), await connect()];
  expect(await reasonOf(oversized, () => oversized.request(apiVersions, 3, large).catch(() => undefined))).toContain(
    'sasl.server.max.receive.size',
  );
  const flood = (client: KafkaSocket) => Promise.allSettled(Array.from({ length: 20 }, () => client.request(apiVersions, 3, {})));
  expect(await reasonOf(chatty, () => flood(chatty))).toBe('too many requests before authentication');
  const client = await connectWith(listener.address, alice);
  await flood(client);
  expect((await client.request(apiVersions, 3, large)).errorCode).toBe(0);
  client.close();
});

test('does not log the bytes of an oversized token', async () => {
  const client = await connect();
  await client.request(saslHandshake, 0, { mechanism: 'PLAIN' });
  const token = Buffer.from(`\0a\0hunter2${'x'.repeat(40_000)}`);
  expect(await reasonOf(client, () => client.roundTrip(token).catch(() => undefined))).toBe(
    'request exceeds sasl.server.max.receive.size before the login',
  );
});

/** Starts a fetch that would wait for ten minutes, and returns once the fast path has it. */
async function parkFetch(client: KafkaSocket, topic: string): Promise<{ readonly outcome: Promise<unknown> }> {
  await listener.operations.commands.createTopic({ name: topic, partitions: 1, configs: {} }, false);
  const count = listener.fastPathCount;
  const topics = [{ topic, partitions: [{ partition: 0, fetchOffset: 0, partitionMaxBytes: 1000 }] }];
  const outcome = client.request(fetch, 12, { maxWaitMs: 600_000, minBytes: 1, topics }).catch((error: Error) => error.message);
  await expect.poll(() => listener.fastPathCount, { timeout: 30_000 }).toBe(count + 1);
  return { outcome };
}

test('deleting a user closes its connections, even one that only waits for a fetch, and no others', async () => {
  await listener.operations.users.create(admin, 'dave', 'word');
  const byPassword = await connectWith(listener.address, { mechanism: 'SCRAM-SHA-256', name: 'dave', secret: 'word' });
  const byToken = await connectWith(listener.address, {
    mechanism: 'OAUTHBEARER',
    secret: await tokenFor('dave', 'word', 600_000),
  });
  const other = await connectWith(listener.address, alice);
  const { outcome } = await parkFetch(byPassword, 'deleted-user');
  expect(await reasonOf(byToken, () => listener.operations.users.delete(admin, 'dave'))).toBe(
    'the user was deleted / the user was deleted',
  );
  expect(await outcome).toBe('the connection is closed');
  expect(await served(other)).toBe(true);
  other.close();
});

test('a token with another scope cannot keep the requests of an earlier one alive', async () => {
  const reading = async (resourceName: string) => {
    const scope = [{ resourceType: 'topic', patternType: 'literal', resourceName, operation: 'read' }] as const;
    return { mechanism: 'OAUTHBEARER', secret: await tokenFor('alice', 'secret', 600_000, scope) } as const;
  };
  const client = await connectWith(listener.address, await reading('wide'));
  expect((await authenticate(client, await reading('wide'))).errorCode).toBe(0);
  listener.reasons.length = 0;
  await authenticate(client, await reading('narrow')).catch(() => undefined);
  expect(await served(client).catch(() => false)).toBe(false);
  expect(listener.reasons).toEqual(['the new token has another scope; the client must reconnect']);
});

test('an expired token closes the connection, unless the client has re-authenticated with a newer one', async () => {
  const token = (secret: string) => ({ mechanism: 'OAUTHBEARER', secret }) as const;
  // The clock stands still 50 ms before the short token expires.
  const wallClock = vi.spyOn(Date, 'now').mockReturnValue(Math.floor(Date.now() / 1000) * 1000 - 50);
  onTestFinished(() => wallClock.mockRestore());
  const [long, short] = [await tokenFor('alice', 'secret', 600_000), await tokenFor('alice', 'secret', 1)];
  const [renewed, expiring] = await Promise.all([
    connectWith(listener.address, token(short)),
    connectWith(listener.address, token(short)),
  ]);
  expect((await authenticate(renewed, token(long))).errorCode).toBe(0);
  listener.reasons.length = 0;
  const { outcome } = await parkFetch(expiring, 'expired-token');
  wallClock.mockRestore();
  expect(await outcome).toBe('the connection is closed');
  expect(await served(renewed)).toBe(true);
  expect(listener.reasons).toEqual(['the session has expired']);
  renewed.close();
});
