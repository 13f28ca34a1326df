import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import type { ScopeEntry } from '../../../ts/model/security/principal.js';
import { produce } from '../../../ts/wire/kafka/schema/00-produce.js';
import { fetch } from '../../../ts/wire/kafka/schema/01-fetch.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { SecuredListener } from '../../support/kafka/listener.js';
import { authenticate, connectWith } from '../../support/kafka/sasl.js';
import { errorsIn } from '../../support/security/kafka-acls.js';
import { fetchFrom, produceTo } from '../../support/security/kafka-cases.js';
import { createFilledTopic } from '../../support/security/kafka-resources.js';

removeDirectoriesAfterwards();

test('re-authenticating with a narrower token revokes the grants of the connection, even for a super user', async () => {
  const options = { 'security.enable': 'true', 'super.users': 'User:alice' };
  const listener = await SecuredListener.open(join(await newDirectory(), 'data'), { alice: 'secret' }, undefined, options);
  onTestFinished(() => listener.close());
  const { authenticator } = listener.operations;
  const withToken = async (scope?: readonly ScopeEntry[]) => {
    const login = await authenticator.password({ protocol: 'http', host: '127.0.0.1' }, 'alice', 'secret');
    const origin = { protocol: 'http', request: 'test' } as const;
    const issued = login.ok ? await authenticator.issueToken(login.value, origin, { lifetimeMs: 600_000, scope }) : login;
    return { mechanism: 'OAUTHBEARER', secret: issued.ok ? issued.value.token : expect.fail(issued.error.error) } as const;
  };
  const client = await connectWith(listener.address, await withToken());
  const topic = await createFilledTopic(client, 'orders');
  expect([errorsIn(await client.request(produce, 12, produceTo(topic))), listener.fastPathCount]).toEqual([[], 1]);
  await authenticate(
    client,
    await withToken([{ resourceType: 'topic', patternType: 'literal', resourceName: 'orders', operation: 'read' }]),
  );
  expect(errorsIn(await client.request(produce, 12, produceTo(topic)))).toEqual(['TOPIC_AUTHORIZATION_FAILED']);
  expect(errorsIn(await client.request(fetch, 12, fetchFrom(topic)))).toEqual([]);
  client.close();
});
