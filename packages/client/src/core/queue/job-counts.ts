// Counts the jobs of a queue by their state, for the CLI's `group` command and the console's group page.
//
// A *queue* is a share group (KIP-932), and a *job* is a record of one of its topics. The group's status has offsets and lags,
// from which this file derives what an operator wants to know. Three counts are part of a partition's lag:
//
// - `locked` records are held by a worker, which is a member of the group.
// - `postponed` records will be delivered again after a delay.
// - `archiving` records have failed for good, and are still to be copied to the dead-letter topic.
//
// A job is *due* if it is in the lag and is neither postponed nor archiving. Say the lag is 100, with 10 locked, 5 postponed and
// 2 archiving. Then 93 jobs are due: 10 are running, and 83 are waiting. *Scheduled* jobs are not in the lag, because the cluster
// appends them to the topic only when their time comes.

import type { GroupPartitionStatus, GroupStatus } from '@millrace/protocol/admin/group-status';
import type { Client } from '../client.js';
import { readPartition } from '../consumer/range.js';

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
  /** The timestamp of the oldest job that is waiting or running. Only the 32 partitions with the most such jobs are read. */
  readonly oldestAt: number | undefined;
  /** When the next scheduled job is due. */
  readonly nextAt: number | undefined;
  /** Why scheduled jobs whose time has come cannot be appended to their topic. Undefined if nothing is wrong. */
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

/** Reads the partition's first due job, which is at `dueOffset`, and returns its timestamp. */
async function firstDueTimestamp(client: Client, { topic, partition, dueOffset = 0 }: GroupPartitionStatus) {
  const signal = AbortSignal.timeout(readTimeoutMs);
  const range = { topic, partition, from: { offset: dueOffset }, maxBytes: 1, signal };
  for await (const { timestamp } of readPartition(client.context, range)) return timestamp;
  return undefined;
}

async function countRecords({ admin }: Client, topic: string): Promise<number | undefined> {
  const [starts, ends] = await Promise.all([admin.listOffsets(topic, 'beginning'), admin.listOffsets(topic, 'end')]);
  return sumOf(
    ends.map(({ offset, error }, index) => (error || starts[index]?.error ? undefined : offset - (starts[index]?.offset ?? 0))),
  );
}
