import { checkTopicConfigs } from '@millrace/protocol/topic-config';
import { expect, test } from 'vitest';
import { readBrokerConfig } from './broker-config-reader.js';

test('a value that a setting does not have is rejected with its choices', () => {
  expect(readBrokerConfig({ options: { io: 'keep' } })).toEqual({
    ok: false,
    error: '--io must be one of auto, uring, fallback, not "keep"',
  });
});

test('an unknown durability level is rejected with the choices', () => {
  expect(checkTopicConfigs({ durability: 'replicated' })).toEqual({
    ok: false,
    error: 'durability must be one of fsync, buffered, not "replicated"',
  });
});
