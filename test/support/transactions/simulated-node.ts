import { createMetricsBuffer } from '@millrace/common/metrics/buffer';
import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { TransactionMarker } from '@millrace/protocol/records/marker';
import { transactionMetrics } from '../../../ts/coordinator/transactions/metrics.js';
import { transactionDefaults } from '../../../ts/coordinator/transactions/settings.js';
import { ShardTransactions } from '../../../ts/coordinator/transactions/shard-transactions.js';
import { type Claim, Verifier } from '../../../ts/gateway/operations/verifier.js';
import { partitionOfCall, type TransactionCall } from '../../../ts/model/transactions.js';
import type { Process } from '../control-plane/scheduler.js';
import { failOnInternalError } from '../internal-errors.js';
import { type ModelPartition, routeTo } from './model-partition.js';
import type { Done, Leaders, World } from './world.js';

const notLeader = failed<Failure>({ error: 'not-leader' });

/** One run of a node, with the shipped coordinators and the shipped verification. Its view of the leaders can be out of date. */
export class SimulatedNode {
  readonly process: Process;
  view: Leaders;
  readonly #world: World;
  readonly #nodeId: number;
  readonly #coordinators: ShardTransactions;
  readonly #verifier: Verifier;
  /** When the last marker for each partition arrives. They share a connection, so they keep their order. */
  readonly #markerArrivalsMs: number[] = [];
  #viewArrivalMs = 0;

  constructor(world: World, nodeId: number, nodes: readonly SimulatedNode[]) {
    const process = world.newProcess();
    this.process = process;
    this.view = world.leaders;
    this.#world = world;
    this.#nodeId = nodeId;
    this.#coordinators = new ShardTransactions({
      openLog: (partition, leaderEpoch) => world.openLog(process, partition, leaderEpoch),
      partitions: {
        exists: () => true,
        writeMarker: ({ partition }, marker, done) => this.#writeMarker(partition, marker, done),
      },
      allocateProducer: () =>
        new Promise((resolve) => {
          const allocated = ok({ producerId: ++world.lastProducerId, producerEpoch: 0 });
          process.after(world.delayMs(), () => resolve(world.fails(5) ? failed({ error: 'no-controller' }) : allocated));
        }),
      clock: process,
      settings: { ...transactionDefaults, reloadDelayMs: 20, completionWaitMs: 500 },
      metricsBuffer: createMetricsBuffer(transactionMetrics),
      logger: { debug: () => undefined, info: () => undefined },
      onProblem: failOnInternalError,
    });
    this.#verifier = new Verifier((call, done) => {
      const leader = this.view.state[partitionOfCall(call, this.view.state.length)]?.leader ?? 0;
      world.call(process, true, (respond) => nodes[leader]?.coordinate(call, respond), done);
    });
    this.#apply(world.leaders);
  }

  /** The change arrives after all earlier ones. */
  announce(leaders: Leaders, delayMs: number): void {
    this.#viewArrivalMs = Math.max(this.#viewArrivalMs, this.#world.nowMs + delayMs);
    this.process.after(this.#viewArrivalMs - this.#world.nowMs, () => this.#apply(leaders));
  }

  coordinate(call: TransactionCall, done: Done): void {
    this.process.run(() => this.#coordinators.send(call, done));
  }

  produce(partition: number, claim: Claim, value: string, done: Done): void {
    const world = this.#world;
    const { leader, leaderEpoch } = this.view.data[partition] ?? {};
    const onShard = <T>(action: (model: ModelPartition) => Result<T, Failure>, reply: Done<T>) => {
      this.process.after(world.delayMs(), () => {
        const isLeader = leader === this.#nodeId && world.leaders.data[partition]?.leaderEpoch === leaderEpoch;
        reply(isLeader ? action(world.partitions[partition] as ModelPartition) : notLeader);
      });
    };
    this.#verifier.verify(routeTo(partition, onShard), claim, 0, (verified) => {
      if (verified.ok) onShard((model) => model.append(claim, value), done);
      else done(verified);
    });
  }

  #apply(leaders: Leaders): void {
    this.view = leaders;
    const all = leaders.state.map((each, partition) => ({ ...each, partition, handle: partition, replicas: [0, 1, 2] }));
    this.#coordinators.lead(
      all.filter(({ leader }) => leader === this.#nodeId),
      all.length,
    );
  }

  /** A marker still arrives if this node dies meanwhile. One that raises the epoch may also arrive again at any time. */
  #writeMarker(partition: number, marker: TransactionMarker, done: Done): void {
    const world = this.#world;
    const model = world.partitions[partition] as ModelPartition;
    const leaderEpoch = this.view.data[partition]?.leaderEpoch;
    const delayMs = world.fails(25) ? world.random.below(2500) : world.delayMs();
    const arrivalMs = Math.max(this.#markerArrivalsMs[partition] ?? 0, world.nowMs + delayMs);
    this.#markerArrivalsMs[partition] = arrivalMs;
    world.clock.after(arrivalMs - world.nowMs, () => {
      const isCurrent = world.leaders.data[partition]?.leaderEpoch === leaderEpoch && !world.fails(30);
      const result = isCurrent ? model.writeMarker(marker) : notLeader;
      this.process.after(world.delayMs(), () => done(world.fails(30) ? failed({ error: 'leader-changed' }) : result));
    });
    if (marker.transactionVersion >= 2 && world.fails(6))
      world.clock.after(world.random.below(1000), () => model.writeMarker(marker));
  }
}
