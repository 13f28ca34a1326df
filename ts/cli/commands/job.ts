// The commands `millrace job schedule`, `list` and `cancel`. A job is a record that the cluster stores now, and appends to a
// topic later, either once or at an interval (docs/internals/scheduler.md).
//
// A repeating job runs with the permissions and the quota of its author, the user that scheduled it last. The job is paused while
// its author may not write to the topic or is over its quota.

import { parseDuration } from '@millrace/common/quantities';
import { clientOptions, jsonOption, printResult } from '../client/bootstrap.js';
import { withClient } from '../client/client-session.js';
import { columns, counted, printable } from '../client/columns.js';
import { existingTopic } from '../client/topics.js';
import { defineCommand } from '../command.js';
import { parseTime } from '../consume/from.js';
import { UsageError } from '../usage-error.js';

const topicArgument = { name: 'TOPIC', help: 'topic name' };
const timeText = (ms: number) => new Date(ms).toISOString();

function durationOf(option: string, text: string | undefined): number | undefined {
  const ms = text === undefined ? undefined : parseDuration(text);
  if (text !== undefined && ms === undefined)
    throw new UsageError(`${option} must be a duration such as 90s or 2h, not "${text}"`);
  return ms;
}

export const jobSchedule = defineCommand({
  summary: 'Have the cluster append a record to a topic at a time, after a delay or at an interval',
  example: 'millrace job schedule orders hello --id greeting --delay 1h',
  positionals: [topicArgument, { name: 'VALUE', help: 'the value, as text' }],
  options: {
    id: { kind: 'text', value: 'ID', help: 'names the job, and replaces a different one with this ID; the default is random' },
    key: { kind: 'text', value: 'KEY', help: 'the key, as text' },
    at: { kind: 'text', value: 'TIME', help: 'when the job is due, as ISO 8601 or in milliseconds' },
    delay: { kind: 'text', value: 'DURATION', help: 'instead of --at: how long from now, such as 90s or 2h' },
    every: { kind: 'text', value: 'DURATION', help: 'repeat the job until it is cancelled' },
    ...jsonOption,
    ...clientOptions,
  },
  run({ options, positionals: [topic = '', value = ''] }, terminal) {
    const { id, key = null } = options;
    const [delayMs, everyMs] = [durationOf('--delay', options.delay), durationOf('--every', options.every)];
    const at = options.at === undefined ? undefined : parseTime('--at', options.at);
    if (at === undefined ? (delayMs ?? everyMs) === undefined : delayMs !== undefined)
      throw new UsageError('give --at, --delay or --every, but not both --at and --delay');
    return withClient(options, terminal, async (client) => {
      await existingTopic(client, topic);
      const job = await client.schedule({ topic, key, value }, { id, at, delayMs, everyMs });
      const done = `${printable(job.id)} for ${timeText(job.at)}`;
      const text = job.isNew ? `scheduled ${done}` : `already scheduled ${done}; it now runs with your permissions`;
      return printResult(terminal, options, job, `${text}\n`);
    });
  },
});

export const jobList = defineCommand({
  summary: "Count a topic's scheduled jobs, and list the next 100",
  example: 'millrace job list orders',
  positionals: [topicArgument],
  options: { ...jsonOption, ...clientOptions },
  run({ options, positionals: [topic = ''] }, terminal) {
    return withClient(options, terminal, async (client) => {
      await existingTopic(client, topic);
      const schedule = await client.admin.describeSchedule({ topic });
      const { count, next, problem } = schedule;
      const rows = next.map(({ id, atMs, paused = '' }) => [id, timeText(atMs), paused]);
      const titles = ['id', 'due', schedule.pausedCount === undefined ? '' : 'paused because'];
      if (options.json) terminal.out(`${JSON.stringify(schedule)}\n`);
      else terminal.out(`${rows.length === 0 ? '' : columns(titles, rows)}${counted(count, 'scheduled job')}\n`);
      if (problem !== undefined) terminal.error(`millrace: warning: jobs are overdue: ${printable(problem)}\n`);
      if (schedule.pausedCount !== undefined)
        terminal.error("to resume a job, restore its author's permission or quota, or schedule its ID again as another user\n");
      return 'done';
    });
  },
});

export const jobCancel = defineCommand({
  summary: 'Cancel a scheduled job; exits with 5 if it is unknown or has been sent',
  example: 'millrace job cancel orders greeting',
  positionals: [topicArgument, { name: 'ID', help: "the job's ID" }],
  options: clientOptions,
  run({ options, positionals: [topic = '', id = ''] }, terminal) {
    return withClient(options, terminal, async (client) => {
      await existingTopic(client, topic);
      const isCancelled = await client.cancel(topic, id);
      if (isCancelled) terminal.out(`cancelled ${printable(id)}\n`);
      else terminal.error(`millrace: ${topic} has no scheduled job '${printable(id)}'; it may have been sent or cancelled\n`);
      return isCancelled ? 'done' : 'notFound';
    });
  },
});
