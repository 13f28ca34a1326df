// Samples the metrics of a Millrace cluster's nodes during a run.

import { connect } from '@millrace/client';
import { nodeSender } from '@millrace/client/internal/http/node';
import { sleep } from '@millrace/common/async';
import { systemClock } from '@millrace/common/clock';
import { buckets, parseExposition, total } from '@millrace/common/metrics/parse';
import { bucketsBetween, quantile, rateBetween } from '@millrace/common/metrics/rates';
import { messageOf } from '@millrace/common/result';
import { clientId, type GatewayTarget } from './driver.js';
import type { NodeResult } from './result.js';
import type { Workload } from './workload.js';

/** The gateways that serve the metrics, and the HTTP headers that log in to them. */
export interface MetricsSource extends GatewayTarget {
  readonly headers: Readonly<Record<string, string>>;
}

type NodeSample = Readonly<ReturnType<typeof sampleOf>>;

const intervalMsMin = 1_000;
const samplesCount = 240;
/** A node publishes its journal's metrics every few seconds. After a short run, sampling goes on for them until this time. */
const publishedByMs = 6_000;
const scrapeTimeoutMs = 5_000;

export class NodeWatch {
  /** The reason why metrics are missing. */
  problem: string | undefined;
  /** The nodes that count as down: they were reachable earlier in the run, and now refuse connections. */
  readonly refusingIds = new Set<number>();
  readonly #source: MetricsSource;
  readonly #gateways = new Map<number, string>();

  constructor(source: MetricsSource) {
    this.#source = source;
  }

  /** Finds the nodes. Throws if the gateways belong to another cluster than `clusterId`. */
  async findNodes(clusterId: string): Promise<void> {
    const { bootstrap, ssl = false, auth } = this.#source;
    const client = await connect(bootstrap, { clientId, ssl, auth });
    const cluster = await client.admin.describeCluster().finally(() => client.destroy());
    if (cluster.clusterId !== clusterId) throw new Error('--bootstrap and --kafka belong to different clusters');
    for (const { nodeId, gateway, state } of cluster.nodes) {
      // The address that the user gave is known to work, also behind a port mapping.
      if (state === 'active') this.#gateways.set(nodeId, cluster.nodes.length === 1 ? (bootstrap[0] ?? gateway) : gateway);
    }
  }

  /** Samples the nodes from now until `ended` aborts. The summary covers the seconds that `measuredSpan` then returns. */
  async watch(
    { warmupSeconds, durationSeconds }: Workload,
    isSynced: boolean,
    ended: AbortSignal,
    measuredSpan: () => readonly [number, number],
  ): Promise<NodeResult[]> {
    const startMs = systemClock.monotonicMs();
    const intervalMs = Math.max(intervalMsMin, ((warmupSeconds + durationSeconds) * 1000) / samplesCount);
    const send = nodeSender({ ssl: this.#source.ssl ?? false });
    const watchNode = async ([nodeId, gateway]: [number, string]): Promise<NodeResult[]> => {
      const samples: NodeSample[] = [];
      let isAfterGap = false;
      let hasResponded = false;
      const syncsCount = (index: number) => samples.at(index)?.syncs.get(Number.POSITIVE_INFINITY);
      const awaitsSyncs = () =>
        isSynced && syncsCount(0) === syncsCount(-1) && systemClock.monotonicMs() - startMs < publishedByMs;
      while ((!ended.aborted || awaitsSyncs()) && samples.length < 4 * samplesCount) {
        try {
          const url = `${this.#source.ssl ? 'https' : 'http'}://${gateway.replace(/^\w+:\/\//, '')}/metrics`;
          const signal = AbortSignal.timeout(scrapeTimeoutMs);
          const { status, text } = await send(url, { method: 'GET', headers: { ...this.#source.headers }, body: null, signal });
          hasResponded = true;
          this.refusingIds.delete(nodeId);
          if (status !== 200) throw new Error(`HTTP ${status}`);
          samples.push(sampleOf(text, systemClock.monotonicMs() - startMs, isAfterGap));
          isAfterGap = false;
        } catch (error) {
          isAfterGap = true;
          if (hasResponded && messageOf(error).includes('ECONNREFUSED')) this.refusingIds.add(nodeId);
          this.problem ??= `Metrics of node ${nodeId} are missing: ${messageOf(error)}.`;
        }
        await sleep(
          systemClock,
          intervalMs - ((systemClock.monotonicMs() - startMs) % intervalMs),
          ended.aborted ? undefined : ended,
        );
      }
      return samples.length < 2 ? [] : [summarize(nodeId, samples, measuredSpan())];
    };
    return (await Promise.all([...this.#gateways].map(watchNode))).flat();
  }
}

function sampleOf(text: string, atMs: number, isAfterGap: boolean) {
  const metrics = parseExposition(text);
  const [labels] = [...(metrics.get('millrace_bottleneck') ?? [])].find(([, value]) => value === 1) ?? [];
  return {
    atMs,
    /** Whether the previous attempt to take a sample failed. */
    isAfterGap,
    cpuSeconds: total(metrics, 'millrace_process_cpu_seconds_total') ?? 0,
    syncs: buckets(metrics, 'millrace_shard_journal_write_duration_seconds'),
    bottleneck: /resource="([\w-]+)"/.exec(labels ?? '')?.[1],
  };
}

function summarize(
  nodeId: number,
  samples: readonly NodeSample[],
  [fromSecond, endSecond]: readonly [number, number],
): NodeResult {
  const between = (before: NodeSample, after: NodeSample) => {
    const syncMs = (fraction: number) => {
      const seconds = quantile(fraction, bucketsBetween(before.syncs, after.syncs));
      return seconds && seconds * 1000;
    };
    const cores =
      rateBetween({ atMs: before.atMs, value: before.cpuSeconds }, { atMs: after.atMs, value: after.cpuSeconds }) ?? 0;
    return { cores, syncP50Ms: syncMs(0.5), syncP99Ms: syncMs(0.99) };
  };
  const pointsOf = (some: readonly NodeSample[]) =>
    some.slice(1).map((sample, index): NodeResult['timeline'][number] => {
      const before = some[index] as NodeSample;
      const second = sample.atMs / 1000;
      const { cores, syncP99Ms } = between(before, sample);
      return sample.isAfterGap || sample.cpuSeconds < before.cpuSeconds ? { second } : { second, cores, syncP99Ms };
    });
  const inSpan = samples.filter(({ atMs }) => atMs >= fromSecond * 1000 && atMs <= endSecond * 1000 + intervalMsMin / 2);
  const measured = inSpan.length < 2 ? samples : inSpan;
  const resources = measured.flatMap(({ bottleneck }) => bottleneck ?? []);
  const named = Map.groupBy(resources, (resource) => resource);
  const [resource, times] = [...named].toSorted(([, one], [, other]) => other.length - one.length)[0] ?? [];
  const bottleneck = resource === undefined ? undefined : { resource, share: (times?.length ?? 0) / measured.length };
  const first = measured[0] as NodeSample;
  // A restart resets the node's counters, so the first and the last sample do not give its CPU time.
  const loads = pointsOf(measured).flatMap((point) => point.cores ?? []);
  const cores = loads.reduce((sum, load) => sum + load / loads.length, 0);
  const syncs = between(first, measured.at(-1) as NodeSample);
  const published = syncs.syncP50Ms === undefined ? between(samples[0] as NodeSample, samples.at(-1) as NodeSample) : syncs;
  return { nodeId, ...published, cores, bottleneck, timeline: pointsOf(samples) };
}
