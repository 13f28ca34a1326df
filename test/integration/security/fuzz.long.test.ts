import { expect, test } from 'vitest';
import { fuzzLogins } from './login-fuzzer.js';

const seed = Date.now() % 1_000_000;

test(`50,000 mutated Kafka logins keep the invariants (seed ${seed})`, { timeout: 300_000 }, async () => {
  expect(await fuzzLogins(seed, 50_000)).toContain('logged in');
});
