// The commands that start with `millrace txn`.

import type { HangingTransaction } from '@millrace/client';
import { durationText } from '@millrace/common/quantities';
import { hangingPartsOf, heldBackBy, type TransactionStatus } from '@millrace/protocol/admin/transaction-status';
import { clientOptions, jsonOption, printResult, tableOptions } from '../client/bootstrap.js';
import { withClient } from '../client/client-session.js';
import { columns, plainRows } from '../client/columns.js';
import { defineCommand, type Invocation } from '../command.js';
import { UsageError } from '../usage-error.js';

const heading = ['transactional id', 'state', 'producer id', 'epoch', 'age', 'partitions', 'held back'];

export const txnList = defineCommand({
  summary: 'List open transactions, oldest first, and how many records each holds back from committed readers',
  example: 'millrace txn list',
  options: {
    all: { kind: 'flag', short: 'a', help: 'also list transactional ids that have no open transaction' },
    hanging: { kind: 'flag', help: 'list only transactions that no coordinator will end' },
    ...tableOptions,
    ...clientOptions,
  },
  run({ options }, terminal) {
    return withClient(options, terminal, async (client) => {
      const all = await client.admin.listTransactions({ includeIdle: options.all });
      const shown = all.filter(({ state }) => !options.hanging || state === 'Hanging' || state === 'Unknown');
      if (options.json) terminal.out(`${JSON.stringify(shown)}\n`);
      else if (options.tsv) terminal.out(plainRows(rowsOf(shown, (ms) => ms)));
      else if (shown.length > 0) terminal.out(`${columns(heading, rowsOf(shown, durationText))}${adviceFor(shown)}`);
      else terminal.out(`no ${options.hanging ? 'hanging' : 'open'} transactions\n`);
      return 'done';
    });
  },
});

function rowsOf(transactions: readonly TransactionStatus[], formatAge: (ms: number) => string | number) {
  return transactions.map((status) => {
    const { transactionalId = '-', state, producerId, producerEpoch, ageMs, partitions } = status;
    const age = ageMs === undefined ? '-' : formatAge(ageMs);
    return [transactionalId, state, producerId, producerEpoch, age, partitions.length, heldBackBy(status)];
  });
}

function adviceFor(transactions: readonly TransactionStatus[]): string {
  if (transactions.some(({ state }) => state === 'Unknown'))
    return '\nA transaction coordinator did not respond; check the cluster with millrace cluster status\n';
  const commands = transactions
    .flatMap(hangingPartsOf)
    .map(
      ({ topic, partition, firstOffset }) =>
        `  millrace txn abort --topic ${topic} --partition ${partition} --offset ${firstOffset}\n`,
    );
  return commands.length === 0
    ? ''
    : `\nA hanging transaction blocks committed readers until you abort it:\n${commands.join('')}`;
}

export const txnDescribe = defineCommand({
  summary: "Show a transactional id's current transaction, and where it begins in each partition",
  example: 'millrace txn describe billing',
  positionals: [{ name: 'ID', help: 'transactional id' }],
  options: { ...jsonOption, ...clientOptions },
  run({ options, positionals: [id = ''] }, terminal) {
    return withClient(options, terminal, async (client) => {
      const status = await client.admin.describeTransaction(id);
      return printResult(terminal, options, status, () => format(status));
    });
  },
});

function format(status: TransactionStatus): string {
  const { transactionalId, producerId, producerEpoch, state, timeoutMs = 0, ageMs, partitions } = status;
  const head = `transactional id ${transactionalId}, producer id ${producerId}, epoch ${producerEpoch}, timeout ${durationText(timeoutMs)}\n`;
  if (ageMs === undefined) return `${head}state ${state}: no open transaction\n`;
  const rows = partitions.map(({ topic, partition, firstOffset, heldBack }) => [topic, partition, firstOffset ?? '-', heldBack]);
  const table = columns(['topic', 'partition', 'first offset', 'held back'], rows);
  return `${head}state ${state}, open for ${durationText(ageMs)}\n\n${table}`;
}

const options = {
  topic: { kind: 'text', short: 't', value: 'NAME', help: 'instead of ID: the topic of a hanging transaction' },
  partition: { kind: 'count', short: 'p', value: 'N', min: 0, max: 100_000, help: 'its partition' },
  offset: { kind: 'count', value: 'N', min: 0, help: 'its first offset, as shown by millrace txn list --hanging' },
  ...jsonOption,
  ...clientOptions,
} as const;

export const txnAbort = defineCommand({
  summary: 'Abort the open transaction of a transactional id, or a hanging transaction in one partition',
  example: 'millrace txn abort billing',
  positionals: [{ name: 'ID', help: 'transactional id', isOptional: true }],
  options,
  run(invocation, terminal) {
    const target = targetOf(invocation);
    return withClient(invocation.options, terminal, async (client) => {
      const isAborted = await client.admin.abortTransaction(target);
      return printResult(terminal, invocation.options, { isAborted }, `${describe(target, isAborted)}\n`);
    });
  },
});

function targetOf({
  options: { topic, partition, offset },
  positionals: [id],
}: Invocation<typeof options>): string | HangingTransaction {
  if (id !== undefined && (topic ?? partition ?? offset) === undefined) return id;
  if (id === undefined && topic !== undefined && partition !== undefined && offset !== undefined)
    return { topic, partition, firstOffset: offset };
  throw new UsageError('give either a transactional id, or --topic, --partition and --offset; see millrace txn list');
}

function describe(target: string | HangingTransaction, isAborted: boolean): string {
  if (typeof target !== 'string')
    return `aborted the hanging transaction at offset ${target.firstOffset} of ${target.topic}-${target.partition}`;
  return isAborted
    ? `aborted the transaction of ${target}, and fenced its producer`
    : `${target} has no transaction that can be aborted`;
}
