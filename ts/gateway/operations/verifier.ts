import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { ProducerIdentity } from '@millrace/protocol/records/marker';
import type { TransactionContext } from '../../model/ports.js';
import type { AddedPartition, TransactionCall } from '../../model/transactions.js';
import type { RoutedPartition } from '../partitions/routing.js';
import { callLocal } from './partition-transactions.js';

type Done<T> = (result: Result<T, Failure>) => void;

/** A producer's claim that its writes belong to a transaction. */
export interface Claim extends TransactionContext, ProducerIdentity {}

/** Partitions that are added with one call. */
interface Addition {
  readonly partitions: AddedPartition[];
  readonly waiting: Done<undefined>[];
}

/**
 * How often the three steps of `Verifier` are tried. Only a transaction marker or an election makes the last one fail, so more
 * failures than this mean that something else is wrong.
 */
const roundsMax = 3;
const additionCountMax = 1000;

const voided: Failure = {
  error: 'coordinator-not-available',
  message: 'markers kept arriving while the write was being verified',
};

/**
 * Lets a producer start a transaction on a partition that this node leads (KIP-890).
 *
 * 1. The *shard*, which stores the partition, says that the transaction is open already, or issues a numbered *guard*.
 * 2. The coordinator verifies that the partition belongs to the transaction, or adds it (transaction version 2).
 * 3. The shard confirms the guard, unless a marker has arrived since step 1.
 *
 * Without the guard, the transaction could end between steps 2 and 3. The write would then follow its own marker and open a
 * transaction that no coordinator knows, which would hold back committed readers forever.
 *
 * A partition knows only producer IDs, whereas ACLs name transactional IDs. With security on, an open transaction therefore ends
 * the verification only if the claim's transactional ID is known to own the producer ID. Otherwise the coordinator is asked.
 */
export class Verifier {
  readonly #forward: (call: TransactionCall, done: Done<unknown>) => void;
  /** The additions of this tick, by claim. One record then adds all partitions of a produce request. */
  readonly #additions = new Map<string, Addition>();
  readonly #owners: ProducerOwners | undefined;

  /** `owners` is `undefined` if security is off. */
  constructor(forward: (call: TransactionCall, done: Done<unknown>) => void, owners?: ProducerOwners) {
    this.#forward = forward;
    this.#owners = owners;
  }

  /** `baseSequence` is that of the waiting batch, or -1. `done` may be called synchronously. */
  verify(routed: RoutedPartition, claim: Claim, baseSequence: number, done: Done<undefined>, round = 1): void {
    const { calls, route } = routed;
    const producer = { producerId: claim.producerId, producerEpoch: claim.producerEpoch };
    const onConfirmed: Done<boolean> = (confirmed) => {
      if (!confirmed.ok || confirmed.value) done(confirmed.ok ? ok(undefined) : confirmed);
      else if (round < roundsMax) this.verify(routed, claim, baseSequence, done, round + 1);
      else done(failed(voided));
    };
    const onGuard = (guard: number) =>
      this.#askCoordinator(routed, claim, (asked) => {
        if (!asked.ok) return done(asked);
        this.#owners?.add(claim);
        const coordinatorEpoch = asked.value?.coordinatorEpoch;
        callLocal(
          calls,
          (port, reply) => port.confirmVerification(route.handle, producer, guard, reply, coordinatorEpoch),
          onConfirmed,
        );
      });
    callLocal<'open' | number>(
      calls,
      (port, reply) => port.beginVerification(route.handle, producer, baseSequence, reply),
      (begun) => {
        if (!begun.ok) done(begun);
        else if (begun.value === 'open') this.#checkOwner(routed, claim, done);
        else onGuard(begun.value);
      },
    );
  }

  #checkOwner(routed: RoutedPartition, claim: Claim, done: Done<undefined>): void {
    if (this.#owners === undefined || this.#owners.has(claim)) {
      done(ok(undefined));
      return;
    }
    // The partition is in the transaction already. Version 0 makes the coordinator only verify that, and store nothing.
    this.#askCoordinator(routed, { ...claim, transactionVersion: 0 }, (asked) => {
      if (asked.ok) this.#owners?.add(claim);
      done(asked.ok ? ok(undefined) : asked);
    });
  }

  #askCoordinator({ topic, route }: RoutedPartition, claim: Claim, done: Done<{ coordinatorEpoch: number } | undefined>): void {
    const { transactionalId, producerId, producerEpoch, transactionVersion } = claim;
    const producer = { transactionalId, producerId, producerEpoch };
    const partition = { topic: topic.name, partition: route.partition, topicId: topic.topicId };
    if (transactionVersion === 0) {
      this.#forward({ operation: 'verify', request: { ...producer, ...partition } }, done as Done<unknown>);
      return;
    }
    const key = `${producerId} ${producerEpoch} ${transactionalId}`;
    const known = this.#additions.get(key);
    if (known !== undefined && known.partitions.length < additionCountMax) {
      known.partitions.push(partition);
      known.waiting.push(done);
      return;
    }
    const { partitions, waiting }: Addition = { partitions: [partition], waiting: [done] };
    this.#additions.set(key, { partitions, waiting });
    queueMicrotask(() => {
      this.#additions.delete(key);
      this.#forward({ operation: 'add', request: { ...producer, transactionVersion, partitions } }, (added) => {
        for (const each of waiting) each(added.ok ? ok(undefined) : added);
      });
    });
  }
}

interface OwnedProducer {
  readonly producerId: number;
  readonly transactionalId: string;
}

/** The estimated bytes of an entry, apart from its transactional ID. */
const entrySize = 100;

/**
 * Remembers which transactional ID owns a producer ID, once a coordinator has confirmed it. A producer ID is issued only once,
 * so an entry never becomes wrong. When the memory is used up, all entries are dropped and must be confirmed again.
 */
export class ProducerOwners {
  readonly #sizeMax: number;
  readonly #owners = new Map<number, string>();
  #size = 0;

  constructor(sizeMax = 8 << 20) {
    this.#sizeMax = sizeMax;
  }

  has({ producerId, transactionalId }: OwnedProducer): boolean {
    return this.#owners.get(producerId) === transactionalId;
  }

  add({ producerId, transactionalId }: OwnedProducer): void {
    if (this.#owners.has(producerId)) return;
    const size = entrySize + 2 * transactionalId.length;
    if (this.#size + size > this.#sizeMax) {
      this.#owners.clear();
      this.#size = 0;
    }
    this.#owners.set(producerId, transactionalId);
    this.#size += size;
  }
}
