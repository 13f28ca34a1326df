import { expect, test } from 'vitest';
import { defaultSerializer } from './serde.js';

test.each(['', 'key\u007f', 'm\u00fcller', '\u0080', '\ud800', 'x'.repeat(65)])(
  'the default serializer encodes %j as UTF-8',
  (value) => {
    expect(defaultSerializer('key')(value, 'topic')).toEqual(new TextEncoder().encode(value));
  },
);
