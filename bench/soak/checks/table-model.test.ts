import { expect, test } from 'vitest';
import { TableModel } from './table-model.js';

test.each([
  [{ kept: 'new', uncertain: 'old' }, []],
  [{ kept: 'new', uncertain: 'new' }, []],
  [{ kept: 'old', uncertain: 'new' }, ['key kept is old, expected new']],
  [{ kept: 'new' }, ['key uncertain is null, expected old or new']],
  [{ kept: 'new', uncertain: 'new', deleted: 'old' }, ['key deleted is old, expected null']],
  [{ kept: 'new', uncertain: 'new', foreign: 'x' }, ['key foreign is x, expected null']],
])('the table %o has the differences %o', (table, differences) => {
  const model = new TableModel();
  for (const key of ['kept', 'deleted', 'uncertain']) model.write(key, 'old', true);
  model.write('kept', 'new', true);
  model.write('deleted', null, true);
  model.write('uncertain', 'new', false);
  expect(model.differencesFrom(new Map(Object.entries(table)))).toEqual(differences);
});
