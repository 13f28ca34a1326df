import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { ProducerIdentity, TransactionMarker } from '@millrace/protocol/records/marker';
import type { RoutedPartition } from '../../../ts/gateway/routing.js';
import type { TransactionPort } from '../../../ts/model/ports.js';

export interface ModelRecord {
  readonly value: string;
  outcome: 'open' | 'committed' | 'aborted';
}

interface Producer {
  producerEpoch: number;
  coordinatorEpoch: number;
  open: ModelRecord[];
  verification: { readonly producerEpoch: number; readonly guard: number; isConfirmed: boolean } | undefined;
}

export const topic = 'data';

const fenced = failed<Failure>({ error: 'producer-fenced' });

/** A plain model of what the store does with transactions. Its replicas are one, so a change of leader loses no record. */
export class ModelPartition {
  readonly records = new Map<string, ModelRecord>();
  readonly violations: string[] = [];
  readonly #producers = new Map<number, Producer>();
  #lastGuard = 0;

  onLeaderChanged(): void {
    for (const producer of this.#producers.values()) producer.verification = undefined;
  }

  begin({ producerId, producerEpoch }: ProducerIdentity): Result<'open' | number, Failure> {
    const producer = this.#producer(producerId);
    if (producerEpoch < Math.max(producer.producerEpoch, producer.verification?.producerEpoch ?? -1)) return fenced;
    if (accepts(producer, producerEpoch)) return ok('open');
    if (producer.verification?.producerEpoch !== producerEpoch)
      producer.verification = { producerEpoch, guard: ++this.#lastGuard, isConfirmed: false };
    return ok(producer.verification.guard);
  }

  confirm(
    { producerId }: ProducerIdentity,
    guard: number,
    coordinatorEpoch = Number.POSITIVE_INFINITY,
  ): Result<boolean, Failure> {
    const producer = this.#producer(producerId);
    if (producer.verification?.guard !== guard || coordinatorEpoch < producer.coordinatorEpoch) return ok(false);
    producer.verification.isConfirmed = true;
    return ok(true);
  }

  /** Values are unique, and stand in for sequence numbers. */
  append({ producerId, producerEpoch }: ProducerIdentity, value: string): Result<undefined, Failure> {
    const producer = this.#producer(producerId);
    if (producerEpoch < producer.producerEpoch) return fenced;
    if (this.records.has(value)) return ok(undefined);
    if (!accepts(producer, producerEpoch)) return failed({ error: 'no-transaction' });
    if (producer.open.length > 0 && producerEpoch > producer.producerEpoch)
      this.violations.push(`${value} was written while ${producer.open[0]?.value} of an older epoch was still open`);
    const record: ModelRecord = { value, outcome: 'open' };
    this.records.set(value, record);
    producer.open.push(record);
    producer.producerEpoch = producerEpoch;
    return ok(undefined);
  }

  writeMarker(marker: TransactionMarker): Result<undefined, Failure> {
    const { producerEpoch, coordinatorEpoch } = marker;
    const producer = this.#producer(marker.producerId);
    const raisesEpoch = marker.transactionVersion >= 2;
    if (producerEpoch < producer.producerEpoch) return fenced;
    if (raisesEpoch && producerEpoch === producer.producerEpoch && producer.open.length > 0) return fenced;
    if (coordinatorEpoch < producer.coordinatorEpoch) return failed({ error: 'transaction-coordinator-fenced' });
    for (const record of producer.open) record.outcome = marker.isCommit ? 'committed' : 'aborted';
    Object.assign(producer, { producerEpoch, coordinatorEpoch, open: [] });
    if (!raisesEpoch || (producer.verification?.producerEpoch ?? 0) < producerEpoch) producer.verification = undefined;
    return ok(undefined);
  }

  #producer(producerId: number): Producer {
    const producer = this.#producers.get(producerId) ?? {
      producerEpoch: -1,
      coordinatorEpoch: -1,
      open: [],
      verification: undefined,
    };
    this.#producers.set(producerId, producer);
    return producer;
  }
}

function accepts({ producerEpoch: known, open, verification }: Producer, producerEpoch: number): boolean {
  if (open.length > 0 && known === producerEpoch) return true;
  return verification?.producerEpoch === producerEpoch && verification.isConfirmed;
}

type Reply<T> = (result: Result<T, Failure>) => void;

/** The route that the verifier needs. `onShard` applies a call to the partition. */
export function routeTo(
  partition: number,
  onShard: <T>(action: (model: ModelPartition) => Result<T, Failure>, reply: Reply<T>) => void,
): RoutedPartition {
  const transactions: Pick<TransactionPort, 'beginVerification' | 'confirmVerification'> = {
    beginVerification: (_handle, producer, _sequence, reply) => {
      onShard((model) => model.begin(producer), reply);
      return 'accepted';
    },
    confirmVerification: (_handle, producer, guard, reply, coordinatorEpoch) => {
      onShard((model) => model.confirm(producer, guard, coordinatorEpoch), reply);
      return 'accepted';
    },
  };
  const calls = {
    call: (start: (port: object, reply: Reply<unknown>) => void, reply: Reply<unknown>) => start({ transactions }, reply),
  };
  return { topic: { name: topic }, route: { partition }, calls } as unknown as RoutedPartition;
}
