// Brings offline partitions back when all their complete replicas have crashed, and any of them may have lost the end of its log.
// The controller asks each running replica where its log ends, and elects the longest.
//
// ../commands/elect-longest-logs.ts compares the reports, and says how long to wait for replicas that are still down: not at all,
// 5 s, `unclean.recovery.timeout.ms`, or until an operator decides. This file does the asking and the waiting. Its state is only
// in memory, so a new controller starts again.

import { type PartitionName, partitionIdKey } from '@millrace/protocol/ids';
import type { PendingElection } from '../../model/cluster.js';
import { unhealthyMax } from '../../model/cluster-health.js';
import type { ReplicaLogEnd } from '../../model/replication.js';
import type { NodeRun } from '../commands/decision.js';
import {
  compareLogs,
  type ElectionWait,
  electLongestLogs,
  type LogComparison,
  type LogEndReport,
  type OfflinePartition,
  offlinePartitions,
} from '../commands/elect-longest-logs.js';
import type { Image } from '../metadata/image.js';
import type { ClusterLogLine } from '../node/cluster-log.js';
import { tickMs } from '../quorum/network.js';
import type { MetadataReplica } from '../raft/metadata-replica.js';
import type { Controller } from './controller.js';

export interface LongestLogPorts {
  readonly replica: MetadataReplica;
  readonly controller: Controller;
  /** `unclean.recovery.timeout.ms`. */
  readonly longWaitMs: number;
  /** Asks a node where its replicas end. It omits those that it cannot report yet. */
  ask(nodeId: number, names: readonly PartitionName[], done: (ends: readonly ReplicaLogEnd[] | undefined) => void): void;
  onLog(line: ClusterLogLine): void;
}

/** What the controller has learned about a partition since it went offline. */
interface Election {
  partition: OfflinePartition;
  reports: readonly LogEndReport[];
  /** The wait that the reports call for, and the tick at which it began. */
  timer?: { readonly wait: ElectionWait; readonly since: number; isLogged?: true } | undefined;
}

/** Long enough for nodes that were started together. */
const shortWaitMs = 5000;
/** Missing reports are requested again after 200 ms, and running waits are checked every second. */
const askTicks = 2;
const waitTicks = 10;
const namesMax = 10;

/** On the controller, collects the log ends of offline partitions and times the waits of `elect-longest-logs.ts`. */
export class LongestLogElections {
  readonly #ports: LongestLogPorts;
  readonly #waitsMs: Readonly<Record<ElectionWait, number>>;
  #elections = new Map<string, Election>();
  #reviewedImage: Image | undefined;
  /** The nodes that have not responded yet. None is asked twice at once, so a stalled one collects no requests. */
  readonly #asked = new Set<number>();
  #isElecting = false;
  #ticks = 0;
  #nextReview = Number.POSITIVE_INFINITY;

  constructor(ports: LongestLogPorts) {
    this.#ports = ports;
    const { longWaitMs } = ports;
    this.#waitsMs = { none: 0, short: Math.min(shortWaitMs, longWaitMs), long: longWaitMs, operator: Number.POSITIVE_INFINITY };
  }

  readonly reportsOf = (name: PartitionName): readonly LogEndReport[] => this.#elections.get(partitionIdKey(name))?.reports ?? [];

  pending(): readonly PendingElection[] {
    const { image } = this.#ports.replica;
    const pending = [...this.#elections.values()].flatMap(({ partition: name, reports, timer }) => {
      const topic = image.topics.get(name.topicId)?.name;
      const absent = compareLogs(image, name, reports)?.absent;
      if (topic === undefined || absent === undefined || timer === undefined) return [];
      const leftMs = Math.max(0, this.#waitsMs[timer.wait] - (this.#ticks - timer.since) * tickMs);
      return { topic, partition: name.partition, absent, remainingMs: timer.wait === 'operator' ? undefined : leftMs };
    });
    pending.sort((a, b) => (a.topic === b.topic ? a.partition - b.partition : a.topic < b.topic ? -1 : 1));
    return pending.slice(0, unhealthyMax);
  }

  review(): void {
    const { image, raft } = this.#ports.replica;
    if (!raft.isActiveLeader) {
      this.#elections.clear();
      this.#reviewedImage = undefined;
    }
    if (!raft.isActiveLeader || (image === this.#reviewedImage && this.#ticks < this.#nextReview)) return;
    this.#reviewedImage = image;
    this.#nextReview = Number.POSITIVE_INFINITY;
    this.#elections = new Map(
      offlinePartitions(image).map((partition) => {
        const known = this.#elections.get(partitionIdKey(partition));
        const isSameOutage = known?.partition.offlineEpoch === partition.offlineEpoch;
        return [partitionIdKey(partition), isSameOutage ? Object.assign(known, { partition }) : { partition, reports: [] }];
      }),
    );
    this.#elect();
    this.#askForMissingReports();
  }

  tick(): void {
    this.#ticks += 1;
  }

  #reviewWithin(ticks: number): void {
    this.#nextReview = Math.min(this.#nextReview, this.#ticks + ticks);
  }

