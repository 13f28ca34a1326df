import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { TopicPartition } from '@millrace/protocol/ids';
import type { Offset } from '@millrace/protocol/offset';
import type { ProducerIdentity } from '@millrace/protocol/records/marker';
import type { KnownProducer } from '../../model/ports.js';
import type {
  ListedTransaction,
  OpenPartitionTransaction,
  TransactionCall,
  TransactionFilter,
  TransactionOperation,
  TransactionRequest,
  TransactionResponse,
} from '../../model/transactions.js';
import type { Leaders } from '../partitions/leaders.js';
import type { RoutedPartition } from '../partitions/routing.js';
import { mapBounded } from '../requests/map-bounded.js';
import { inRequest } from '../requests/queue.js';
import { concatResults, listOpen, writeMarker } from './partition-transactions.js';
import { TransactionRouting, type TransactionRoutingOptions } from './transaction-routing.js';
import { type Claim, type ProducerOwners, Verifier } from './verifier.js';

type Done<T> = (result: Result<T, Failure>) => void;
type OnResponse<V extends TransactionOperation> = (response: TransactionResponse<V>) => void;
type Listed = readonly ListedTransaction[];

/** The transaction operations of both protocols. Every callback may be called synchronously. */
export class Transactions {
  readonly coordinators: TransactionRouting;
  readonly verifier: Verifier;
  readonly #leaders: Leaders;

  /** `owners` is `undefined` if security is off. */
  constructor(options: TransactionRoutingOptions, owners?: ProducerOwners) {
    this.coordinators = new TransactionRouting(options);
    this.verifier = new Verifier((call, done) => this.coordinators.forward(call, done), owners);
    this.#leaders = options.leaders;
  }

  /** Calls a coordinator of this node. Kafka clients connect to coordinators themselves. */
  send<V extends TransactionOperation>(operation: V, request: TransactionRequest<V>, done: OnResponse<V>): void {
    this.coordinators.send({ operation, request } as TransactionCall, inRequest(done) as Done<unknown>);
  }

  /** Calls the coordinator on any node, and retries for a few seconds while it moves, loads or completes a transaction. */
  forward<V extends TransactionOperation>(operation: V, request: TransactionRequest<V>, done: OnResponse<V>): void {
    this.coordinators.forward({ operation, request } as TransactionCall, inRequest(done) as Done<unknown>);
  }

  /** Lets the producer write transactionally to a partition that this node leads. See `Verifier`. */
  verify(request: Claim & TopicPartition, done: Done<undefined>): void {
    const found = this.#leaders.routing.find(request.topic, request.partition);
    if (found.ok) this.verifier.verify(found.value, request, -1, done);
    else done(found);
  }

  /** Lists the IDs that this node coordinates. Kafka's admin clients ask every broker. */
  listHere(filter: TransactionFilter, done: Done<Listed>): void {
    const { nodeId } = this.#leaders.routing.view;
    const own = this.#partitions.filter(({ leader }) => leader === nodeId);
    this.#list(own, filter, (partition, report) => this.send('list', { partition }, report), done);
  }

  listAll(filter: TransactionFilter, done: Done<Listed>): void {
    this.#list(this.#partitions, filter, (partition, report) => this.forward('list', { partition }, report), done);
  }

