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
