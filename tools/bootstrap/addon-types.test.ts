import { expect, test } from 'vitest';
import { renderAddonTypes } from './addon-types.mjs';

const render = (...items: object[]) => renderAddonTypes(items.map((item) => JSON.stringify({ js_doc: '', ...item })).join('\n'));

test('an object gets its JavaScript name everywhere, read-only fields and its comments', () => {
  const types = render(
    { kind: 'fn', name: 'topics', js_doc: '/** All topics. */\n', def: 'function topics(): Array<BindingTopic>' },
    { kind: 'interface', name: 'Topic', original_name: 'BindingTopic', def: '/** In hex. */\nid: string\nsize?: number' },
  );
  expect(types).toContain('export interface Addon {\n  /** All topics. */\n  topics(): ReadonlyArray<Topic>\n}');
  expect(types).toContain('export interface Topic {\n  /** In hex. */\n  readonly id: string\n  readonly size?: number\n}');
});

test('a class has the methods of all its impl blocks', () => {
  const types = render(
    { kind: 'struct', name: 'Net', def: '' },
    { kind: 'impl', name: 'Net', def: ' tick(): void' },
    { kind: 'impl', name: 'Net', def: 'get id(): number' },
  );
  expect(types).toContain('export interface Net {\n  tick(): void\n  get id(): number\n}');
});

test('a string enum becomes a union, and a numeric enum is rejected', () => {
  expect(render({ kind: 'string_enum', name: 'Code', def: "InUse = 'in-use',\nIo = 'io'" })).toContain(
    "export type Code =\n  | 'in-use'\n  | 'io';",
  );
  expect(() => render({ kind: 'enum', name: 'Level', def: 'Low = 0' })).toThrow('cannot declare Level');
});
