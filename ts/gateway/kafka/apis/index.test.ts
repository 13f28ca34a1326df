import { apis } from '@millrace/protocol/kafka/apis';
import { expect, test } from 'vitest';
import { handlers } from './index.js';

test('every API schema has a handler, and every handler uses its schema', () => {
  expect([...handlers.keys()].toSorted((a, b) => a - b)).toEqual(apis.map(({ key }) => key).toSorted((a, b) => a - b));
  for (const api of apis) expect(handlers.get(api.key)?.api).toBe(api);
});
