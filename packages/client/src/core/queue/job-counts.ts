// A queue in terms of jobs instead of offsets, for the CLI and the console.

import type { GroupPartitionStatus, GroupStatus } from '@millrace/protocol/admin/group-status';
import type { Client } from '../client.js';

/** A field is undefined if a node did not respond, or if the caller may not read what it needs. */
export interface JobCounts {
  readonly waiting: number | undefined;
  /** Includes the jobs that workers have prefetched. */
  readonly running: number | undefined;
  /** Released with a delay, or waiting for a retry. */
  readonly postponed: number | undefined;
  readonly scheduled: number | undefined;
  /** The records of the dead-letter topic, and those that are still to be written. */
  readonly dead: number | undefined;
  /** The timestamp of the oldest job that is waiting or running, in the 32 partitions that lag most. */
  readonly oldestAt: number | undefined;
  /** When the next scheduled job is due. */
  readonly nextAt: number | undefined;
  /** Why scheduled jobs that are due cannot be appended. */
  readonly problem: string | undefined;
}

const partitionsReadMax = 32;
const readTimeoutMs = 3_000;

const unknown = () => undefined;
const sumOf = (counts: readonly (number | undefined)[]) =>
  counts.reduce((sum, count) => (sum === undefined || count === undefined ? undefined : sum + count), 0);
const dueCountOf = ({ lag, postponed = 0, archiving = 0 }: GroupPartitionStatus) =>
  lag && Math.max(0, lag - postponed - archiving);

function earliestOf(times: readonly (number | undefined)[]): number | undefined {
  const known = times.filter((time) => time !== undefined);
  return known.length === 0 ? undefined : Math.min(...known);
}

export async function countJobs(client: Client, { partitions, deadLetterTopic }: GroupStatus): Promise<JobCounts> {
  const topics = [...new Set(partitions.map(({ topic }) => topic))];
  const lagging = partitions.filter(dueCountOf).sort((a, b) => (dueCountOf(b) ?? 0) - (dueCountOf(a) ?? 0));
  const [schedules, timestamps, lettersCount] = await Promise.all([
    Promise.all(topics.map((topic) => client.admin.describeSchedule({ topic }).catch(unknown))),
    Promise.all(lagging.slice(0, partitionsReadMax).map((each) => firstDueTimestamp(client, each).catch(unknown))),
    deadLetterTopic === undefined ? undefined : countRecords(client, deadLetterTopic).catch(unknown),
  ]);
  const [due, running] = [sumOf(partitions.map(dueCountOf)), sumOf(partitions.map(({ locked }) => locked))];
  return {
    waiting: due === undefined || running === undefined ? undefined : Math.max(0, due - running),
    running,
    postponed: sumOf(partitions.map(({ postponed = 0 }) => postponed)),
    scheduled: sumOf(schedules.map((schedule) => schedule?.count)),
    dead: sumOf([lettersCount, ...partitions.map(({ archiving = 0 }) => archiving)]),
    oldestAt: earliestOf(timestamps),
    nextAt: earliestOf(schedules.map((schedule) => schedule?.next[0]?.atMs)),
    problem: schedules.find((schedule) => schedule?.problem)?.problem,
  };
}

async function firstDueTimestamp(client: Client, { topic, partition, dueOffset = 0 }: GroupPartitionStatus) {
  const signal = AbortSignal.timeout(readTimeoutMs);
  for await (const { timestamp } of client.read({ topic, partition, from: { offset: dueOffset }, maxBytes: 1, signal }))
    return timestamp;
  return undefined;
}

async function countRecords({ admin }: Client, topic: string): Promise<number | undefined> {
  const [starts, ends] = await Promise.all([admin.listOffsets(topic, 'beginning'), admin.listOffsets(topic, 'end')]);
  return sumOf(
    ends.map(({ offset, error }, index) => (error || starts[index]?.error ? undefined : offset - (starts[index]?.offset ?? 0))),
  );
}
