import type { TransactionStatus } from '@millrace/client';
import { durationText } from '@millrace/common/quantities';
import { clientOptions, jsonOption } from '../client/bootstrap.js';
import { withClient } from '../client/client-session.js';
import { columns } from '../client/columns.js';
import { defineCommand } from '../command.js';

export const command = defineCommand({
  summary: "Show a transactional id's current transaction, and where it begins in each partition",
  example: 'millrace txn describe billing',
  positionals: [{ name: 'ID', help: 'transactional id' }],
  options: { ...jsonOption, ...clientOptions },
  run({ options, positionals: [id = ''] }, terminal) {
    return withClient(options, terminal, async (client) => {
      const status = await client.admin.describeTransaction(id);
      terminal.out(options.json ? `${JSON.stringify(status)}\n` : format(status));
      return 'done';
    });
  },
});

function format({
  transactionalId,
  producerId,
  producerEpoch,
  state,
  timeoutMs = 0,
  ageMs,
  partitions,
}: TransactionStatus): string {
  const head = `transactional id ${transactionalId}, producer id ${producerId}, epoch ${producerEpoch}, timeout ${durationText(timeoutMs)}\n`;
  if (ageMs === undefined) return `${head}state ${state}: no open transaction\n`;
  const rows = partitions.map(({ topic, partition, firstOffset, heldBack }) => [topic, partition, firstOffset ?? '-', heldBack]);
  return `${head}state ${state}, open for ${durationText(ageMs)}\n\n${columns(['topic', 'partition', 'first offset', 'held back'], rows)}`;
}
