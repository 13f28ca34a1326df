// Computes the cluster's *verdict* (healthy, degraded or unhealthy) for `millrace cluster status`, the console and /metrics. A
// *condition* is a rule in conditions.ts, such as "a drive is full". A *finding* is one case in which it holds, such as one drive
// of node 2. A finding affects the verdict only once it has lasted for its condition's grace period.
//
// Each node checks the conditions every five seconds, and remembers since when each finding has held. The node that is asked for
// the verdict checks again, and asks all others to do the same. A running node that does not respond is itself a problem, so
// "healthy" always means that every node has checked.

import { isDeepStrictEqual } from 'node:util';
import { sleep } from '@millrace/common/async';
import type { Clock } from '@millrace/common/clock';
import type { MetricsBuffer } from '@millrace/common/metrics/buffer';
import {
  type ClusterHealth,
  type ConsumerLag,
  type HealthProblem,
  type NodeLoad,
  severities,
  verdicts,
} from '@millrace/protocol/admin/health';
import { offsetsTopic } from '@millrace/protocol/internal-topics';
import { type StaticViewInfo, View, type ViewChange } from '../../cluster/view.js';
import { noNode } from '../../model/cluster.js';
import { array, boolean, count, matches, number, object, oneOf, optional, type TypeOf, text, typed } from '../../rpc/schema.js';
import type { NodeHealth } from '../threads/messages.js';
import {
  type Condition,
  clusterConditions,
  type Facts,
  type Finding,
  nodeConditions,
  noticeable,
  surveyPartitions,
  syncTimes,
} from './conditions.js';
import { firstConsumers, laggingConsumers } from './consumers.js';
import { type GroupLagReport, ownLags } from './group-lags.js';
import { Readings } from './readings.js';

export interface VerdictPorts {
  readonly clock: Clock;
  readonly facts: StaticViewInfo;
  readonly metricsBuffers: readonly MetricsBuffer[];
  readonly history: Pick<Facts, 'failedAtMs'> & { forecasts(): Facts['forecasts'] };
  stalledDrives(): Facts['stalledDrives'];
  /** `heapSize` is that of this thread. */
  memory(): Omit<Facts['memory'], 'uses'> & { readonly heapSize: number };
  /** Calls `check` on another node. Resolves with `undefined` if that node cannot be reached. */
  ask(nodeId: number): Promise<unknown>;
  /** Called when `exported` has changed. */
  onChange(): void;
}

const problemSchema = typed<HealthProblem>({
  alert: text,
  severity: oneOf(...severities),
  summary: text,
  details: optional(text),
  sinceMs: count,
  nodeId: optional(count),
  drive: optional(text),
  group: optional(text),
  topic: optional(text),
  reason: optional(text),
});
const drive = object({ path: text, syncMeanMs: optional(number) });
const consumerSchema = typed<ConsumerLag>({
  group: text,
  topic: text,
  hasMembers: boolean,
  lagRecords: count,
  lagMs: count,
  partition: count,
  offset: count,
  committedAtMs: optional(number),
  hasNoCommit: optional(boolean),
  limitMs: optional(count),
  lostRecords: optional(count),
});
const memory = object({ residentSize: count, limitSize: count, uses: array(object({ name: text, size: count })) });
const reportSchema = object({
  consumers: array(consumerSchema),
  ofCluster: array(problemSchema),
  ofNode: array(problemSchema),
  load: typed<NodeLoad>({ nodeId: count, coresBusy: number, threadBusy: number, memory, drives: array(drive) }),
});
type Report = TypeOf<typeof reportSchema>;

const intervalMs = 5000;
const responseWaitMs = 2000;
const askAgainMs = 200;
/** The most findings of one condition on one node. One more then counts the rest. */
const findingsMax = 50;
/** In a larger cluster, it would cost too much if every node kept asking all others. */
const watchedNodesMax = 16;
const alertPrefix = 'Millrace';

const keyOf = ({ alert, nodeId, drive, group, topic, reason }: Omit<Finding, 'summary'> & { readonly alert: string }) =>
  JSON.stringify([alert, nodeId, drive, group, topic, reason]);
const rankOf = ({ severity }: Pick<HealthProblem, 'severity'>) => severities.indexOf(severity);
const worstRankOf = (problems: readonly HealthProblem[]) => problems.reduce((worst, each) => Math.max(worst, rankOf(each)), 0);

/** Runs on the cluster thread. */
export class HealthVerdict {
  /** What /metrics shows: the findings that this node has, even in their grace period, and the rank of the worst. */
  exported: NodeHealth['verdict'];
  groups: GroupLagReport = { lags: [], omittedCount: 0 };
  node: NodeHealth | undefined;
  readonly #ports: VerdictPorts;
  readonly #view: View;
  readonly #readings: Readings;
  #partitions: Facts['partitions'] | undefined;
  /** When each present finding was first made. */
  #since = new Map<string, { readonly wallMs: number; readonly monotonicMs: number }>();
  /** The time since which each node has returned no health report, by node ID. */
  #uncheckedSinceMs = new Map<number | undefined, number>();
  #round: Promise<ClusterHealth> | undefined;
  #cancelTimer: (() => void) | undefined;

