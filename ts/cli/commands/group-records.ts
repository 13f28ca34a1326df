// `millrace group skip` and `millrace group resend`, which deal with records that a group cannot process.

import { type Client, type GroupStatus, MillraceError } from '@millrace/client';
import type { LocatedRecord } from '@millrace/client/admin';
import {
  type DeadLetter,
  parseDeadLetter,
  type Resent,
  resendDeadLetters,
} from '@millrace/client/internal/core/queue/dead-letters';
import { fetch, read } from '@millrace/client/low-level';
import { parseCount } from '@millrace/common/quantities';
import { noRecordText, ownersIn } from '@millrace/protocol/admin/group-status';
import { adminAt } from '../client/admin.js';
import { clientOptions, jsonOption } from '../client/bootstrap.js';
import { withClient } from '../client/client-session.js';
import { counted, printable } from '../client/columns.js';
import { withGroupSuggestion } from '../client/groups.js';
import { defineCommand } from '../command.js';
import { parseTimePosition } from '../consume/from.js';
import { UsageError } from '../usage-error.js';

const describeGroup = (client: Client, groupId: string) =>
  withGroupSuggestion(client, groupId, () => client.admin.describeGroup(groupId));

const selfAssigned =
  'no member held the partition; a running consumer that assigns it to itself undoes the skip with its next commit';

export const groupSkip = defineCommand({
  summary: 'Show the record that a group reads next in a partition, and with --offset skip it; the group may have members',
  example: 'millrace group skip shipping orders:0',
  positionals: [
    { name: 'GROUP', help: 'group id' },
    { name: 'TOPIC:PARTITION', help: 'the partition in which the group is stuck' },
  ],
  options: {
    offset: { kind: 'text', value: 'N', help: 'skip the record at this offset, if it is still the next one of the group' },
    isolation: {
      kind: 'choice',
      choices: ['read_committed', 'read_uncommitted'],
      default: 'read_uncommitted',
      help: "the group's isolation level; read_committed also passes the aborted records before the one that is skipped",
    },
    ...jsonOption,
    ...clientOptions,
  },
  run({ options, positionals: [groupId = '', place = ''] }, terminal) {
    const [, topic, number] = /^([^:]+):(\d{1,9})$/.exec(place) ?? [];
    if (topic === undefined) throw new UsageError(`TOPIC:PARTITION must be a partition such as orders:0, not "${place}"`);
    const partition = Number(number);
    const { isolation } = options;
    const offset = options.offset === undefined ? undefined : parseCount(options.offset);
    if (options.offset !== undefined && offset === undefined)
      throw new UsageError(`--offset must be the offset of a record, not "${options.offset}"`);
    return withClient(options, terminal, async (client, [address]) => {
      const admin = adminAt(address);
      const status = await describeGroup(client, groupId);
      const committedOffset = status.partitions.find((each) => each.topic === topic && each.partition === partition)?.offset;
      if (committedOffset === undefined)
        throw new MillraceError(
          'invalid-request',
          `${groupId} has no committed offset in ${place}; set one with millrace group reset`,
        );
      const print = (json: object, text: string) =>
        terminal.out(options.json ? `${JSON.stringify({ groupId, topic, partition, committedOffset, ...json })}\n` : text);
      if (offset === undefined) {
        const next = await admin.locateRecord({ topic, partition, from: committedOffset, isolation });
        print({ dryRun: true, ...next }, formatNext(status, { topic, partition, committedOffset }, next));
        return 'done';
      }
      const result = await admin.skipRecord({ group: groupId, topic, partition, committedOffset, offset, isolation });
      const lines = [
        result.isSkipped ? `skipped offset ${offset} of ${place}` : `${groupId} has already passed offset ${offset} of ${place}`,
        ...result.removedMembers.map((memberId) => `member ${memberId} must join again; restart it if its handler hangs`),
        ...(result.isSkipped && result.removedMembers.length === 0 ? [selfAssigned] : []),
      ];
      print({ dryRun: false, offset, ...result }, lines.map((line) => `${printable(line)}\n`).join(''));
      return 'done';
    });
  },
});

interface Committed {
  readonly topic: string;
  readonly partition: number;
  readonly committedOffset: number;
}

function formatNext(status: GroupStatus, { topic, partition, committedOffset }: Committed, next: LocatedRecord): string {
  const { offset, transaction } = next;
  if (offset === undefined) return `nothing to skip: ${noRecordText(next)}\n`;
  const lines = [
    `the committed offset is ${committedOffset}, and the next record is at offset ${offset}`,
    `to see it: millrace consume ${topic} --partition ${partition} --from ${offset} --max 1 --isolation read_uncommitted`,
    ...(transaction === undefined || transaction.outcome === 'committed'
      ? []
      : [`its transaction is ${transaction.outcome}; if the group reads only committed records, add --isolation read_committed`]),
    ...ownersIn(status)(topic, partition).map(
      ({ memberId }) => `skipping makes member ${memberId} join again, and repeat the records that it has not committed`,
    ),
    `dry run: nothing was changed; add --offset ${offset} to skip this record`,
  ];
  return lines.map((line) => `${printable(line)}\n`).join('');
}