  /** Lists the cluster's oldest open transactions as the partitions know them, including hanging ones. */
  listOpen(done: Done<readonly OpenPartitionTransaction[]>): void {
    listOpen(this.#leaders, done);
  }

  /** Aborts the transaction that starts at an offset of a partition. */
  abortHanging(request: TopicPartition & { readonly firstOffset: Offset }, done: Done<ProducerIdentity>): void {
    this.producersOf(request, (producers) => {
      if (!producers.ok) return done(producers);
      const producer = producers.value.find(({ transactionStart }) => transactionStart === request.firstOffset);
      const message = `no open transaction starts at offset ${request.firstOffset} of ${request.topic}-${request.partition}`;
      if (producer === undefined) return done(failed({ error: 'no-transaction', message }));
      const { producerId, producerEpoch } = producer;
      this.abortOpen(request, producer, (aborted) => done(aborted.ok ? ok({ producerId, producerEpoch }) : aborted));
    });
  }

  producersOf({ topic, partition }: TopicPartition, done: Done<readonly KnownProducer[]>): void {
    this.#leaders.withLeader({ topic, partition }, producersAt, done);
  }

  /**
   * Aborts a producer's open transaction on one partition. If its coordinator is still running it, the whole transaction is
   * aborted there, because it could otherwise be aborted here and committed elsewhere. Only a *hanging* one, which no
   * coordinator tracks, gets an abort marker on this partition alone.
   */
  abortOpen(target: TopicPartition, producer: KnownProducer, done: Done<unknown>): void {
    this.#findOwner(producer.producerId, (transactionalId) => {
      if (transactionalId === undefined) return this.#writeAbortMarker(target, producer, done);
      this.forward('describe', { transactionalId }, (described) => {
        if (!described.ok) return done(described);
        const { state, partitions, producerId, producerEpoch } = described.value;
        if (!partitions.some(({ topic, partition }) => topic === target.topic && partition === target.partition))
          return this.#writeAbortMarker(target, producer, done);
        const message = `the coordinator of ${transactionalId} is already ending this transaction`;
        const isEnding = failed<Failure>({ error: 'concurrent-transactions', message });
        if (state !== 'Ongoing') return done(isEnding);
        this.forward('abort', { transactionalId, producer: { producerId, producerEpoch } }, (aborted) =>
          done(aborted.ok && !aborted.value ? isEnding : aborted),
        );
      });
    });
  }

  get #partitions() {
    return this.coordinators.topic.route?.partitions ?? [];
  }

  /** Asks one coordinator at a time, because each response can hold megabytes. */
  #list(
    routes: readonly { readonly partition: number }[],
    filter: TransactionFilter,
    ask: (partition: number, done: Done<Listed>) => void,
    done: Done<Listed>,
  ): void {
    const matches = matcherOf(filter, this.#leaders.clock.wallMs());
    const results: Result<Listed, Failure>[] = [];
    const next = () => {
      const route = routes[results.length];
      if (route === undefined || results.at(-1)?.ok === false) return done(concatResults(results));
      ask(route.partition, (result) => {
        results.push(result.ok ? ok(result.value.filter(matches)) : result);
        next();
      });
    };
    next();
  }

  /**
   * A coordinator that cannot be reached counts as not knowing the producer: its loss is one reason for a hanging transaction.
   */
  #findOwner(producerId: number, done: (transactionalId: string | undefined) => void): void {
    mapBounded<{ readonly partition: number }, string | undefined>(
      this.#partitions,
      ({ partition }, report) =>
        this.forward('list', { partition, producerId }, (listed) =>
          report(listed.ok ? listed.value[0]?.transactionalId : undefined),
        ),
      (ids) => done(ids.find((id) => id !== undefined)),
    );
  }

  /** Looks at the partition again, because the transaction may have ended, and another begun, while coordinators were asked. */
  #writeAbortMarker({ topic, partition }: TopicPartition, producer: KnownProducer, done: Done<unknown>): void {
    const { producerId, producerEpoch, transactionStart } = producer;
    const coordinatorEpoch = Math.max(0, producer.coordinatorEpoch);
    const marker = { producerId, producerEpoch, coordinatorEpoch, isCommit: false, transactionVersion: 0 };
    const attempt = (routed: RoutedPartition, onResult: Done<unknown>) =>
      producersAt(routed, (producers) => {
        if (!producers.ok) return onResult(producers);
        if (producers.value.some((each) => each.transactionStart === transactionStart)) writeMarker(routed, marker, onResult);
        else onResult(failed({ error: 'no-transaction', message: 'the transaction has ended in the meantime' }));
      });
    this.#leaders.withLeader({ topic, partition }, attempt, done);
  }
}

function producersAt({ calls, route }: RoutedPartition, done: Done<readonly KnownProducer[]>): void {
  calls.call<readonly KnownProducer[]>((port, onResult) => port.producers(route.handle, onResult), done);
}

function matcherOf(filter: TransactionFilter, nowMs: number): (listed: ListedTransaction) => boolean {
  const states = new Set(filter.states);
  const producerIds = new Set(filter.producerIds);
  const { durationMsMin } = filter;
  return ({ state, producerId, startedMs }) =>
    (states.size === 0 || states.has(state)) &&
    (producerIds.size === 0 || producerIds.has(producerId)) &&
    (durationMsMin === undefined || nowMs - startedMs > durationMsMin);
}
