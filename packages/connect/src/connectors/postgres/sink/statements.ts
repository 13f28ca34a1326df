// The SQL for each group of operations. Values travel as parameters, one text array per column. Names are quoted, and types
// come from the catalog.

import { type Database, quoteName } from '../database.js';
import { BadRecordError } from './bad-record.js';
import type { Group } from './grouping.js';
import type { Operation } from './operations.js';

export async function runGroup(database: Database, group: Group): Promise<void> {
  const [first] = group;
  if (first.kind === 'move') return move(database, first);
  const columns = [...first.values.keys()].map((name) => group.map(({ values }) => values.get(name)));
  const affected = await database.execute(statements[first.kind](first), columns);
  if (first.kind !== 'patch' || affected >= group.length) return;
  const advice = 'Set REPLICA IDENTITY FULL on the source table, so that every event is complete';
  throw new BadRecordError(
    `the event lacks an unchanged TOAST value, and ${first.target.name} has no row to take it from. ${advice}`,
  );
}

const statements = {
  upsert(operation: Operation): string {
    const { target, values } = operation;
    const names = [...values.keys()].map(quoteName).join(', ');
    const insert = `INSERT INTO ${target.sqlName} (${names}) OVERRIDING SYSTEM VALUE SELECT * FROM ${incoming(operation)}`;
    if (target.key.length === 0) return insert;
    const updates = assignments(operation, 'excluded');
    const action = updates === '' ? 'NOTHING' : `UPDATE SET ${updates}`;
    return `${insert} ON CONFLICT (${target.key.map(quoteName).join(', ')}) DO ${action}`;
  },

  patch(operation: Operation): string {
    const updates = assignments(operation, 'incoming');
    const table = `${operation.target.sqlName} stored`;
    const start = updates === '' ? `SELECT FROM ${table},` : `UPDATE ${table} SET ${updates} FROM`;
    return `${start} ${incoming(operation)} WHERE ${sameKey(operation)}`;
  },

  delete(operation: Operation): string {
    return `DELETE FROM ${operation.target.sqlName} stored USING ${incoming(operation)} WHERE ${sameKey(operation)}`;
  },

  /**
   * Deletes one row with equal values. They are compared as text, because types such as json have no equality operator. A numeric
   * is compared as a number, because the event may lack its trailing zeros.
   */
  'delete-equal'(operation: Operation): string {
    const { target, values } = operation;
    const conditions = [...values.keys()].map((name) => {
      const { type } = target.column(name);
      const value = quoteName(name) + ((type.element ?? type).name === 'numeric' ? '' : '::text');
      return `stored.${value} IS NOT DISTINCT FROM incoming.${value}`;
    });
    const rows = `${target.sqlName} stored, ${incoming(operation)} WHERE ${conditions.join(' AND ')}`;
    return `DELETE FROM ${target.sqlName} WHERE (tableoid, ctid) = (SELECT stored.tableoid, stored.ctid FROM ${rows} LIMIT 1)`;
  },

  truncate: ({ target }: Operation) => `TRUNCATE ${target.sqlName}`,
};

/** A subquery with the group's rows. */
function incoming({ target, values }: Operation): string {
  const names = [...values.keys()];
  const typed = names.map((name) => `${quoteName(name)}::${target.column(name).type.sql}`);
  const arrays = names.map((_, index) => `$${index + 1}::text[]`);
  return `(SELECT ${typed.join(', ')} FROM unnest(${arrays.join(', ')}) texts(${names.map(quoteName).join(', ')})) incoming`;
}

function assignments({ target, values }: Operation, from: string): string {
  const names = [...values.keys()].filter((name) => !target.key.includes(name)).map(quoteName);
  return names.map((name) => `${name} = ${from}.${name}`).join(', ');
}

function sameKey({ target }: Operation): string {
  return target.key.map((name) => `stored.${quoteName(name)} = incoming.${quoteName(name)}`).join(' AND ');
}

/** Changes a row's key. It replaces any row that already has the new key, which happens when a topic is read again. */
async function move(database: Database, { target, values, newKey }: Operation): Promise<void> {
  const parameters = [values, newKey].flatMap((key) => target.key.map((name) => key?.get(name)));
  const pairs = (first: number) =>
    target.key.map((name, index) => `${quoteName(name)} = $${first + index}::${target.column(name).type.sql}`);
  const isOld = pairs(1).join(' AND ');
  const newPairs = pairs(1 + target.key.length);
  await database.execute(`DELETE FROM ${target.sqlName} WHERE ${newPairs.join(' AND ')} AND NOT (${isOld})`, parameters);
  await database.execute(`UPDATE ${target.sqlName} SET ${newPairs.join(', ')} WHERE ${isOld}`, parameters);
}