export const groupResend = defineCommand({
  summary: "Send the records of a queue's dead letters to their topics again; a dry run unless --execute is given",
  example: 'millrace group resend mailers --from beginning',
  positionals: [{ name: 'GROUP', help: 'id of the queue' }],
  options: {
    from: { kind: 'text', value: 'POSITION', help: 'all dead letters since this time, or since the beginning' },
    letter: { kind: 'list', value: 'PARTITION:OFFSET', help: 'instead of --from: one record of the dead-letter topic' },
    'without-headers': { kind: 'flag', help: "if the original record is gone, send the dead letter's key and value alone" },
    execute: { kind: 'flag', help: 'send them; without it, they are only listed' },
    ...jsonOption,
    ...clientOptions,
  },
  run({ options, positionals: [groupId = ''] }, terminal) {
    const { from, execute, json } = options;
    if ((from === undefined) === (options.letter.length === 0))
      throw new UsageError('give either --from (beginning or a time) or --letter PARTITION:OFFSET');
    const time = from === undefined || from === 'beginning' ? 0 : parseTimePosition('--from', from);
    if (time === undefined) throw new UsageError(`--from must be beginning or a time such as 2h or 14:30, not "${from}"`);
    const named = [...new Set(options.letter)].map(parseLetter);
    return withClient(options, terminal, async (client) => {
      const status = await describeGroup(client, groupId);
      const topic = status.deadLetterTopic;
      if (topic === undefined)
        throw new MillraceError('invalid-request', `${groupId} has no dead-letter topic, or you may not describe that topic`);
      const letters =
        from === undefined
          ? await namedLetters(client, groupId, topic, named)
          : lettersFrom(client, groupId, topic, time === 0 ? 'beginning' : { time });
      const resendOptions = { allowsMissingHeaders: options['without-headers'], isDryRun: !execute };
      let sentCount = 0;
      let failedCount = 0;
      for await (const resent of resendDeadLetters(client, status, letters, resendOptions)) {
        if (resent.isSent) sentCount++;
        else failedCount++;
        terminal.out(`${json ? resentJson(resent, execute) : printable(resentLine(resent, execute))}\n`);
      }
      const total = `${counted(sentCount, 'record')}${failedCount > 0 ? `, but not ${failedCount} more` : ''}`;
      if (!json) terminal.out(execute ? `sent ${total}\n` : `dry run: add --execute to send ${total}\n`);
      return failedCount > 0 ? 'failed' : 'done';
    });
  },
});

function parseLetter(text: string): { readonly partition: number; readonly offset: number } {
  const [, partition, offset] = /^(\d{1,9}):(\d{1,15})$/.exec(text) ?? [];
  if (offset === undefined) throw new UsageError(`--letter must be a partition and an offset such as 0:17, not "${text}"`);
  return { partition: Number(partition), offset: Number(offset) };
}

async function namedLetters(client: Client, groupId: string, topic: string, places: readonly ReturnType<typeof parseLetter>[]) {
  const letters: DeadLetter[] = [];
  for (const { partition, offset } of places) {
    const [record] = (await fetch(client, { topic, partition, offset, maxBytes: 1 })).records;
    const letter = record?.offset === offset ? parseDeadLetter(record, groupId) : undefined;
    if (letter === undefined)
      throw new MillraceError(
        'invalid-request',
        `${topic} has no dead letter of ${groupId} at ${partition}:${offset}; nothing was sent`,
      );
    letters.push(letter);
  }
  return letters;
}

/** Reads up to the end offsets at the start, so that a record that fails again is not sent a second time. */
async function* lettersFrom(client: Client, groupId: string, topic: string, from: 'beginning' | { readonly time: number }) {
  const ends = await client.admin.listOffsets(topic, 'end');
  for (const { error } of ends) if (error !== undefined) throw error;
  for (const { partition, offset: endOffset } of ends) {
    for await (const record of read(client, { topic, partition, from, endOffset })) {
      const letter = parseDeadLetter(record, groupId);
      if (letter !== undefined) yield letter;
    }
  }
}

function resentLine(resent: Resent, isExecuted: boolean): string {
  const { record, source, error } = resent.letter;
  const subject = `${record.partition}:${record.offset} (offset ${source.offset} of ${source.topic}:${source.partition})`;
  if (!resent.isSent) return `${subject} failed: ${resent.problem}`;
  const outcome = isExecuted ? `is now at offset ${resent.offset}` : 'would be sent';
  const cause = isExecuted || error === '' ? '' : `; it failed with ${JSON.stringify(error.slice(0, 200))}`;
  return `${subject} ${outcome}${resent.hasHeaders ? '' : ', without its headers'}${cause}`;
}

function resentJson({ letter: { record, source }, ...outcome }: Resent, isExecuted: boolean): string {
  return JSON.stringify({
    dryRun: !isExecuted,
    letter: { partition: record.partition, offset: record.offset },
    source,
    ...outcome,
  });
}
