// A mirror copies topics from another cluster, and every node has a runner for it, which service.ts ticks five times a second.
// The runner drives the copying (copy/mirror-copier.ts) and the cluster-wide work (control/coordinator.ts), and reports the
// node's problems and metrics. store.ts defines the two modes, link and aggregate, and the promotion that ends a link.

import type { Sample } from '@millrace/common/metrics/registry';
import { cutOverReasons, type MirrorProblem, type MirrorState, problemText } from '@millrace/protocol/admin/mirror';
import { SourceCluster } from '../../kafka-client/cluster.js';
import { Coordinator } from './control/coordinator.js';
import { condensed, StatusLookup } from './control/status.js';
import { MirrorCopier } from './copy/mirror-copier.js';
import { messageOf } from './errors.js';
import type { metricsByMirror } from './metrics.js';
import { PeriodicTask } from './periodic-task.js';
import type { MirrorPorts, NodePorts } from './ports.js';
import { type CopiedPartition, type Definition, keys } from './store.js';

const reportIntervalMs = 1_000;

/** Runs one mirror on this node: copies the partitions that the node leads, and coordinates while it leads `__mirrors`. */
export class MirrorRunner {
  readonly ports: MirrorPorts;
  readonly status: StatusLookup;
  /** Partitions led by this node that wait for an operator. */
  stoppedCount = 0;
  readonly #copier: MirrorCopier;
  readonly #reporter: PeriodicTask;
  #coordinator: Coordinator | undefined;

  constructor(node: NodePorts, mirror: Definition) {
    const onError = (error: unknown) =>
      node.log.debug({ reason: messageOf(error) }, "could not store a mirror's status; retrying");
    this.ports = { ...node, mirror, source: new SourceCluster(mirror.source, node.clock, mirror.sourceClusterId) };
    this.status = new StatusLookup(this.ports);
    this.#copier = new MirrorCopier(this.ports);
    this.#reporter = new PeriodicTask(node.clock, () => this.#report(), onError);
  }

  tick(state: MirrorState): void {
    const { mirror, store } = this.ports;
    const led = store.partitionsOf(mirror).filter((each) => this.#leads(each));
    const healthy = led.filter((each) => store.partition(each).stop === undefined);
    this.stoppedCount = led.length - healthy.length;
    this.#copier.tick(state === 'running' || state === 'draining' ? healthy : []);
    this.#coordinator = store.isCoordinator ? (this.#coordinator ?? new Coordinator(this.ports)) : undefined;
    this.#coordinator?.tick(state);
    // A promotion waits until every node has reported `isHalted`.
    this.#reporter.startIfDue(state === 'promoting' ? 0 : reportIntervalMs);
  }

  close(): void {
    this.#copier.tick([]);
    this.ports.source.close();
  }

  get failuresCount(): number {
    return this.#problems().filter(({ kind }) => kind === 'retrying').length;
  }

  samples(): Readonly<Record<keyof typeof metricsByMirror, readonly Sample[]>> {
    const labels = { mirror: this.ports.mirror.name };
    const lag = [...Map.groupBy(this.#copier.copiers, ({ target }) => target.topic)].map(([topic, copiers]) => ({
      labels: { ...labels, topic },
      value: copiers.reduce((sum, each) => sum + (each.lag ?? Number.NaN), 0),
    }));
    return { lag, copied: [{ labels, value: this.#copier.copiedSize }], ...this.#coordinatorSamples() };
  }

  /** The series about the whole mirror. A figure that is not known is NaN, and a link is then not safe. */
  #coordinatorSamples() {
    const { name: mirror, mode } = this.ports.mirror;
    const { progress, cutOver } = this.#coordinator?.result ?? {};
    const sample = (value: number | undefined, labels = {}): Sample[] =>
      this.#coordinator === undefined ? [] : [{ labels: { mirror, ...labels }, value: value ?? Number.NaN }];
    const obstaclesCount = (reason: string) => cutOver && (cutOver.obstacles.find((each) => each.reason === reason)?.count ?? 0);
    return {
      partitions: sample(progress?.pendingCount === undefined ? undefined : progress.partitions.length),
      pending: sample(progress?.pendingCount),
      totalLag: sample(progress?.lag),
      safe: mode === 'link' ? sample(Number(cutOver?.isSafe === true)) : [],
      obstacles: mode === 'link' ? cutOverReasons.flatMap((reason) => sample(obstaclesCount(reason), { reason })) : [],
    };
  }

  #leads({ copy, topic, partition }: CopiedPartition): boolean {
    const { view } = this.ports.cluster;
    const route = view.topic(topic);
    return route?.topicId === copy.topicId && route.partitions[partition]?.leader === view.nodeId;
  }

  #problems(): readonly MirrorProblem[] {
    const ofPartitions = this.#copier.copiers.flatMap(({ target: { topic, partition }, problem: message }): MirrorProblem[] =>
      message === undefined ? [] : [{ kind: 'retrying', topic, partition, message }],
    );
    return [...(this.#coordinator?.problems ?? []), ...ofPartitions];
  }

  /** Stores this node's problems when they change, so that every node can show them. */
  async #report(): Promise<void> {
    const { cluster, log, mirror, store } = this.ports;
    const { nodeId } = cluster.view;
    const stored = store.report(mirror, nodeId);
    const report = {
      isHalted: store.stateOf(mirror) === 'promoting' && this.#copier.isIdle,
      problems: condensed(this.#problems()),
      activity: this.#coordinator?.activity,
    };
    if (JSON.stringify(report) === JSON.stringify(stored)) return;
    await store.update(() => [[keys.report(mirror, nodeId), report]]);
    const added = report.problems.find(
      ({ kind, message }) => kind === 'retrying' && !stored.problems.some((old) => old.message === message),
    );
    if (added !== undefined) log.warn({ mirror: mirror.name, reason: problemText(added) }, 'mirroring failed; retrying');
  }
}
