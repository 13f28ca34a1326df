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
  [[], 'p.json holds no hardware profile: it is one JSON object'],
  [{ ...valid, setings: {} }, '"setings" in p.json is no part of a hardware profile'],
  [{ name: 'mine', settings: {} }, 'p.json lacks some of name, about, isVerified and settings'],
  [{ ...valid, measured: 3 }, '"measured" in p.json is no object'],
  [{ ...valid, reasons: 'none' }, '"reasons" in p.json is no object'],
  [{ ...valid, settings: { memry: 1 } }, '"memry" in p.json is nothing that a hardware profile decides; did you mean "memory"?'],
  [{ ...valid, settings: { data: '/tmp' } }, '"data" in p.json is nothing that a hardware profile decides'],
  [{ ...valid, settings: { shards: 0 } }, '"shards" in p.json is from 1 to 32, not 0'],
  [{ ...valid, settings: { memory: null } }, '"memory" in p.json is neither text, a number, true nor false'],
])('rejects %j', (content, error) => {
  expect(readProfile('p.json', content)).toEqual({ ok: false, error });
});