  constructor(ports: VerdictPorts) {
    this.#ports = ports;
    this.#view = new View(ports.facts);
    this.#readings = new Readings(ports.metricsBuffers, () => ports.clock.monotonicMs());
  }

  get #isStarting(): boolean {
    return this.node?.isStarting !== false;
  }

  start(): void {
    this.#cancelTimer = this.#ports.clock.after(intervalMs, () => this.start());
    this.check();
    // Without a controller no node is fenced, so only asking shows when one stops or starts responding.
    const isWatching = this.#view.controllerId === noNode && this.#view.nodes.length <= watchedNodesMax;
    if (isWatching || this.#uncheckedSinceMs.size > 0) void this.describe();
  }

  stop(): void {
    this.#cancelTimer?.();
  }

  onView(change: ViewChange): void {
    this.#view.apply(change);
    this.#partitions = undefined;
  }

  /** Returns `undefined` until the node has its first health report. */
  check(): Report | undefined {
    const { clock, history, stalledDrives, onChange } = this.#ports;
    const { forecasts, failedAtMs } = history;
    const view = this.#view;
    const node = this.node;
    const readings = this.#readings;
    if (node === undefined) return undefined;
    const now = { wallMs: Math.floor(clock.wallMs()), monotonicMs: clock.monotonicMs() };
    this.#partitions ??= surveyPartitions(view);
    const groups = { ...this.groups, lags: ownLags(view, view.topic(offsetsTopic), this.groups.lags) ?? [] };
    const drives = { forecasts: forecasts(), stalledDrives: stalledDrives() };
    const consumers = laggingConsumers(view, groups);
    const { heapSize, hostFreeShare, ...sizes } = this.#ports.memory();
    const memory = { ...sizes, uses: memoryUses(readings, sizes.residentSize, heapSize) };
    const ofClients = { groups, consumers, memory: { ...memory, hostFreeShare } };
    const facts: Facts = { ...now, ...drives, ...ofClients, view, node, readings, failedAtMs, partitions: this.#partitions };
    const before = this.#since;
    const labels = new Map<string, Record<string, string>>();
    this.#since = new Map();
    const findAll = (conditions: Readonly<Record<string, Condition>>, nodeId?: number) =>
      Object.entries(conditions).flatMap(([name, condition]) =>
        findingsOf(condition, facts).flatMap(({ graceMs = condition.graceMs, ...finding }) => {
          const problem = { alert: alertPrefix + name, severity: condition.severity, nodeId, ...finding };
          const key = keyOf(problem);
          const since = before.get(key) ?? now;
          this.#since.set(key, since);
          if (finding.severity !== 'notice') labels.set(key, labelsOf(name, problem));
          const isDue = now.monotonicMs - since.monotonicMs >= graceMs;
          if (!isDue && !noticeable.has(name)) return [];
          return {
            ...problem,
            severity: isDue ? problem.severity : 'notice',
            sinceMs: Math.floor(finding.sinceMs ?? since.wallMs),
          };
        }),
      );
    // The metadata of a node that is starting is out of date.
    const ofCluster = this.#isStarting ? [] : findAll(clusterConditions);
    const ofNode = findAll(nodeConditions, view.nodeId);
    const exported = { rank: worstRankOf([...ofCluster, ...ofNode]), findings: [...labels.values()] };
    if (!isDeepStrictEqual(exported, this.exported)) {
      this.exported = exported;
      onChange();
    }
    const busy = { coresBusy: readings.max('machine_cores_busy_ratio'), threadBusy: readings.max('thread_busy_ratio') };
    const syncs = syncTimes(readings).map(({ value, meanMs }) => ({ path: value, syncMeanMs: meanMs }));
    return {
      ofCluster,
      ofNode,
      consumers: firstConsumers(consumers),
      load: { nodeId: view.nodeId, ...busy, memory, drives: syncs },
    };
  }

  /** This queries every node, so concurrent requests share one result. */
  describe(): Promise<ClusterHealth> {
    this.#round ??= this.#askAll().finally(() => {
      this.#round = undefined;
    });
    return this.#round;
  }

  async #askAll(): Promise<ClusterHealth> {
    const { nodeId: ownId, nodes } = this.#view;
    const askedAtMs = Math.floor(this.#ports.clock.wallMs());
    const others = this.#isStarting ? [] : nodes.filter(({ nodeId }) => nodeId !== ownId);
    const responses = await Promise.all(others.map(async ({ nodeId }) => ({ nodeId, response: await this.#ask(nodeId) })));
    const own = this.check();
    const reports = [own, ...responses.map(({ response }) => response)].filter((each) => matches(reportSchema, each));
    const unchecked = responses.flatMap(({ nodeId, response }): HealthProblem[] => {
      if (matches(reportSchema, response) || !this.#isActive(nodeId)) return [];
      const [severity, summary] =
        response === undefined ? (['warning', 'not responding'] as const) : (['notice', 'sent an unreadable report'] as const);
      const details = 'its drives and groups were not checked';
      const sinceMs = this.#uncheckedSinceMs.get(nodeId) ?? askedAtMs;
      return [{ alert: 'MillraceDown', severity, summary: `Node ${nodeId} ${summary}`, details, sinceMs, nodeId }];
    });
    this.#uncheckedSinceMs = new Map(unchecked.map(({ nodeId, sinceMs }) => [nodeId, sinceMs]));
    // A node that is not active serves no clients, but its drives may be the reason.
    const relevant = reports.map((each) =>
      each === own || this.#isActive(each.load.nodeId)
        ? each
        : { ...each, consumers: [], ofCluster: [], ofNode: each.ofNode.filter((problem) => problem.drive) },
    );
    const problems = [...merged(own?.ofCluster ?? [], relevant), ...unchecked].sort((a, b) => rankOf(b) - rankOf(a));
    const rank = worstRankOf(problems);
    const isUnknown = rank === 0 && this.#isStarting;
    return {
      verdict: (!isUnknown && verdicts[rank]) || 'unknown',
      problems,
      nodes: reports.map(({ load }) => load).sort((a, b) => a.nodeId - b.nodeId),
      consumers: firstConsumers(relevant.flatMap(({ consumers }) => consumers)),
    };
  }

  #isActive(nodeId: number): boolean {
    return this.#view.nodes.some((node) => node.nodeId === nodeId && node.state === 'active');
  }

  /** Keeps trying, because a node that has just started may have no link yet. */
  async #ask(nodeId: number): Promise<unknown> {
    const { clock, ask } = this.#ports;
    const endMs = clock.monotonicMs() + responseWaitMs;
    const waiting = new AbortController();
    const deadline = sleep(clock, responseWaitMs, waiting.signal);
    for (; ; await sleep(clock, askAgainMs)) {
      const response = await Promise.race([ask(nodeId), deadline]);
      if (response === undefined && this.#isActive(nodeId) && clock.monotonicMs() + askAgainMs < endMs) continue;
      waiting.abort();
      return response;
    }
  }
}

/**
 * Breaks the resident memory down by use. Consumer groups are part of the JavaScript heaps, so they are subtracted from those.
 * What no gauge explains is mostly the buffers that `--memory` sizes, and the program's code.
 */
function memoryUses(readings: Readings, residentSize: number, ownHeapSize: number): NodeLoad['memory']['uses'] {
  const groups = readings.sum('coordinator_memory_bytes');
  const known = {
    groups,
    producers: readings.sum('shard_producer_state_bytes'),
    tables: readings.sum('gateway_latest_values_bytes'),
    'tiered reads': readings.sum('tier_cache_bytes'),
    'other JavaScript objects': Math.max(0, ownHeapSize + readings.sum('thread_heap_bytes') - groups),
  };
  const rest = Object.values(known).reduce((left, size) => Math.max(0, left - size), residentSize);
  return Object.entries({ 'buffers and code': rest, ...known }).flatMap(([name, size]) =>
    size > 0 ? { name, size: Math.round(size) } : [],
  );
}

function findingsOf({ find, severity }: Condition, facts: Facts): readonly Finding[] {
  const all = [find(facts)].flat().flatMap((finding) => (finding ? { severity, ...finding } : []));
  const [worst, ...rest] = all.sort((a, b) => rankOf(b) - rankOf(a)).splice(findingsMax);
  return worst ? [...all, { severity: worst.severity, summary: worst.summary, details: `and ${rest.length + 1} more` }] : all;
}

function labelsOf(problem: string, { nodeId, drive, group, topic, reason }: Finding): Record<string, string> {
  const labels = Object.entries({ problem, node: nodeId, drive, group, topic, reason });
  return Object.fromEntries(labels.filter(([, value]) => value !== undefined).map(([label, value]) => [label, `${value}`]));
}

/** This node's metadata decides which problems the cluster has, but a node that has run for longer knows better since when. */
function merged(ofCluster: readonly HealthProblem[], reports: readonly Report[]): readonly HealthProblem[] {
  const problems = new Map(ofCluster.map((problem) => [keyOf(problem), problem]));
  for (const other of reports.flatMap((report) => report.ofCluster)) {
    const known = problems.get(keyOf(other));
    if (known !== undefined && other.sinceMs < known.sinceMs && rankOf(other) >= rankOf(known))
      problems.set(keyOf(other), { ...known, severity: other.severity, sinceMs: other.sinceMs });
  }
  for (const problem of reports.flatMap((report) => report.ofNode))
    if (!problems.has(keyOf(problem))) problems.set(keyOf(problem), problem);
  return [...problems.values()];
}
