import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { layout, slotSize } from '../../../ts/rpc/ring/layout.js';

const golden = JSON.parse(readFileSync(new URL('../../fixtures/ring-layout.json', import.meta.url), 'utf8'));
const own = Object.fromEntries(Object.entries(layout).map(([name, value]) => [name, String(value)]));

// native/src/ring/layout.rs compares Rust's layout with the same file.
it('the layout is the same in TypeScript and in the golden file', () => {
  expect(own).toEqual(golden);
});

it('rounds slots up to the alignment', () => {
  expect([0, 1, 32, 33, 2 ** 28].map(slotSize)).toEqual([32, 64, 64, 96, 2 ** 28 + 32]);
});
