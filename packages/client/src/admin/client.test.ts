import { expect, test } from 'vitest';
import type { HttpResponse, Send } from '../http/client.js';
import { type AdminClientOptions, createAdminClient } from './client.js';

const failure = (status: number, name: string) => ({ status, text: JSON.stringify({ error: { name, message: name } }) });
const refused = Object.assign(new Error('refused'), { isUnsent: true });

/** A client whose first attempts have these outcomes. Later ones succeed. */
function clientWith(outcomes: (HttpResponse | Error)[], options: AdminClientOptions = {}) {
  const sent: string[] = [];
  const send: Send = async (url, { method, body }) => {
    sent.push(`${method} ${url} ${body}`);
    const outcome = outcomes.shift() ?? { status: 200, text: '{}' };
    if (outcome instanceof Error) throw outcome;
    return outcome;
  };
  const admin = createAdminClient(['a:1', 'b:1'], options, send, () => expect.unreachable());
  return { admin, sent };
}

test('the fields of a request go to the path, the query and the body', async () => {
  const { admin, sent } = clientWith([]);
  await admin.resumeMirror({ mirror: 'a/b', acceptLoss: true });
  await admin.listReassignments({ topic: 'a&b' });
  await admin.listReassignments({ topic: undefined });
  expect(sent).toEqual([
    'POST http://a:1/api/v1/mirrors/a%2Fb/resume {"acceptLoss":true}',
    'GET http://a:1/api/v1/cluster/reassignments?topic=a%26b null',
    'GET http://a:1/api/v1/cluster/reassignments null',
  ]);
});

test('a misspelled filter, and a name that would select another route, are not sent', async () => {
  const { admin, sent } = clientWith([]);
  await expect(admin.deleteAcls({ principle: 'User:a' } as never)).rejects.toThrow("did you mean 'principal'?");
  for (const group of ['', '.', '..', undefined as never])
    await expect(admin.describeGroupConfigs(group)).rejects.toMatchObject({ code: 'invalid-argument' });
  expect(sent).toEqual([]);
});

test('a repeatable operation goes to the next address after a lost connection or an outage', async () => {
  const { admin, sent } = clientWith([new Error('reset'), failure(503, 'no-controller'), { status: 502, text: '<html>' }]);
  await admin.stopRebalance();
  expect(sent.map((line) => line[14]).join('')).toBe('abab');
});

test('another operation is sent again only if no connection was made', async () => {
  await clientWith([refused]).admin.deleteMirror({ mirror: 'east' });
  for (const outcome of [new Error('reset'), failure(504, 'timed-out')]) {
    const { admin, sent } = clientWith([outcome]);
    await expect(admin.deleteMirror({ mirror: 'east' })).rejects.toThrow();
    expect(sent).toHaveLength(1);
  }
});

test('an unknown topic, and an operation that the node lacks, fail at once', async () => {
  const { admin } = clientWith([failure(404, 'unknown-topic'), { status: 404, text: 'not found' }]);
  await expect(admin.describeShards({ topic: 't' })).rejects.toMatchObject({ name: 'UnknownTopicError' });
  await expect(admin.describeScrub()).rejects.toMatchObject({ code: 'unsupported-version', cause: { status: 404 } });
});

test('without retries, a failure moves the next call to the next address', async () => {
  const { admin, sent } = clientWith([refused], { retry: false });
  await expect(admin.describeNode()).rejects.toMatchObject({ code: 'connection-failed' });
  await admin.describeNode();
  expect(sent.map((line) => line[11]).join('')).toBe('ab');
});