  #askForMissingReports(): void {
    const missing = new Map<number, { readonly run: NodeRun; readonly elections: Map<string, Election> }>();
    for (const [key, election] of this.#elections) {
      for (const run of election.partition.runs) {
        if (election.reports.some(({ nodeId, brokerEpoch }) => nodeId === run.nodeId && brokerEpoch === run.brokerEpoch))
          continue;
        const ofNode = missing.getOrInsertComputed(run.nodeId, () => ({ run, elections: new Map() }));
        ofNode.elections.set(key, election);
      }
    }
    if (missing.size > 0) this.#reviewWithin(askTicks);
    for (const { run, elections } of missing.values()) if (!this.#asked.has(run.nodeId)) this.#ask(run, elections);
  }

  #ask(run: NodeRun, elections: ReadonlyMap<string, Election>): void {
    const names = [...elections.values()].map(({ partition: { topicId, partition } }) => ({ topicId, partition }));
    this.#asked.add(run.nodeId);
    this.#ports.ask(run.nodeId, names, (ends = []) => {
      this.#asked.delete(run.nodeId);
      for (const end of ends) {
        const election = elections.get(partitionIdKey(end));
        if (election === undefined) continue;
        const others = election.reports.filter(({ nodeId }) => nodeId !== run.nodeId);
        election.reports = [...others, { ...end, ...run, offlineEpoch: election.partition.offlineEpoch }];
      }
      if (ends.length > 0) this.#elect();
    });
  }

  #elect(): void {
    const { replica, controller } = this.#ports;
    const due: Compared[] = [];
    const waiting: Compared[] = [];
    for (const election of this.#elections.values()) {
      const { partition, reports } = election;
      const comparison = compareLogs(replica.image, partition, reports);
      if (comparison?.wait !== election.timer?.wait) election.timer = comparison && { wait: comparison.wait, since: this.#ticks };
      const { timer } = election;
      if (comparison === undefined || timer === undefined) continue;
      if (timer.wait !== 'operator' || !timer.isLogged) this.#reviewWithin(waitTicks);
      const waitedMs = (this.#ticks - timer.since) * tickMs;
      if (waitedMs >= this.#waitsMs[timer.wait]) due.push({ ...partition, ...comparison });
      else if (waitedMs >= shortWaitMs && !timer.isLogged) {
        timer.isLogged = true;
        waiting.push({ ...partition, ...comparison });
      }
    }
    for (const [wait, text] of Object.entries(waitingTexts))
      this.#warn(
        waiting.filter((partition) => partition.wait === wait),
        text,
      );
    if (due.length === 0 || this.#isElecting) return;
    this.#isElecting = true;
    controller.submit(
      (image) => electLongestLogs(image, due, this.reportsOf),
      ({ result }) => {
        this.#isElecting = false;
        this.#reviewWithin(0);
        const gaveUp = due.filter(({ wait }) => result.ok && wait === 'long');
        this.#warn(gaveUp, gaveUpText);
      },
    );
  }

  #warn(partitions: readonly Compared[], text: string): void {
    if (partitions.length === 0) return;
    const { replica, longWaitMs, onLog } = this.#ports;
    const nameOf = ({ topicId, partition }: PartitionName) => `${replica.image.topics.get(topicId)?.name}-${partition}`;
    const fields = {
      count: partitions.length,
      partitions: partitions.slice(0, namesMax).map(nameOf),
      absentNodes: [...new Set(partitions.flatMap(({ absent }) => absent))],
      timeoutMs: longWaitMs,
    };
    onLog({ level: 'warn', text, fields });
  }
}

type Compared = PartitionName & LogComparison;

const waitingTexts = {
  long:
    'partitions wait up to unclean.recovery.timeout.ms for absent nodes, because the replicas that are running have crashed and may ' +
    'have lost records; start those nodes, or end the wait with millrace cluster elect-leaders --unclean --topic NAME --partition N',
  operator:
    'partitions stay offline, because the replicas that are running lack committed records; start the absent nodes, or give ' +
    'those records up with millrace cluster elect-leaders --unclean --topic NAME --partition N',
};
const gaveUpText = 'partitions have a leader without the absent nodes, which may hold records that it lacks';
