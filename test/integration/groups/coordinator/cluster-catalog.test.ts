import type { TopicId } from '@millrace/protocol/ids';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { ClusterCatalog } from '../../../../ts/coordinator/groups/cluster/cluster-catalog.js';
import { excludeInternalPrefix } from '../../../../ts/model/groups/group-cluster.js';
import { ManualClock } from '../../../support/gateway/memory-cluster.js';

/** A clock on which work takes time: each reading advances it. */
class BusyClock extends ManualClock {
  override monotonicMs(): number {
    this.nowMs += 0.5;
    return this.nowMs;
  }
}

const topic = (name: string, partitionsCount = 1, id = name) => ({ name, topicId: id as TopicId, partitionsCount });

function catalogOf(names: readonly string[], clock = new ManualClock(), limits = { regexesMax: 10, matchesMax: 1000 }) {
  const catalog = new ClusterCatalog(clock, undefined, limits);
  const seen = { notifications: 0, regexes: [] as string[] };
  catalog.onChange(() => {
    seen.notifications += 1;
    for (const regex of seen.regexes) catalog.matching(regex);
  });
  catalog.apply({ changed: names.map((name) => topic(name)), removed: [] });
  const settle = () => clock.advance(60_000);
  settle();
  return { catalog, seen, settle };
}

test('a new, grown or deleted topic and a changed config cause a notification, and a new leader does not', () => {
  const { catalog, seen, settle } = catalogOf(['a']);
  const notificationsAfter = (change: object) => {
    seen.notifications = 0;
    catalog.apply({ changed: [], removed: [], ...change });
    settle();
    return seen.notifications;
  };
  expect(notificationsAfter({ changed: [topic('a')] })).toBe(0);
  expect(notificationsAfter({ changed: [topic('a', 2)] })).toBe(1);
  expect(notificationsAfter({ changed: [topic('a', 3, 'again')] })).toBe(1);
  expect(notificationsAfter({ removed: [topic('a')] })).toBe(1);
  expect([catalog.topic('a'), catalog.topicById('a' as TopicId)]).toEqual([topic('a', 3, 'again'), undefined]);
  expect(notificationsAfter({ groups: [{ groupId: 'g', configs: { 'consumer.session.timeout.ms': '50000' } }] })).toBe(1);
  expect(['g', 'other'].map((id) => catalog.configOf(id).consumerSessionTimeoutMs)).toEqual([50_000, 45_000]);
});

test('an expression matches whole names in RE2 syntax, among the internal topics only those of Kafka, and does not backtrack', () => {
  const long = 'a'.repeat(249);
  const { catalog } = catalogOf(['orders.eu', 'orders', 'my.orders.eu', '__consumer_offsets', '__schemas', long]);
  expect(catalog.matching('orders')).toEqual(['orders']);
  expect(catalog.matching('(?i)(?P<name>ORDERS)(\\.[[:alpha:]]{2})?')).toEqual(['orders', 'orders.eu']);
  expect(catalog.matching('.*s')).toEqual(['__consumer_offsets', 'orders']);
  expect(catalog.matching(`${excludeInternalPrefix}.*s`)).toEqual(['orders']);
  expect(catalog.matching('(a+)+[bc]')).toEqual([]);
});

test.each([
  ['[', /not a valid regular expression.*missing closing \]/],
  ['(a)\\1', /not a valid regular expression/],
  ['(?=a)', /not a valid regular expression/],
  ['a'.repeat(1001), /the limit is 1000/],
  ['(abc|def){1000}', /is too large/],
  ['(abc|def)\\Q\\E{1000}', /is too large/],
  ['a{900}b{900}c{900}', /is too large/],
  ['(?i)[B-\\x{1E942}]', /outside ASCII/],
  ['\\pL\\PN'.repeat(9), /Unicode classes/],
])('rejects the expression %#', (regex, message) => {
  expect(catalogOf([]).catalog.checkRegex(regex)).toMatch(message);
});

test('a result that takes longer than a slice is announced later', () => {
  const names = Array.from({ length: 100 }, (_, index) => `t${100 + index}`);
  const { catalog, seen, settle } = catalogOf(names, new BusyClock());
  Object.assign(seen, { notifications: 0, regexes: ['t.*'] });
  expect(catalog.matching('t.*')).toBeUndefined();
  settle();
  expect([seen.notifications, catalog.matching('t.*')]).toEqual([1, names]);
});

test('results follow any sequence of creations and deletions, also while they are being computed', async () => {
  const steps = fc.array(fc.tuple(fc.subarray(['a1', 'a2', 'a3', 'a4', 'a5', 'b1', 'b2', 'b3']), fc.nat(30)), { maxLength: 12 });
  const property = fc.property(steps, (each) => {
    const clock = new BusyClock();
    const { catalog, seen, settle } = catalogOf([], clock);
    seen.regexes = ['a.', '.[12]'];
    for (const regex of seen.regexes) catalog.matching(regex);
    for (const [names, pauseMs] of each) {
      const removed = names.flatMap((name) => catalog.topic(name) ?? []);
      catalog.apply({ removed, changed: names.filter((name) => !catalog.topic(name)).map((name) => topic(name)) });
      clock.advance(pauseMs);
    }
    settle();
    const existing = [...new Set(each.flatMap(([names]) => names))].filter((name) => catalog.topic(name)).sort();
    for (const regex of seen.regexes)
      expect(catalog.matching(regex)).toEqual(existing.filter((name) => RegExp(regex).test(name)));
  });
  await fc.assert(property);
});

test.each([
  { regexesMax: 1, matchesMax: 1000 },
  { regexesMax: 10, matchesMax: 2 },
])('at the limit %j a new expression is rejected until an old one is unused', (limits) => {
  const { catalog, seen, settle } = catalogOf(['a', 'b'], new ManualClock(), limits);
  seen.regexes = ['.'];
  catalog.matching('.');
  settle();
  expect([catalog.checkRegex('.'), catalog.checkRegex('b')]).toEqual([undefined, expect.stringContaining('which is its limit')]);
  seen.regexes = [];
  settle();
  expect(catalog.checkRegex('b')).toBeUndefined();
});

test('results stop growing at twice the limit, except small ones, and catch up when there is room', () => {
  const { catalog, seen, settle } = catalogOf([], new ManualClock(), { regexesMax: 10, matchesMax: 250 });
  seen.regexes = ['.*', 't.*', 't1'];
  for (const regex of seen.regexes) catalog.matching(regex);
  catalog.apply({ changed: Array.from({ length: 400 }, (_, index) => topic(`t${index}`)), removed: [] });
  const counts = () => {
    settle();
    return seen.regexes.map((regex) => catalog.matching(regex)?.length);
  };
  expect(counts()).toEqual([400, 100, 1]);
  seen.regexes.shift();
  catalog.checkRegex('new');
  expect(counts()).toEqual([400, 1]);
});
