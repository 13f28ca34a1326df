import { expect, test } from 'vitest';
import { type Transaction, TransactionHistory } from './history.mjs';

type Changes = Readonly<Record<string, string | null>>;

/** Each transaction has two records, one in each of two partitions. */
class Scenario {
  readonly kinds = new Set<string>();
  readonly history = new TransactionHistory((kind) => this.kinds.add(kind));

  begin(id: string, state: Transaction['state'], changes: Changes = {}): Transaction {
    const [client = '', number] = id.split(':');
    const values = [`${id}/0`, `${id}/1`];
    const transaction = {
      id,
      client,
      number: Number(number),
      state,
      begunMs: 0,
      values,
      changes: new Map(Object.entries(changes)),
    };
    this.history.onBegin(transaction);
    return transaction;
  }

  read(reader: string, value: string, within?: Transaction): void {
    this.history.onRead(reader, { partition: Number(value.at(-1)), value }, within);
  }

  violations(logs: readonly (readonly string[])[], table: Changes = {}): readonly string[] {
    this.history.checkLogs(logs);
    this.history.checkTable('the table', new Map(Object.entries(table)), logs);
    return [...this.kinds];
  }
}

const logsOf = (...ids: readonly string[]) => [0, 1].map((index) => ids.map((id) => `${id}/${index}`));

test('accepts commits, aborts, and unknown outcomes that went either way', () => {
  const scenario = new Scenario();
  scenario.begin('p:0', 'committed', { kept: 'p:0', deleted: 'p:0', purged: 'p:0' });
  scenario.history.onOffsetFetched(scenario.begin('p:1', 'aborted', { kept: 'p:1' }), 0);
  scenario.history.onOffsetFetched(scenario.begin('p:2', 'committing', { deleted: null, purged: null }), 2);
  scenario.history.onOffsetFetched(scenario.begin('p:3', 'committing', { kept: null }), 2);
  const reader = scenario.begin('q:0', 'open');
  for (const value of ['p:0/0', 'p:2/0', 'p:0/1']) scenario.read('q', value, reader);
  scenario.history.onOffsetFetched(reader, -1);
  const logs = logsOf('p:0', 'p:2');
  expect(scenario.violations(logs, { kept: 'p:0', deleted: null })).toEqual([]);
  expect(scenario.history.findUnread('q', logs)).toBe('q has read 1 of 2 records of partition 1');
  scenario.read('q', 'p:2/1');
  expect(scenario.history.findUnread('q', logs)).toBeUndefined();
});

test('anomaly 5: a record that is read before its transaction asks to commit is reported', () => {
  const scenario = new Scenario();
  const transaction = scenario.begin('p:0', 'open');
  scenario.read('q', 'p:0/0');
  transaction.state = 'committed';
  expect(scenario.violations(logsOf('p:0'))).toEqual(['aborted-read']);
});

test('anomaly 6: three transactions that read from each other in a circle are reported', () => {
  const scenario = new Scenario();
  const ids = ['p:0', 'q:0', 'r:0'];
  const transactions = ids.map((id) => scenario.begin(id, 'committed'));
  for (const [index, transaction] of transactions.entries())
    for (const id of ids.slice(0, ((index + 1) % 3) + 1)) scenario.read(transaction.client, `${id}/0`, transaction);
  expect(scenario.violations(logsOf(...ids))).toEqual(['circular-information-flow']);
});

test.each<[string, string, Transaction['state'], string[][], number]>([
  ['anomaly 5: an aborted transaction is in the final read', 'aborted-read', 'aborted', logsOf('p:0'), 0],
  ['anomaly 7: a committed transaction lacks a record', 'torn-transaction', 'committed', [['p:0/0'], []], 0],
  ['anomaly 7: a transaction of unknown outcome is half there', 'torn-transaction', 'committing', [[], ['p:0/1']], 0],
  ['anomaly 7: the records are committed without the offset', 'torn-transaction', 'committing', logsOf('p:0'), -1],
  ['anomaly 7: the offset is committed without the records', 'torn-transaction', 'committing', logsOf(), 0],
  ['anomaly 1: a committed transaction is gone', 'lost-write', 'committed', logsOf(), 0],
  ['anomaly 3: a transaction is stored twice', 'duplicate', 'committed', logsOf('p:0', 'p:0'), 0],
])('%s is reported as %s', (_, kind, state, logs, offset) => {
  const scenario = new Scenario();
  scenario.history.onOffsetFetched(scenario.begin('p:0', state), offset);
  expect(scenario.violations(logs)).toEqual([kind]);
});

test('anomaly 10: a reader that skips a committed record is reported', () => {
  const scenario = new Scenario();
  for (const id of ['p:0', 'p:1']) scenario.begin(id, 'committed');
  scenario.read('q', 'p:1/0');
  expect(scenario.violations(logsOf('p:0', 'p:1'))).toEqual(['inconsistent-read']);
});

test.each<[string, string, Changes]>([
  ['a key that is missing', 'lost-last-value', {}],
  ['a key with an earlier value', 'lost-last-value', { kept: 'p:0' }],
  ['a key with an aborted value', 'lost-last-value', { kept: 'p:2' }],
  ['a deleted key that has a value', 'resurrected-key', { kept: 'p:1', deleted: 'p:0' }],
  ['a key that only an aborted transaction wrote', 'resurrected-key', { kept: 'p:1', never: 'p:2' }],
])('%s is reported as %s', (_, kind, table) => {
  const scenario = new Scenario();
  scenario.begin('p:0', 'committed', { kept: 'p:0', deleted: 'p:0' });
  scenario.begin('p:1', 'committed', { kept: 'p:1', deleted: null });
  scenario.begin('p:2', 'aborted', { kept: 'p:2', never: 'p:2' });
  expect(scenario.violations(logsOf('p:0', 'p:1'), table)).toEqual([kind]);
});
