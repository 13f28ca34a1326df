import { expect, test } from 'vitest';
import { testSeed as seed } from '../../support/random-runs.js';
import { fuzzLogins } from './login-fuzzer.js';

test(`50,000 mutated Kafka logins keep the invariants (seed ${seed})`, { timeout: 300_000 }, async () => {
  expect(await fuzzLogins(seed, 50_000)).toContain('logged in');
});
