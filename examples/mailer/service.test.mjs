// Run `npx vitest run examples/mailer` in the repository.
import { connect, text } from '@millrace/client';
import { startBroker } from '@millrace/client/testing';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { outbox, sendMail, startMailer } from './service.mjs';

const patience = { timeout: 20_000 };
/** @type {string[]} */
const attempts = [];
/** @type {import('@millrace/client/testing').Broker} */
let broker;
/** @type {import('@millrace/client').Client} */
let client;
/** @type {ReturnType<typeof startMailer>} */
let mailer;

/**
 * Stands in for a mail server. It refuses one address, and asks to try another again later.
 * @param {{ to: string }} message
 */
async function deliver({ to }) {
  const isFirstAttempt = !attempts.includes(to);
  attempts.push(to);
  if (to === 'gone@example.com') return { isRefused: true };
  return to === 'busy@example.com' && isFirstAttempt ? { retryAfterMs: 200 } : {};
}

beforeAll(async () => {
  broker = await startBroker({ topics: [outbox] });
  client = await connect(broker.gateway);
  mailer = startMailer(client, deliver, () => undefined);
  await mailer.ready;
});

afterAll(async () => {
  await client.close();
  await mailer.stopped;
  await broker.stop();
});

/** @param {string} to */
const send = (to) => client.request({ topic: sendMail, value: { to, text: 'Hello' } });

test('a message gets a ticket and is delivered', async () => {
  expect((await send('ann@example.com')).value).toEqual({ ticket: '0/0' });
  await expect.poll(() => attempts, patience).toContain('ann@example.com');
});

test('the caller learns that an address is invalid or blocked', async () => {
  await expect(send('ann')).rejects.toThrow('to: Invalid email address');
  await expect(send('ann@spam.example')).rejects.toMatchObject({ name: 'RequestFailedError', remoteName: 'RangeError' });
});

test('a postponed message is tried again', async () => {
  await send('busy@example.com');
  await expect.poll(() => attempts.filter((to) => to === 'busy@example.com'), patience).toHaveLength(2);
});

test('a refused message and one that is not JSON become dead letters', async () => {
  await send('gone@example.com');
  await client.producer().send({ topic: 'outbox', value: 'not JSON' });

  const letters = [];
  for await (const { value } of client.consumer({
    topics: ['dlq.outbox'],
    from: 'beginning',
    valueDeserializer: text.deserialize,
  })) {
    if (letters.push(value) === 2) break;
  }
  expect(letters.sort()).toEqual(['not JSON', '{"to":"gone@example.com","text":"Hello"}']);
});
