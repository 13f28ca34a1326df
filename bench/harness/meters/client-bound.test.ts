import { expect, test } from 'vitest';
import { boundClients } from './client-bound.js';

test('flags a client as the bottleneck only if one of its threads uses nearly a whole core', () => {
  expect(boundClients({ ours_client_share_of_a_core: 0.95 })).toEqual(['Millrace (busy)']);
  expect(boundClients({ ours_client_share_of_a_core: 1.6, ours_busiest_client_thread: 0.6 })).toEqual([]);
  expect(boundClients({ ours_mb_per_s: 5 })).toEqual([]);
});

test('checks the client of each variant, and its read-back client, separately', () => {
  const numbers = { nats_client_share_of_a_core: 1, ours_client_share_of_a_core: 0.5, ours_read_client_share_of_a_core: 0.9 };
  expect(boundClients(numbers)).toEqual(['Millrace, reading (busy)', 'NATS (busy)']);
});

test('flags an open-loop client that fell behind its own schedule', () => {
  expect(boundClients({ ours_send_delay_p99_ms: 3, ours_p99_ms: 5 })).toEqual(['Millrace (late)']);
  expect(boundClients({ ours_send_delay_p99_ms: 0.3, ours_p99_ms: 5 })).toEqual([]);
});
