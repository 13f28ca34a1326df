import { expect, test } from 'vitest';
import { missingPeersOf } from './outcome.js';

test('lists every unavailable peer, and nothing if all are available', () => {
  expect(missingPeersOf([{ value: 1 }])).toEqual({});
  expect(missingPeersOf([{ lacks: 'no NATS' }, { value: 1 }, { lacks: 'no Centrifugo' }])).toEqual({
    lacks: 'no NATS; no Centrifugo',
  });
});
