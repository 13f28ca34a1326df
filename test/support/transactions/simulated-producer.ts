import type { Result } from '@millrace/common/result';
import type { ErrorName, Failure } from '@millrace/protocol/errors';
import type { ProducerIdentity } from '@millrace/protocol/records/marker';
import type { TransactionVersion } from '../../../ts/model/ports.js';
import { partitionOfCall, type TransactionCall } from '../../../ts/model/transactions.js';
import { topic } from './model-partition.js';
import type { SimulatedNode } from './simulated-node.js';
import type { Done, World } from './world.js';

/** What a producer did in one transaction, and what it was told. */
export interface Attempt {
  readonly name: string;
  readonly sent: string[];
  readonly acknowledged: string[];
  asked?: 'committed' | 'aborted';
  isConfirmed?: boolean;
}

/** What the producers of one transactional ID share. */
export interface Identifier {
  readonly transactionalId: string;
  /** How many requests that may fence a producer have been sent, and how many of them have their response. */
  startedCount: number;
  endedCount: number;
}

export interface Context {
  readonly world: World;
  readonly nodes: readonly SimulatedNode[];
  readonly attempts: Attempt[];
  readonly violations: string[];
}

export const transactionTimeoutMs = 4000;

const retriable: ReadonlySet<ErrorName> = new Set<ErrorName>([
  'coordinator-not-available',
  'coordinator-load-in-progress',
  'not-coordinator',
  'concurrent-transactions',
  'not-leader',
]);

/** Sends a request to the leader that some node names, until the response is final. */
async function untilFinal<T>(
  { world, nodes }: Context,
  mayBeLate: boolean,
  leaderIn: (node: SimulatedNode) => number | undefined,
  serve: (node: SimulatedNode, respond: Done<T>) => void,
): Promise<Result<T, Failure>> {
  for (;;) {
    const leader = leaderIn(world.random.pick(nodes)) ?? 0;
    const result = await new Promise<Result<T, Failure>>((resolve) =>
      world.call<T>(world.clock, mayBeLate, (respond) => serve(nodes[leader] as SimulatedNode, respond), resolve),
    );
    if (result.ok || !retriable.has(result.error.error)) return result;
    await world.sleep(10);
  }
}

function coordinate<T>(context: Context, call: TransactionCall, mayBeLate: boolean): Promise<Result<T, Failure>> {
  const leaderIn = ({ view }: SimulatedNode) => view.state[partitionOfCall(call, view.state.length)]?.leader;
  return untilFinal<T>(context, mayBeLate, leaderIn, (node, respond) => node.coordinate(call, respond as Done));
}

/** Sends a request that may fence the ID's producer. A late copy of it would do so by design, so there is none. */
export async function disturb<T>(context: Context, id: Identifier, call: TransactionCall): Promise<Result<T, Failure>> {
  id.startedCount += 1;
  const result = await coordinate<T>(context, call, false);
  id.endedCount += 1;
  return result;
}

/**
 * One instance of a producer. It runs transactions until it is fenced or crashes, and goes on as a zombie when a successor
 * starts. In the classic flow nothing tells one transaction from the next, so there only its writes can be late, and it
 * retires after giving one up.
 */
export class SimulatedProducer {
  isStopping = false;
  committedCount = 0;
  readonly #context: Context;
  readonly #id: Identifier;
  readonly #version: TransactionVersion;
  #identity: ProducerIdentity = { producerId: -1, producerEpoch: -1 };

  constructor(context: Context, id: Identifier, version: TransactionVersion) {
    this.#context = context;
    this.#id = id;
    this.#version = version;
  }

  async run(): Promise<void> {
    const { world, violations } = this.#context;
    const id = this.#id;
    const request = { transactionalId: id.transactionalId, timeoutMs: transactionTimeoutMs };
    const earlierCount = id.endedCount;
    const hasRival = () => id.startedCount > earlierCount + 1;
    let init = await disturb<ProducerIdentity>(this.#context, id, { operation: 'init', request });
    while (init.ok && !this.isStopping) {
      this.#identity = init.value;
      const startedMs = world.nowMs;
      const failure = await this.#transact();
      if (failure === undefined) {
        init = { ok: true, value: this.#identity };
        continue;
      }
      if (!hasRival() && world.nowMs - startedMs < transactionTimeoutMs)
        violations.push(`a healthy producer of ${id.transactionalId} got ${failure.error} at ${world.nowMs} ms`);
      init = await coordinate(this.#context, { operation: 'init', request: { ...request, current: this.#identity } }, true);
    }
    if (!init.ok && !hasRival()) violations.push(`${id.transactionalId} could not recover: ${init.error.error}`);
  }

  async #transact(): Promise<Failure | undefined> {
    const { world, attempts } = this.#context;
    const attempt: Attempt = { name: `${this.#id.transactionalId}#${attempts.length}`, sent: [], acknowledged: [] };
    attempts.push(attempt);
    const producer = { transactionalId: this.#id.transactionalId, ...this.#identity, transactionVersion: this.#version };
    const givesUp = world.fails(10);
    for (let left = 1 + world.random.below(4); left > 0; left--) {
      const partition = world.random.below(world.partitions.length);
      if (this.#version === 0) {
        const added = await coordinate(
          this.#context,
          { operation: 'add', request: { ...producer, partitions: [{ topic, partition }] } },
          false,
        );
        if (!added.ok) return added.error;
      }
      const value = `${attempt.name}/${left}`;
      attempt.sent.push(value);
      const leaderIn = ({ view }: SimulatedNode) => view.data[partition]?.leader;
      const writing = untilFinal(this.#context, true, leaderIn, (node, respond) =>
        node.produce(partition, producer, value, respond),
      );
      if (givesUp && left === 1) break;
      const written = await writing;
      if (!written.ok) return written.error;
      attempt.acknowledged.push(value);
    }
    if (world.fails(40)) await world.sleep(world.random.below(2 * transactionTimeoutMs));
    const crashes = world.fails(40);
    this.isStopping ||= crashes || (givesUp && this.#version === 0);
    if (crashes) return undefined;
    const isCommit = !givesUp && !world.fails(4);
    attempt.asked = isCommit ? 'committed' : 'aborted';
    const call = { operation: 'end', request: { ...producer, isCommit } } as const;
    const ended = await coordinate<ProducerIdentity>(this.#context, call, this.#version === 2);
    if (!ended.ok) return ended.error;
    attempt.isConfirmed = true;
    this.committedCount += Number(isCommit);
    this.#identity = ended.value;
    return undefined;
  }
}
