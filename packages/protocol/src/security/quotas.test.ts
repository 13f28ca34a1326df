import { expect, test } from 'vitest';
import { type QuotaChange, type QuotaEntity, quotaChangeProblem, quotaKey, quotasOfAddress, quotasOfClient } from './quotas.js';

const tableOf = (entries: readonly (readonly [QuotaEntity, object])[]) =>
  new Map(entries.map(([entity, values]) => [quotaKey(entity), JSON.stringify(values)]));

test("a quota comes from the first entity in Kafka's order, and is shared by the clients that match its fields", () => {
  const [both, user, client] = [{ user: 'ann', clientId: 'app' }, { user: 'ann' }, { clientId: 'app' }];
  const order = [
    [both, both],
    [{ user: 'ann', clientId: null }, both],
    [user, user],
    [{ user: null, clientId: 'app' }, both],
    [{ user: null, clientId: null }, both],
    [{ user: null }, user],
    [client, client],
    [{ clientId: null }, client],
  ] as const;
  const entries = order.map(([entity], index) => [entity, { producer_byte_rate: index + 1 }] as const);
  for (const [index, [, group]] of order.entries())
    expect(quotasOfClient(tableOf(entries.slice(index)), 'ann', 'app')).toEqual({
      producer_byte_rate: { value: index + 1, group },
    });
  expect(quotasOfClient(tableOf(entries.slice(0, 3)), 'bob', 'app')).toEqual({});
});

test('each quota is looked up separately', () => {
  const table = tableOf([
    [{ user: 'ann' }, { producer_byte_rate: 1 }],
    [{ user: null }, { producer_byte_rate: 2, consumer_byte_rate: 3 }],
  ]);
  expect(quotasOfClient(table, 'ann', '')).toMatchObject({ producer_byte_rate: { value: 1 }, consumer_byte_rate: { value: 3 } });
});

test('an address matches in any spelling, and otherwise gets the default', () => {
  const table = tableOf([
    [{ ip: '0:0:0:0:0:0:0:1' }, { connection_creation_rate: 1 }],
    [{ ip: null }, { connection_creation_rate: 2 }],
  ]);
  expect(['::1', '::2'].map((ip) => quotasOfAddress(table, ip).connection_creation_rate?.value)).toEqual([1, 2]);
});

test.each([
  [{}, {}, 'empty'],
  [null, {}, 'must be an object'],
  [{ group: 'a' }, {}, 'must be an object'],
  [{ user: '' }, {}, 'characters'],
  [{ user: 7 }, {}, 'characters'],
  [{ user: 'a', ip: null }, {}, 'combination'],
  [{ ip: 'example.com' }, {}, 'not a valid IP'],
  [{ user: 'a' }, [], 'must be an object'],
  [{ user: 'a' }, { connection_creation_rate: 1 }, 'Invalid configuration key'],
  [{ ip: null }, { producer_byte_rate: 1 }, 'Invalid configuration key'],
  [{ user: 'a' }, { producer_byte_rate: 0 }, 'greater than 0'],
  [{ user: 'a' }, { producer_byte_rate: '1' }, 'greater than 0'],
  [{ user: 'a' }, { request_percentage: Number.NaN }, 'greater than 0'],
  [{ user: 'a' }, { request_percentage: Number.POSITIVE_INFINITY }, 'too large'],
  [{ user: 'a' }, { producer_byte_rate: 1.5 }, 'fractional'],
])('the entity %j with %j is rejected', (entity, values, text) => {
  expect(quotaChangeProblem({ entity, values } as QuotaChange)).toContain(text);
});
