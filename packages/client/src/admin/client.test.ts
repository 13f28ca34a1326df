import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import type { HttpResponse, Send } from '../http/client.js';
import { type AdminClientOptions, createAdminClient } from './client.js';

const failure = (status: number, name: string) => ({ status, text: JSON.stringify({ error: { name, message: name } }) });
const refused = Object.assign(new Error('refused'), { isUnsent: true });

beforeEach(
  () => void vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] }).setTimerTickMode('nextTimerAsync'),
);
afterEach(() => void vi.useRealTimers());

/** A client whose first attempts have these outcomes. Later ones succeed. The node's time is the simulated one. */
function clientWith(outcomes: (HttpResponse | Error)[], options: AdminClientOptions = {}) {
  const sent: string[] = [];
  const send: Send = async (url, { method, body }) => {
    if (url.endsWith('/identity')) return { status: 200, text: JSON.stringify({ nowMs: performance.now() }) };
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
    'POST http://a:1/api/v1/mirrors/a%2Fb/resume?deadlineMs=2000 {"acceptLoss":true}',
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

const deadlinesIn = (sent: readonly string[]) => sent.map((line) => Number(/deadlineMs=([\d.]+)/.exec(line)?.[1]));

test('a change that has missed its deadline is sent again with twice the time, also without retries', async () => {
  const { admin, sent } = clientWith([failure(503, 'deadline-exceeded')], { retry: false });
  await admin.deleteMirror({ mirror: 'east' });
  expect(deadlinesIn(sent)).toEqual([2000, performance.now() + 4000]);
});

test('a change without a response fails only once it is void, or else delays the next change until then', async () => {
  await expect(clientWith([new Error('reset')]).admin.deleteMirror({ mirror: 'east' })).rejects.toThrow();
  expect(performance.now()).toBe(10_000);
  const { admin, sent } = clientWith([new Error('reset')], { requestTimeoutMs: 1000 });
  await expect(admin.deleteMirror({ mirror: 'east' })).rejects.toThrow();
  await admin.listMirrors();
  expect(performance.now()).toBe(11_000);
  await admin.deleteMirror({ mirror: 'east' });
  expect(deadlinesIn(sent)).toEqual([12_000, Number.NaN, 22_000]);
});

test('a change of scheduled jobs has a deadline, because no sequence number orders it', async () => {
  const { admin, sent } = clientWith([]);
  await admin.changeSchedule({ topic: 't', cancel: ['a'] });
  expect(deadlinesIn(sent)).toEqual([2000]);
});

test('a lost connection is reported as an unknown outcome only if a change may have been sent', async () => {
  const once = (outcome: Error) => clientWith([outcome], { retry: false }).admin;
  await expect(once(new Error('reset')).deleteTopic('t')).rejects.toThrow('reset; the request may have been applied');
  await expect(once(refused).deleteTopic('t')).rejects.toThrow('refused (check');
  await expect(once(new Error('reset')).describeNode()).rejects.toThrow('reset (check');
});
