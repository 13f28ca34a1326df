// The last day of a node's main figures, and of the cluster's events as the node saw them.
//
// The history is served from memory, and copied to DATA/history/ so that it survives a crash. It is expendable: the node never
// waits for those files, at most one operation on them is in flight, and a failure is only logged.
//
//   file      entries                            lines   bytes per line   both files
//   recent    a sample of five seconds             744             5120      7.3 MiB
//   day       a sample of a minute               1,450             5120     14.2 MiB
//   nodes     an event that concerns a node        500              256      0.2 MiB
//   changes   a change of leaders or configs       500             1024      1.0 MiB

import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { sleep } from '@millrace/common/async';
import type { Clock } from '@millrace/common/clock';
import { failed, ok, type Result } from '@millrace/common/result';
import { type ClusterHistory, nodeEventKinds } from '@millrace/protocol/admin/history';
import type { Failure } from '@millrace/protocol/errors';
import type { Logger } from 'pino';
import type { Delta } from '../../cluster/metadata/reducer.js';
import { PacedQueue } from '../../model/paced-queue.js';
import type { HistoryRequest } from '../../model/ports.js';
import { matches } from '../../rpc/schema.js';
import { eventSchema, eventsOf, ownStart, type RecordedEvent } from './events.js';
import {
  forecast,
  type HistoryQuery,
  type HistoryReport,
  historySchemas,
  isForCluster,
  isNeededFor,
  mergeReports,
  minuteMs,
  queryOf,
  recentMs,
  sampleMs,
  summarize,
} from './reports.js';
import { RotatingLog } from './rotating-log.js';
import { combineSamples, type Sample, Sampler, type SamplerPorts, sampleSchema } from './samples.js';

export interface NodeHistoryPorts extends Omit<SamplerPorts, 'monotonicMs'> {
  readonly nodeId: number;
  /** The data directory that holds the files. */
  readonly data: string;
  readonly hasStoppedCleanly: boolean;
  readonly clock: Clock;
  readonly log: Pick<Logger, 'warn'>;
  /** The IDs of all registered nodes. */
  nodeIds(): Iterable<number>;
  /** Calls `respond` on another node. Resolves with `undefined` if that node cannot be reached. */
  ask(nodeId: number, query: HistoryQuery): Promise<unknown>;
}

/** A timer that fires this much too early still ends its interval. */
const timerSlackMs = 500;
const responseWaitMs = 2000;
const stopWaitMs = 1000;
/** The limit on requests in progress, separately for the cluster's history and for those of topics and groups. */
const requestsMax = 16;
const watchedMax = 8;
const watchedLengthMax = 255;

const minuteOf = ({ timeMs }: Sample) => timeMs - (timeMs % minuteMs);

/** Records this node's history, and answers requests for that of the whole cluster. Runs on the cluster thread. */
export class NodeHistory {
  readonly sampler: Sampler;
  readonly #ports: NodeHistoryPorts;
  readonly #recent: RotatingLog<Sample>;
  readonly #day: RotatingLog<Sample>;
  /** Events of nodes have their own log, so that a flood of config changes cannot push out a failover. */
  readonly #nodeEvents: RotatingLog<RecordedEvent>;
  readonly #changes: RotatingLog<RecordedEvent>;
  /** The samples of the minute that is not in `#day` yet. */
  #openMinute: Sample[] = [];
  /**
   * The topics and groups whose history was requested last, oldest first. Samples include them even if they are not among the
   * busiest.
   */
  readonly #watched = new Set<string>();
  /** Limits the building and merging of reports to half of the thread's time. */
  readonly #work: PacedQueue;
  readonly #requestCounts = { cluster: 0, subject: 0 };
  /** The file operations in progress. */
  #io: Promise<void> | undefined;
  #hasWriteFailed = false;
  /** Stops the sampling. It is undefined unless the history is running. */
  #cancelTimer: (() => void) | undefined;

  constructor(ports: NodeHistoryPorts) {
    const { data, clock } = ports;
    const pathOf = (name: string) => join(data, 'history', name);
    this.#ports = ports;
    this.sampler = new Sampler({ ...ports, monotonicMs: () => clock.monotonicMs() });
    this.#recent = new RotatingLog(pathOf('recent'), sampleSchema, { capacity: recentMs / sampleMs, lineSizeMax: 5120 });
    this.#day = new RotatingLog(pathOf('day'), sampleSchema, { capacity: 1450, lineSizeMax: 5120 });
    this.#nodeEvents = new RotatingLog(pathOf('nodes'), eventSchema, { capacity: 500, lineSizeMax: 256 });
    this.#changes = new RotatingLog(pathOf('changes'), eventSchema, { capacity: 500, lineSizeMax: 1024 });
    this.#work = new PacedQueue(clock, 4 * requestsMax);
  }

