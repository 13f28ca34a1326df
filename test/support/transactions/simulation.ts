import { none, noPartitions, producerEpochMax } from '../../../ts/coordinator/transactions/machine/transaction.js';
import { encodeRecord } from '../../../ts/coordinator/transactions/records.js';
import { partitionOfGroup } from '../../../ts/model/groups/partition-of-group.js';
import { SimulatedNode } from './simulated-node.js';
import {
  type Attempt,
  type Context,
  disturb,
  type Identifier,
  SimulatedProducer,
  transactionTimeoutMs,
} from './simulated-producer.js';
import { type Leadership, World } from './world.js';

const faultsMs = 20_000;
/** Longer than any late message, pause and transaction timeout in a row. */
const settlingMs = 5 * transactionTimeoutMs;

/** Three nodes and the producers of three transactional IDs, under random faults. */
class Simulation implements Context {
  readonly world: World;
  readonly nodes: SimulatedNode[] = [];
  readonly attempts: Attempt[] = [];
  readonly violations: string[] = [];
  readonly #ids: readonly Identifier[] = ['a', 'b', 'c'].map((transactionalId) => ({
    transactionalId,
    startedCount: 0,
    endedCount: 0,
  }));
  readonly #producers: SimulatedProducer[] = [];

  constructor(seed: number) {
    this.world = new World(seed);
    this.#storeOldId('a');
    for (const nodeId of [0, 1, 2]) this.nodes.push(new SimulatedNode(this.world, nodeId, this.nodes));
  }

  async run(): Promise<void> {
    const { world } = this;
    for (const id of this.#ids) this.#startProducer(id);
    while (world.nowMs < faultsMs) {
      await world.run(1 + world.random.below(700));
      this.#injectFault();
    }
    world.isHealed = true;
    // Nothing but the coordinators' own timeouts may end what is open now.
    await this.#stopProducers();
    const last = this.#ids.map((id) => this.#startProducer(id));
    await world.run(300);
    if (last.some(({ committedCount }) => committedCount === 0))
      this.violations.push('a producer made no progress after healing');
    await this.#stopProducers();
  }

  async #stopProducers(): Promise<void> {
    for (const producer of this.#producers) producer.isStopping = true;
    await this.world.run(settlingMs);
    const records = new Map(this.world.partitions.flatMap(({ records }) => [...records]));
    for (const attempt of this.attempts) {
      const problem = problemOf(attempt, (value) => records.get(value)?.outcome);
      if (problem !== undefined) this.violations.push(`${attempt.name} ${problem}`);
    }
  }

  /** The ID runs out of epochs during the simulation. */
  #storeOldId(transactionalId: string): void {
    const transaction = {
      producerId: 1,
      producerEpoch: producerEpochMax - this.world.random.below(12),
      state: 'Empty',
      timeoutMs: transactionTimeoutMs,
      partitions: noPartitions,
      startedMs: none,
      updatedMs: 0,
      transactionVersion: 0,
      previousProducerId: none,
      nextProducerId: none,
      lastProducerEpoch: none,
    } as const;
    this.world.logs[partitionOfGroup(transactionalId, this.world.logs.length)]?.push(
      encodeRecord({ transactionalId, transaction }, 0),
    );
  }

  #startProducer(id: Identifier): SimulatedProducer {
    const producer = new SimulatedProducer(this, id, this.world.random.pick([0, 2] as const));
    this.#producers.push(producer);
    void producer.run();
    return producer;
  }

  #injectFault(): void {
    const { random } = this.world;
    const id = random.pick(this.#ids);
    const kind = random.below(12);
    if (kind < 3) this.#startProducer(id);
    else if (kind < 4) void disturb(this, id, { operation: 'abort', request: { transactionalId: id.transactionalId } });
    else if (kind < 11) this.#elect(() => random.below(3) === 0);
    else {
      const nodeId = random.below(this.nodes.length);
      (this.nodes[nodeId] as SimulatedNode).process.isAlive = false;
      this.#elect(({ leader }) => leader === nodeId);
      this.nodes[nodeId] = new SimulatedNode(this.world, nodeId, this.nodes);
    }
  }

  #elect(moves: (leadership: Leadership) => boolean): void {
    const { world, nodes } = this;
    const { state, data } = world.leaders;
    const next = (each: Leadership) =>
      moves(each) ? { leader: world.random.below(nodes.length), leaderEpoch: each.leaderEpoch + 1 } : each;
    world.leaders = { state: state.map(next), data: data.map(next) };
    for (const [index, partition] of world.partitions.entries())
      if (world.leaders.data[index] !== data[index]) partition.onLeaderChanged();
    for (const node of nodes) node.announce(world.leaders, world.fails(3) ? world.random.below(1500) : world.delayMs());
  }
}

/** The model: a transaction is committed as a whole or not at all, as its producer asked and was told. */
function problemOf({ sent, acknowledged, asked, isConfirmed }: Attempt, outcomeOf: (value: string) => string | undefined) {
  const outcomes = new Set(sent.flatMap((value) => outcomeOf(value) ?? []));
  if (outcomes.has('open')) return 'is hanging';
  if (outcomes.size > 1) return 'is torn';
  if (acknowledged.some((value) => outcomeOf(value) === undefined)) return 'lost a write';
  if (outcomes.has('committed') && asked !== 'committed') return 'was committed although its producer did not ask for that';
  return outcomes.has('aborted') && asked === 'committed' && isConfirmed
    ? 'was aborted after its commit was confirmed'
    : undefined;
}

/** Runs one seed. Returns what went wrong, and how many transactions ended. */
export async function simulateTransactions(seed: number) {
  const simulation = new Simulation(seed);
  await simulation.run();
  const violations = [...simulation.violations, ...simulation.world.partitions.flatMap((partition) => partition.violations)];
  return { violations, endedCount: simulation.attempts.filter(({ isConfirmed }) => isConfirmed).length };
}
