import { expect, test } from 'vitest';
import { createSharedTable, SharedTable } from './shared-table.js';

test('a full table replaces the smallest values, and no key reads the value of another', () => {
  const memory = createSharedTable(2);
  const [writer, reader] = [new SharedTable(memory), new SharedTable(memory)];
  writer.update(writer.keyOf('large'), () => 1000);
  const values = Array.from({ length: 200 }, (_, index) => index + 1);
  for (const value of values) expect(writer.update(writer.keyOf(`${value}`), () => value)).toBe(0);
  expect(reader.get(reader.keyOf('large'))).toBe(1000);
  const found = values.filter((value) => reader.get(reader.keyOf(`${value}`)) !== 0);
  expect(found).toHaveLength(15);
  expect(found.map((value) => reader.get(reader.keyOf(`${value}`)))).toEqual(found);
});
