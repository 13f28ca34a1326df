import { expect, test } from 'vitest';
import { readProfile } from './hardware-profile.js';

const valid = { name: 'mine', about: 'measured today', isVerified: true, settings: { shards: 2, memory: '1GiB' } };

test('reads a valid profile', () => {
  expect(readProfile('p.json', { ...valid, $schema: './schema.json', measured: { cores: 2 } })).toEqual({
    ok: true,
    value: { ...valid, measured: { cores: 2 } },
  });
});

test.each([
  [[], 'p.json is not a hardware profile: it must contain a single JSON object'],
  [{ ...valid, setings: {} }, '"setings" in p.json is not a hardware profile field'],
  [{ name: 'mine', settings: {} }, 'p.json must have the fields name, about, isVerified and settings'],
  [{ ...valid, measured: 3 }, '"measured" in p.json must be an object'],
  [{ ...valid, reasons: 'none' }, '"reasons" in p.json must be an object'],
  [{ ...valid, settings: { memry: 1 } }, '"memry" in p.json cannot be set by a hardware profile; did you mean "memory"?'],
  [{ ...valid, settings: { data: '/tmp' } }, '"data" in p.json cannot be set by a hardware profile'],
  [{ ...valid, settings: { shards: 0 } }, '"shards" in p.json must be between 1 and 64, not 0'],
  [{ ...valid, settings: { memory: null } }, '"memory" in p.json must be a string, a number or a boolean'],
])('rejects %j', (content, error) => {
  expect(readProfile('p.json', content)).toEqual({ ok: false, error });
});
