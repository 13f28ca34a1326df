// Clients that schedule, replace and cancel jobs. Each job ID has one caller, which makes one call at a time and so knows what
// docs/reference/queues.md promises for it.

import { setTimeout as sleep } from 'node:timers/promises';
import { type Client, MillraceError, text } from '@millrace/client';
import { Progress, type Workload, type WorkloadContext } from './workload.js';

const topic = 'reminders';
const delaysMs = [300, 1500, 4000];
/**
 * The delay of a job that must never run: one hour, while a simulation lasts only minutes. The simulator can set a node's clock
 * several hours ahead. If this job runs, a node has believed that wrong clock, which is a bug.
 */
const distantMs = 3_600_000;
/** Nodes read their clocks in whole milliseconds, and measure each other's over links with a delay. */
const toleranceMs = 20;

/** One value of a job. It is scheduled again only after it has arrived. */
interface Version {
  readonly value: string;
  /** When its latest call began, plus the delay. */
  earliestMs: number;
  allowedCount: number;
  arrivedCount: number;
  /** Why it must not arrive any more. */
  ban?: string;
}

export async function startSchedule({ nodes, clients, random, report, isProducing, watch }: WorkloadContext): Promise<Workload> {
  await clients[0].admin.createTopic(topic, { partitions: 2 });
  const progress = new Progress();
  const versions = new Map<string | null, Version>();
  /** The acknowledged jobs that no later call concerns. */
  const awaited = new Set<Version>();
  const counts = { 'scheduled jobs': 0, 'cancelled jobs': 0 };
  // A single node has to trust its clock, so no job is too early for it once that has been wrong.
  let hasTrustedWrongClock = false;
  setInterval(() => {
    hasTrustedWrongClock ||= nodes.length === 1 && nodes[0]?.host.clockSkewMs !== 0;
  }, 100);
  const isBeforeDue = ({ earliestMs }: Version) => !hasTrustedWrongClock && performance.now() < earliestMs - toleranceMs;

  const read = async () => {
    for await (const { value } of clients[0].consumer({
      topics: [topic],
      from: 'beginning',
      valueDeserializer: text.deserialize,
    })) {
      const version = versions.get(value);
      if (value === 'tick') progress.complete('repeating job', performance.now());
      else if (version === undefined) report.onViolation('invented-record', `the job "${value}" was never scheduled`);
      else if (++version.arrivedCount > version.allowedCount) report.onViolation('job-repeated', `the job "${value}" ran again`);
      else if (version.ban !== undefined) report.onViolation('job-not-cancelled', `the job "${value}" ran after ${version.ban}`);
      else if (isBeforeDue(version)) report.onViolation('job-early', `the job "${value}" ran before it was due`);
    }
  };

  /** Resolves with `undefined` if the outcome is unknown. */
  const attempt = <T>(call: Promise<T>) =>
    call.catch((error) => (error instanceof MillraceError && error.retriable ? undefined : Promise.reject(error)));

  const ban = (version: Version, reason: string) => {
    if (version.arrivedCount === version.allowedCount)
      report.onViolation('job-not-cancelled', `the job "${version.value}" ran, but ${reason}`);
    version.ban = reason;
  };

  const drive = async (client: Client, name: string, id: string) => {
    /** The job that the last call has scheduled for certain. */
    let current: Version | undefined;
    for (progress.expect(name); isProducing(); await sleep(random.between(10, 400))) {
      const [previous, startedMs, delayMs] = [current, performance.now(), random.pick(delaysMs)];
      const isPending = previous !== undefined && previous.arrivedCount < previous.allowedCount;
      current = undefined;
      if (random.chance(0.35)) {
        const isCancelled = await attempt(client.cancel(topic, id));
        counts['cancelled jobs'] += Number(isCancelled === true);
        if (previous !== undefined && isCancelled === true) ban(previous, 'cancel has returned true');
        else if (isPending && isCancelled === false && isBeforeDue(previous))
          report.onViolation('job-lost', `cancel has returned false for the job "${previous.value}", which is not due yet`);
        continue;
      }
      const fresh = { value: `${id} ${versions.size}`, earliestMs: 0, allowedCount: 0, arrivedCount: 0 };
      const version = previous === undefined || isPending ? fresh : previous;
      versions.set(
        version.value,
        Object.assign(version, { earliestMs: startedMs + delayMs, allowedCount: version.allowedCount + 1 }),
      );
      if ((await attempt(client.schedule({ topic, key: id, value: version.value }, { id, delayMs }))) === undefined) continue;
      counts['scheduled jobs'] += 1;
      progress.complete(name, startedMs);
      if (isPending && isBeforeDue(previous)) ban(previous, 'it was replaced before it was due');
      current = version;
      if (random.chance(0.4)) continue;
      for (awaited.add(version); version.arrivedCount < version.allowedCount;) await sleep(100);
      awaited.delete(version);
    }
  };

  watch('job reader', read());
  await clients[0].schedule({ topic, value: 'tick' }, { id: 'tick', everyMs: 2000 });
  progress.expect('repeating job');
  // This job must never run. The others are delayed by at most 4 s, which is less than a restart takes. So they cannot show that
  // a node has restarted with its clock ahead and runs jobs early.
  versions.set('distant', { value: 'distant', earliestMs: performance.now() + distantMs, allowedCount: 1, arrivedCount: 0 });
  await clients[0].schedule({ topic, value: 'distant' }, { id: 'distant', delayMs: distantMs });
  for (const [index, client] of clients.entries())
    for (const id of 'ab') watch('job caller', drive(client, `job of client ${index}`, `${id}${index}`));
  const findUnfinished = async () => {
    await clients[0].cancel(topic, 'tick');
    return awaited.size === 0 ? undefined : `the jobs ${[...awaited].map(({ value }) => `"${value}"`)} have not run`;
  };
  return { progress, topics: [topic, '__scheduled_jobs'], counts: () => counts, findUnfinished };
}
