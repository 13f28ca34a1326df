import { expect, test } from 'vitest';
import { missingPeersOf } from './outcome.js';

test('lists every unavailable peer, and nothing if all are available', () => {
  expect(missingPeersOf([{ value: 1 }])).toEqual({});
  expect(missingPeersOf([{ unavailable: 'no NATS' }, { value: 1 }, { unavailable: 'no Centrifugo' }])).toEqual({
    unavailable: 'no NATS; no Centrifugo',
  });
});
