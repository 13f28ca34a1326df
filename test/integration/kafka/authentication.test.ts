import { once } from 'node:events';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { apiHandler } from '../../../ts/gateway/kafka/apis/handler.js';
import { handlers } from '../../../ts/gateway/kafka/apis/index.js';
import { Identity, type Principal } from '../../../ts/gateway/kafka/authentication.js';
import { type ConnectionContext, dispatch } from '../../../ts/gateway/kafka/dispatch.js';
import { kafkaErrors } from '../../../ts/wire/kafka/error-codes.js';
import { encodeRequest } from '../../../ts/wire/kafka/frames.js';
import { Reader } from '../../../ts/wire/kafka/reader.js';
import { produce } from '../../../ts/wire/kafka/schema/00-produce.js';
import { metadata } from '../../../ts/wire/kafka/schema/03-metadata.js';
import { saslHandshake } from '../../../ts/wire/kafka/schema/17-sasl-handshake.js';
import { apiVersions } from '../../../ts/wire/kafka/schema/18-api-versions.js';
import { createTopics } from '../../../ts/wire/kafka/schema/19-create-topics.js';
import { saslAuthenticate } from '../../../ts/wire/kafka/schema/36-sasl-authenticate.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { SecuredListener } from '../../support/kafka/listener.js';
import { toWireBytes } from '../../support/kafka/messages.js';
import { plainAuthentication } from '../../support/kafka/plain.js';
import { KafkaSocket } from '../../support/kafka/socket.js';
import { batchOf } from '../../support/store.js';

// Tests a listener that requires SASL authentication.

removeDirectoriesAfterwards();

const authentication = plainAuthentication({ alice: 'secret' });
const preAuthApis: readonly number[] = [apiVersions.key, saslHandshake.key, saslAuthenticate.key];
const tokenOf = (...parts: readonly string[]) => ({ authBytes: Buffer.from(parts.join('\0')) });
const validToken = tokenOf('', 'alice', 'secret');
const code = (name: keyof typeof kafkaErrors) => kafkaErrors[name].code;

let listener: SecuredListener;
beforeAll(async () => {
  listener = await SecuredListener.open(join(await newDirectory(), 'data'), authentication);
});
afterAll(() => listener.close());

const connect = () => KafkaSocket.open(listener.address);

async function connectAs(token: { readonly authBytes: Uint8Array }) {
  const client = await connect();
  const handshake = await client.request(saslHandshake, 1, { mechanism: 'PLAIN' });
  expect(handshake).toEqual({ errorCode: 0, mechanisms: ['PLAIN'] });
  return { client, response: await client.request(saslAuthenticate, 2, token) };
}

function produced(topic: string) {
  const partitionData = [{ index: 0, records: batchOf(['a']) }];
  return { acks: -1, timeoutMs: 10_000, topicData: [{ name: topic, partitionData }] };
}

/** Runs `act`, waits for the connection to close and returns the logged reason. */
async function reasonOf(client: KafkaSocket, act: () => unknown): Promise<string | undefined> {
  listener.reasons.length = 0;
  const closed = once(client.socket, 'close');
  await act();
  await closed;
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
  expect(await client.request(saslHandshake, 1, { mechanism: 'PLAIN' })).toEqual({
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
  ['another user’s authorization id', tokenOf('bob', 'alice', 'secret')],
  ['a missing password', tokenOf('', 'alice')],
  ['nothing', tokenOf('')],
])('rejects %s and closes the connection', async (_, token) => {
  listener.reasons.length = 0;
  const { client, response } = await connectAs(token);
  expect(response.errorCode).toBe(code('SASL_AUTHENTICATION_FAILED'));
  if (!client.isClosed) await once(client.socket, 'close');
  expect(listener.reasons).toEqual(['invalid username or password']);
});

test('rejects an unsupported mechanism, a token without a handshake, and handshake version 0', async () => {
  const gssapiClient = await connect();
  const reason = await reasonOf(gssapiClient, async () => {
    const response = await gssapiClient.request(saslHandshake, 1, { mechanism: 'GSSAPI' });
    expect(response).toEqual({ errorCode: code('UNSUPPORTED_SASL_MECHANISM'), mechanisms: ['PLAIN'] });
  });
  expect(reason).toBe('unsupported SASL mechanism GSSAPI');
  const client = await connect();
  expect((await client.request(saslAuthenticate, 2, validToken)).errorCode).toBe(code('ILLEGAL_SASL_STATE'));
  expect((await client.request(saslHandshake, 0, { mechanism: 'PLAIN' })).errorCode).toBe(code('UNSUPPORTED_VERSION'));
  expect(await reasonOf(client, () => client.request(metadata, 9, { topics: [] }).catch(() => undefined))).toContain(
    'Metadata request before',
  );
});

test('passes the authenticated principal to handlers', () => {
  const seen: (Principal | undefined)[] = [];
  const handler = apiHandler(metadata, ({ identity }) => void seen.push(identity.principal));
  const identity = new Identity(authentication, () => undefined);
  const frame = toWireBytes(encodeRequest(metadata, 9, { correlationId: 1, clientId: null }, { topics: [] })).subarray(4);
  const dispatchFrame = () => {
    const context = { identity } as ConnectionContext;
    return dispatch(new Map([[metadata.key, handler]]), context, new Reader(frame), () => expect.fail(), expect.fail);
  };
  const noop = () => undefined;
  expect(dispatchFrame()).toContain('before authentication');
  identity.applyStep((state) => state.handshake('PLAIN'), noop, expect.fail);
  expect(dispatchFrame()).toContain('before authentication');
  identity.applyStep((state) => state.token(validToken.authBytes), noop, expect.fail);
  expect(dispatchFrame()).toBeUndefined();
  expect(seen).toEqual([{ name: 'alice' }]);
});
