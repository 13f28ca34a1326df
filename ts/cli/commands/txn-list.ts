import { durationText } from '@millrace/common/quantities';
import { hangingPartsOf, heldBackBy, type TransactionStatus } from '@millrace/protocol/admin/transaction-status';
import { checkTableOptions, clientOptions, tableOptions } from '../client/bootstrap.js';
import { withClient } from '../client/client-session.js';
import { columns, plainRows } from '../client/columns.js';
import { defineCommand } from '../command.js';

const heading = ['transactional id', 'state', 'producer id', 'epoch', 'age', 'partitions', 'held back'];

export const command = defineCommand({
  summary: 'List open transactions, oldest first, and how many records each holds back from committed readers',
  example: 'millrace txn list',
  options: {
    all: { kind: 'flag', short: 'a', help: 'also list transactional ids that have no open transaction' },
    hanging: { kind: 'flag', help: 'list only transactions that no coordinator will end' },
    ...tableOptions,
    ...clientOptions,
  },
  run({ options }, terminal) {
    checkTableOptions(options);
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
