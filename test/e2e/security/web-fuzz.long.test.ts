import { encodeClientMessage } from '@millrace/protocol/proto/messages';
import * as fc from 'fast-check';
import { afterAll, expect, test } from 'vitest';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll } from '../../support/node-process.mjs';
import { startSecuredNode } from '../../support/security/secured-node.js';
import { dial, helloWith, logIn, tokenFor, userAuth } from '../../support/security/web-clients.js';

removeDirectoriesAfterwards();
afterAll(killAll);

test('no mutated hello or Authorization header logs in, stops the node or keeps a real user out', async () => {
  const limits = ['--connection-failed-authentication-delay-ms', '0', '--login-failures-max', '1000000'];
  const node = await startSecuredNode(limits);
  const { token } = await tokenFor(node.url, userAuth('admin'));
  // The real token with another signature, so that mutations reach every step of the verification.
  const forged = `${token.slice(0, token.lastIndexOf('.'))}.${'A'.repeat(43)}`;
  const text = fc.oneof(fc.string({ unit: 'binary', maxLength: 300 }), fc.constantFrom('', 'admin', '__proto__', '..', forged));
  const auth = fc.oneof(fc.record({ token: text }), fc.record({ username: text, password: text }));
  const edits = fc.array(fc.tuple(fc.nat(), fc.nat(255)), { maxLength: 4 });
  const mutate = (bytes: Uint8Array, changes: readonly (readonly [number, number])[]) => {
    const copy = Buffer.from(bytes);
    for (const [at, value] of changes) copy[at % copy.length] = value;
    return copy;
  };

  const overWebSocket = fc.property(auth, edits, async (credentials, changes) => {
    const client = await dial(node.gateway);
    client.socket.send(mutate(encodeClientMessage({ requestId: 1, ...helloWith(credentials) }), changes));
    await client.until(() => client.messages.length > 0);
    expect(client.messages[0]?.body).toBe('error');
    await client.until(() => client.closed !== undefined);
  });
  await fc.assert(overWebSocket, { numRuns: 1_500 });

  const overHttp = fc.property(auth, edits, async (credentials, changes) => {
    const valid =
      'token' in credentials
        ? `Bearer ${credentials.token}`
        : `Basic ${Buffer.from(`${credentials.username}:${credentials.password}`).toString('base64')}`;
    // A header cannot carry control characters.
    const authorization = mutate(Buffer.from(valid), changes)
      .toString('latin1')
      .replace(/[^ -~\xa0-\xff]/g, '');
    const response = await fetch(`${node.url}/api/v1/topics`, { headers: { authorization } });
    await response.arrayBuffer();
    expect(response.status).toBe(401);
  });
  await fc.assert(overHttp, { numRuns: 1_500 });

  expect((await logIn(node.gateway, userAuth('admin'))).closed).toBeUndefined();
}, 240_000);
