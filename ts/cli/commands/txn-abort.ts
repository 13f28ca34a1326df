import type { HangingTransaction } from '@millrace/client';
import { clientOptions, jsonOption } from '../client/bootstrap.js';
import { withClient } from '../client/client-session.js';
import { defineCommand, type Invocation } from '../command.js';
import { UsageError } from '../usage-error.js';

const options = {
  topic: { kind: 'text', short: 't', value: 'NAME', help: 'instead of ID: the topic of a hanging transaction' },
  partition: { kind: 'count', short: 'p', value: 'N', min: 0, max: 100_000, help: 'its partition' },
  offset: { kind: 'count', value: 'N', min: 0, help: 'its first offset, as shown by millrace txn list --hanging' },
  ...jsonOption,
  ...clientOptions,
} as const;

export const command = defineCommand({
  summary: 'Abort the open transaction of a transactional id, or a hanging transaction in one partition',
  example: 'millrace txn abort billing',
  positionals: [{ name: 'ID', help: 'transactional id', isOptional: true }],
  options,
  run(invocation, terminal) {
    const target = targetOf(invocation);
    const { json } = invocation.options;
    return withClient(invocation.options, terminal, async (client) => {
      const isAborted = await client.admin.abortTransaction(target);
      terminal.out(`${json ? JSON.stringify({ isAborted }) : describe(target, isAborted)}\n`);
      return 'done';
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
