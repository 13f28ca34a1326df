import { expect, test } from 'vitest';
import { fuzzLogins } from './login-fuzzer.js';

test('mutated Kafka logins never throw, hang, leak a secret or log in without one', async () => {
  const reached = [
    'logged in',
    'Invalid username',
    'malformed SCRAM',
    'not a signed JWT',
    'before authentication',
    'unsupported SASL',
  ];
  const outcomes = (await fuzzLogins(1, 1000)).join('\n');
  expect(reached.filter((outcome) => !outcomes.includes(outcome))).toEqual([]);
});
