import { expect, test } from 'vitest';
import { isPermitted, permittedNamesFor } from './name-constraints.js';

test.each([
  ['a.corp.com', false, ['A.corp.com', 'x.a.corp.com', '127.0.0.9', '::1'], ['b.corp.com', 'aa.corp.com', '10.0.0.1', '::2']],
  [
    'a.corp.com',
    true,
    ['b.corp.com', '172.31.0.1', 'fd00::1', '10.1.0.0/16'],
    ['evilcorp.com', 'com', '172.32.0.1', '10.0.0.0/7'],
  ],
  ['a.example', true, ['d.example'], ['example.com']],
  ['corp.com', true, ['corp.com'], ['bank.com']],
  ['corp.co.uk', true, ['corp.co.uk'], ['bank.co.uk']],
  ['203.0.113.7', true, ['203.0.113.7'], ['203.0.113.8', 'cb00:7107::']],
])('the authority for %s (may grow: %s) covers %j and not %j', (host, mayGrow, inside, outside) => {
  const permitted = permittedNamesFor([host], mayGrow);
  expect([...inside, ...outside].filter((name) => isPermitted(permitted, name))).toEqual(inside);
});