  get #logs() {
    return [this.#nodeEvents, this.#changes, this.#recent, this.#day];
  }

  /** Starts sampling at once. Resolves when the files have been read, which the node need not wait for. */
  start(): Promise<void> {
    this.#sampleLater();
    return this.#runIo(() => this.#load());
  }

  /** Waits briefly for the last write, because the data directory is about to be unlocked. */
  async stop(): Promise<void> {
    await Promise.race([this.#io, sleep(this.#ports.clock, stopWaitMs)]);
    this.#cancelTimer?.();
    this.#cancelTimer = undefined;
  }

  /** Records the events of a metadata entry. `index` is undefined for a snapshot, whose changes happened at unknown times. */
  onEntry(delta: Delta, index: number | undefined): void {
    if (index !== undefined) this.#addEvents(eventsOf(delta, index, this.#ports.clock.wallMs()));
  }

  /** Records this node's start, given the entry or snapshot that has registered it. */
  onRegistered({ before, after }: Delta, index: number | undefined): void {
    const { nodeId, hasStoppedCleanly, clock } = this.#ports;
    const node = after.nodes.get(nodeId);
    if (node) this.#addEvents([ownStart(node, index === undefined ? undefined : before, hasStoppedCleanly, clock.wallMs())]);
  }

  /** Asks every node for its report. One that does not respond in time becomes a gap. */
  async describe(request: HistoryRequest): Promise<Result<ClusterHistory, Failure>> {
    const { clock, nodeId: ownId, ask } = this.#ports;
    const nodeIds = [...new Set([...this.#ports.nodeIds(), ownId])].sort((a, b) => a - b);
    if (request.node !== undefined && !nodeIds.includes(request.node))
      return failed({ error: 'invalid-request', message: `node ${request.node} is not registered; see millrace cluster status` });
    const overloaded = failed<Failure>({
      error: 'overloaded',
      message: 'too many requests for the history are running; try again',
    });
    const kind = isForCluster(request) ? 'cluster' : 'subject';
    if (this.#requestCounts[kind] >= requestsMax) return overloaded;
    this.#requestCounts[kind] += 1;
    const nowMs = clock.wallMs();
    const query = queryOf(request, nowMs);
    const waiting = new AbortController();
    const deadline = sleep(clock, responseWaitMs, waiting.signal);
    const reportOf = async (nodeId: number) => {
      if (nodeId === ownId) return [nodeId, await this.respond(query)] as const;
      const response = await Promise.race([ask(nodeId, query), deadline]);
      return [nodeId, matches(historySchemas.report, response) ? response : undefined] as const;
    };
    const reports = new Map(await Promise.all(nodeIds.map(reportOf)));
    waiting.abort();
    const merged = await this.#paced(query, () => mergeReports(query, reports, nowMs, request.node));
    this.#requestCounts[kind] -= 1;
    return merged === undefined ? overloaded : ok(merged);
  }

  /** Returns this node's report, or `undefined` if the query is malformed or too many are waiting. */
  async respond(query: unknown): Promise<HistoryReport | undefined> {
    if (!matches(historySchemas.query, query) || query.stepMs < sampleMs) return undefined;
    this.#watch(query.topic ?? query.group);
    return this.#paced(query, () => this.#report(query));
  }

  readonly forecasts = () => {
    const { nodeId, clock, drives } = this.#ports;
    return drives().map((drive) => forecast(nodeId, drive, this.#day.entries, clock.wallMs()));
  };

  /** When a node failed, if nothing has happened to it since. */
  readonly failedAtMs = (nodeId: number): number | undefined => {
    const last = this.#nodeEvents.entries.findLast((event) => event.nodeId === nodeId);
    return last?.kind === 'failover' ? last.timeMs : undefined;
  };

  #paced<T>(query: HistoryQuery, task: () => T): Promise<T | undefined> {
    return new Promise((resolve) => {
      if (!this.#work.add(isForCluster(query) ? 'cluster' : 'subject', () => resolve(task()))) resolve(undefined);
    });
  }

  #watch(name: string | undefined): void {
    if (name === undefined || name.length > watchedLengthMax) return;
    this.#watched.delete(name);
    this.#watched.add(name);
    const [oldest = ''] = this.#watched;
    if (this.#watched.size > watchedMax) this.#watched.delete(oldest);
  }

  #report(query: HistoryQuery): HistoryReport {
    const minutes = [...this.#day.entries, ...this.#openMinute];
    const eventLogs = [this.#nodeEvents, this.#changes];
    const oldestMs = minutes.reduce((least, { timeMs }) => Math.min(least, timeMs), Number.POSITIVE_INFINITY);
    return {
      ...summarize(query.stepMs % minuteMs === 0 ? minutes : this.#recent.entries, query),
      ...(minutes.length > 0 && { oldestMs: this.#exactOldestMs(oldestMs) }),
      events: eventLogs.flatMap(({ entries }) => entries.filter((event) => isNeededFor(query, event))),
      eventsDroppedUntilMs: Math.max(...eventLogs.map(({ isFull, entries }) => (isFull ? (entries[0]?.timeMs ?? 0) : 0))),
      drives: isForCluster(query) ? this.forecasts() : [],
    };
  }

  /** Returns the time of the node's first sample if that is still kept, and otherwise the start of its oldest minute. */
  #exactOldestMs(oldestMinuteMs: number): number {
    const [first] = this.#recent.entries;
    return first !== undefined && minuteOf(first) === oldestMinuteMs ? first.timeMs : oldestMinuteMs;
  }

  /** Samples end at multiples of five seconds of the cluster's time, so that those of all nodes cover the same intervals. */
  #sampleLater(): void {
    const { clock } = this.#ports;
    const sinceEndMs = () => ((clock.wallMs() + timerSlackMs) % sampleMs) - timerSlackMs;
    this.#cancelTimer = clock.after(sampleMs - sinceEndMs(), () => {
      this.#sampleLater();
      const nowMs = clock.wallMs() + timerSlackMs;
      this.#addSample(this.sampler.take(Math.max(0, nowMs - (nowMs % sampleMs) - sampleMs), this.#watched));
    });
  }

  #addSample(sample: Sample): void {
    this.#recent.add(sample);
    this.#addToMinute(sample);
    this.#save();
  }

  #addToMinute(sample: Sample): void {
    const [first] = this.#openMinute;
    // The second condition bounds the list if the clock keeps being set back.
    if (first && (minuteOf(first) !== minuteOf(sample) || this.#openMinute.length >= (2 * minuteMs) / sampleMs)) {
      this.#day.add(combineSamples(minuteOf(first), this.#openMinute, this.#watched));
      this.#openMinute = [];
    }
    this.#openMinute.push(sample);
  }

  #addEvents(events: readonly RecordedEvent[]): void {
    for (const event of events)
      (nodeEventKinds.some((kind) => kind === event.kind) ? this.#nodeEvents : this.#changes).add(event);
    this.#save();
  }

  async #load(): Promise<void> {
    const { data, log } = this.#ports;
    let damagedCount = 0;
    for (const each of this.#logs) damagedCount += await each.load();
    if (damagedCount > 0) log.warn({ damagedCount, data }, 'skipped damaged lines of the history; its charts will have gaps');
    // The previous run's last minute is only among the recent samples.
    const closedMinutes = new Set(this.#day.entries.map(({ timeMs }) => timeMs));
    const open = this.#openMinute;
    const unclosed = this.#recent.entries.filter((sample) => !closedMinutes.has(minuteOf(sample)) && !open.includes(sample));
    this.#openMinute = [];
    for (const sample of [...unclosed, ...open]) this.#addToMinute(sample);
  }

  #save(): void {
    if (this.#io === undefined && this.#nextToSave() !== undefined) void this.#runIo(async () => undefined);
  }

  /** A drive that is full, stalled or failed gets no writes. The entries wait in memory until it works again. */
  #nextToSave() {
    const { data, drives } = this.#ports;
    const unsaved = this.#cancelTimer && this.#logs.find(({ hasUnsaved }) => hasUnsaved);
    return unsaved && drives().some(({ path, state }) => path === data && state === 'online') ? unsaved : undefined;
  }

  /** Runs `first`, and then saves entries until none is left. After a failure, the next sample tries again. */
  #runIo(first: () => Promise<void>): Promise<void> {
    const { data, log } = this.#ports;
    const run = async () => {
      await first();
      for (let next = this.#nextToSave(); next !== undefined; next = this.#nextToSave()) {
        await next.saveSome().catch(async (error) => {
          if (error.code !== 'ENOENT') throw error;
          await mkdir(join(data, 'history'));
        });
        this.#hasWriteFailed = false;
      }
    };
    this.#io = run()
      .catch((error: unknown) => {
        const text = 'could not write the history; a restart will lose its newest part. Check the disk, or delete history/';
        if (!this.#hasWriteFailed) log.warn({ problem: String(error), data }, text);
        this.#hasWriteFailed = true;
      })
      .finally(() => {
        this.#io = undefined;
      });
    return this.#io;
  }
}
