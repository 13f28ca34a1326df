import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { hashOf, routeOf, tabs } from './route.js';
import { actionOf, shortcuts } from './shortcuts.js';

test('parses URL hashes into routes', () => {
  expect(routeOf('')).toEqual({ view: 'overview' });
  expect(routeOf('#/')).toEqual({ view: 'overview' });
  expect(routeOf('#/overview?at=03:00')).toEqual({ view: 'overview', query: { at: '03:00' } });
  expect(routeOf('#/topics')).toEqual({ view: 'topics' });
  expect(routeOf(hashOf({ view: 'cluster' }))).toEqual({ view: 'cluster' });
  expect(routeOf('#/node')).toEqual({ view: 'node' });
  expect(routeOf('#/topics/a%2Fb')).toEqual({ view: 'topic', topic: 'a/b', tab: 'records' });
  for (const wrong of ['#/x', '#/topics/a/b', '#/topics/a/records/x', '#/topics/%zz', '#/node/x', '#/groups/a/b']) {
    expect(routeOf(wrong)).toEqual({ view: 'not-found' });
  }
});

test('a topic route round-trips through its URL hash', async () => {
  await fc.assert(
    fc.property(fc.string({ minLength: 1, unit: 'grapheme' }), fc.constantFrom(...tabs), (topic, tab) => {
      expect(routeOf(hashOf({ view: 'topic', topic, tab }))).toEqual({ view: 'topic', topic, tab });
    }),
  );
});

test('the parameters of a topic route round-trip through its URL hash, and empty ones are left out', async () => {
  const route = { view: 'topic', topic: 'a?b', tab: 'records' } as const;
  await fc.assert(
    fc.property(fc.string({ minLength: 1, unit: 'grapheme' }), (q) => {
      expect(routeOf(hashOf({ ...route, query: { q, at: undefined, to: '' } }))).toEqual({ ...route, query: { q } });
    }),
  );
});

test('a group route round-trips through its URL hash', async () => {
  expect(routeOf('#/groups')).toEqual({ view: 'groups' });
  await fc.assert(
    fc.property(fc.string({ minLength: 1, unit: 'grapheme' }), (groupId) => {
      expect(routeOf(hashOf({ view: 'group', groupId }))).toEqual({ view: 'group', groupId });
    }),
  );
});

const records = { view: 'topic', topic: 'a', tab: 'records' } as const;
const press = (key: string, more = {}) => ({ key, hasModifier: false, isHandledByFocus: false, ...more });

test('a shortcut triggers its action only in its own view', () => {
  expect(actionOf(press(' '), records)).toBe('pause');
  expect(actionOf(press(' '), { ...records, tab: 'settings' })).toBeUndefined();
  expect(actionOf(press('c'), { view: 'topics' })).toBe('create');
  expect(actionOf(press('c'), records)).toBeUndefined();
  expect(actionOf(press('?'), { view: 'node' })).toBe('shortcuts');
});

test('ignores keys typed into a control or pressed with a modifier', () => {
  expect(actionOf(press('t', { isHandledByFocus: true }), records)).toBeUndefined();
  expect(actionOf(press('t', { hasModifier: true }), records)).toBeUndefined();
});

test('no key is bound twice', () => {
  const keys = shortcuts.flatMap((shortcut) => shortcut.keys);
  expect(new Set(keys).size).toBe(keys.length);
});
