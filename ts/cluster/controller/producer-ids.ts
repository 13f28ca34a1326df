import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { ProducerIdentity } from '@millrace/protocol/records/marker';
import type { ProducerIds } from '../commands/allocate-producer-ids.js';

type Waiter = (result: Result<ProducerIdentity, Failure>) => void;

/** Hands out producer IDs from this node's current block. IDs left when the node stops are never used. */
export class ProducerIdBlock {
  readonly #capacity: number;
  readonly #refill: (done: (result: Result<ProducerIds, Failure>) => void) => void;
  readonly #waiting: Waiter[] = [];
  #next = 0;
  #end = 0;
  #isRefilling = false;

  /** `refill` allocates a new block through the metadata log. */
  constructor(capacity: number, refill: (done: (result: Result<ProducerIds, Failure>) => void) => void) {
    this.#capacity = capacity;
    this.#refill = refill;
  }

  allocate(waiter: Waiter): void {
    if (this.#next < this.#end) {
      waiter(this.#nextProducer());
    } else if (this.#waiting.length >= this.#capacity) {
      waiter(failed({ error: 'overloaded' }));
    } else {
      this.#waiting.push(waiter);
      this.#requestBlock();
    }
  }

  #nextProducer(): Result<ProducerIdentity, Failure> {
    const producerId = this.#next;
    this.#next += 1;
    return ok({ producerId, producerEpoch: 0 });
  }

  #requestBlock(): void {
    if (this.#isRefilling) return;
    this.#isRefilling = true;
    this.#refill((result) => {
      this.#isRefilling = false;
      if (result.ok) this.#useBlock(result.value);
      else for (const waiter of this.#waiting.splice(0)) waiter(result);
    });
  }

  #useBlock({ first, end }: ProducerIds): void {
    this.#next = first;
    this.#end = end;
    for (const waiter of this.#waiting.splice(0, end - first)) waiter(this.#nextProducer());
    if (this.#waiting.length > 0) this.#requestBlock();
  }
}
