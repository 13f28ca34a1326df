import { join } from 'node:path';
import { produce } from '@millrace/protocol/kafka/schema/00-produce';
import { fetch } from '@millrace/protocol/kafka/schema/01-fetch';
import type { ScopeEntry } from '@millrace/protocol/security/principal';
import { expect, onTestFinished, test } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { SecuredListener } from '../../support/kafka/listener.js';
import { connectWith } from '../../support/kafka/sasl.js';
import { errorsIn } from '../../support/security/kafka-acls.js';
import { fetchFrom, produceTo } from '../../support/security/kafka-cases.js';
import { createFilledTopic } from '../../support/security/kafka-resources.js';

removeDirectoriesAfterwards();

test("a token's scope limits even a super user, on the slow path and the fast path", async () => {
  const options = { 'security.enable': 'true', 'super.users': 'User:alice' };
  const listener = await SecuredListener.open(join(await newDirectory(), 'data'), { alice: 'secret' }, undefined, options);
  onTestFinished(() => listener.close());
  const { authenticator } = listener.operations;
  const withToken = async (scope?: readonly ScopeEntry[]) => {
    const login = await authenticator.password({ protocol: 'http', host: '127.0.0.1' }, 'alice', 'secret');
    const origin = { protocol: 'http', request: 'test' } as const;
    const issued = login.ok
      ? await authenticator.issueToken(login.value, origin, { lifetimeMs: 600_000, scope, allowKafka: true })
      : login;
    return { mechanism: 'OAUTHBEARER', secret: issued.ok ? issued.value.token : expect.fail(issued.error.error) } as const;
  };
  const unlimited = await connectWith(listener.address, await withToken());
  const topic = await createFilledTopic(unlimited, 'orders');
  const scope = [{ resourceType: 'topic', patternType: 'literal', resourceName: 'orders', operation: 'read' }] as const;
  const reader = await connectWith(listener.address, await withToken(scope));
  for (const fastPathCount of [0, 1]) {
    expect(errorsIn(await reader.request(fetch, 12, fetchFrom(topic)))).toEqual([]);
    expect(errorsIn(await reader.request(produce, 12, produceTo(topic)))).toEqual(['TOPIC_AUTHORIZATION_FAILED']);
    expect(listener.fastPathCount).toBe(fastPathCount);
  }
});
