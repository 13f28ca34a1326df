import { expect, test } from 'vitest';
import { configChanges } from './configs.js';

const sourceWith = (configs: Record<string, string>, isExplicit: boolean) =>
  new Map(Object.entries(configs).map(([name, value]) => [name, { value, isExplicit }]));

test("a default of the source is set only where this cluster's value differs", () => {
  const source = sourceWith({ 'retention.ms': '-1', 'cleanup.policy': 'delete', 'retention.bytes': '-1' }, false);
  expect(configChanges('link', source, { 'retention.bytes': '5' }, {})).toEqual({
    'retention.ms': '-1',
    'retention.bytes': '-1',
  });
});

test('configs that belong to a cluster, unknown ones and a lower size limit are not copied', () => {
  const configs = {
    'flush.messages': '9',
    'remote.storage.enable': 'true',
    'read.only': 'false',
    'vendor.x': '1',
    'max.message.bytes': '9',
  };
  expect(configChanges('link', sourceWith(configs, true), {}, {})).toEqual({});
});

test('a value that is invalid here is reported', () => {
  expect(() => configChanges('link', sourceWith({ 'cleanup.policy': 'archive' }, true), {}, {})).toThrow(/cleanup.policy/);
});
