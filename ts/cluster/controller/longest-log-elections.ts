import type { PartitionName } from '../../model/assignment.js';
import type { ReplicaLogEnd } from '../../model/replication.js';
import {
  type AwaitingPartition,
  electLongestLogs,
  type LogEndReport,
  partitionsAwaitingLogEnds,
} from '../commands/elect-longest-logs.js';
import type { Image } from '../metadata/image.js';
import type { MetadataReplica } from '../raft/metadata-replica.js';
import type { Controller } from './controller.js';

/** Asks a node where its replicas end. The result is `undefined` if the node does not say. */
export type AskLogEnds = (
  nodeId: number,
  names: readonly PartitionName[],
  done: (ends: readonly ReplicaLogEnd[] | undefined) => void,
) => void;

/** A round that has not elected every waiting partition after a second is repeated. */
const roundTicks = 10;

/** On the controller, collects the log ends that `electLongestLogs` needs. */
export class LongestLogElections {
  readonly #replica: MetadataReplica;
  readonly #controller: Controller;
  readonly #ask: AskLogEnds;
  /** The image in which no partition was waiting, or for which a round has started. */
  #checkedImage: Image | undefined;
  /** The nodes that have not responded yet. None is asked twice at once, so a stalled one collects no requests. */
  readonly #asked = new Set<number>();
  #ticksLeft = 0;

  constructor(replica: MetadataReplica, controller: Controller, ask: AskLogEnds) {
    this.#replica = replica;
    this.#controller = controller;
    this.#ask = ask;
  }

  review(): void {
    const { image, raft } = this.#replica;
    if (!raft.isActiveLeader || image === this.#checkedImage || image.nodes.size === 1) return;
    this.#checkedImage = image;
    const awaiting = partitionsAwaitingLogEnds(image);
    this.#ticksLeft = awaiting.length > 0 ? roundTicks : 0;
    const reports: LogEndReport[] = [];
    for (const nodeId of new Set(awaiting.flatMap(({ candidates }) => candidates))) {
      const held = awaiting.filter(({ candidates }) => candidates.includes(nodeId));
      if (!this.#asked.has(nodeId)) this.#collect(nodeId, held, reports);
    }
  }

  tick(): void {
    if (this.#ticksLeft > 0 && --this.#ticksLeft === 0) this.#checkedImage = undefined;
  }

  #collect(nodeId: number, partitions: readonly AwaitingPartition[], reports: LogEndReport[]): void {
    const epochs = new Map(
      partitions.map(({ topicId, partition, partitionEpoch }) => [`${topicId}/${partition}`, partitionEpoch]),
    );
    const names = partitions.map(({ topicId, partition }) => ({ topicId, partition }));
    this.#asked.add(nodeId);
    this.#ask(nodeId, names, (ends = []) => {
      this.#asked.delete(nodeId);
      for (const end of ends)
        reports.push({ ...end, nodeId, partitionEpoch: epochs.get(`${end.topicId}/${end.partition}`) ?? -1 });
      if (ends.length === 0) return;
      this.#controller.submit(
        (image) => electLongestLogs(image, reports),
        () => undefined,
      );
    });
  }
}
