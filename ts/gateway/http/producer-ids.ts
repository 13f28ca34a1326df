import type { Clock } from '@millrace/common/clock';
import type { ProducerIdentity } from '@millrace/protocol/records/marker';
import type { ClusterCommands } from '../../cluster/node/admin-commands.js';

/** Each ID in use may take a place in every partition's producer state, which holds 16,384. */
export const idsMax = 128;
/** How long a request waits for the controller to allocate an ID. */
const allocationWaitMs = 500;
const producerEpochMax = 0x7fff;

/**
 * Producer IDs for REST requests, each used by one request at a time. Every request gets a new producer epoch, so its batches
 * all start at sequence 0 and nothing is kept per partition.
 */
export class ProducerIds {
  readonly #commands: Pick<ClusterCommands, 'allocateProducer'>;
  readonly #clock: Clock;
  readonly #free: ProducerIdentity[] = [];
  /** IDs that are free, in use or being allocated. */
  #count = 0;

  constructor(commands: Pick<ClusterCommands, 'allocateProducer'>, clock: Clock) {
    this.#commands = commands;
    this.#clock = clock;
  }

  /** Resolves with `undefined` if all IDs are in use or the controller is slow. Any other result must be released. */
  async acquire(): Promise<ProducerIdentity | undefined> {
    if (this.#free.length > 0 || this.#count >= idsMax) return this.#free.pop();
    this.#count += 1;
    return new Promise((resolve) => {
      let isLate = false;
      const cancel = this.#clock.after(allocationWaitMs, () => {
        isLate = true;
        resolve(undefined);
      });
      void this.#commands.allocateProducer().then((allocated) => {
        cancel();
        if (!allocated.ok) this.#count -= 1;
        else if (isLate) this.#free.push(allocated.value);
        resolve(allocated.ok ? allocated.value : undefined);
      });
    });
  }

  release({ producerId, producerEpoch }: ProducerIdentity): void {
    if (producerEpoch < producerEpochMax) this.#free.push({ producerId, producerEpoch: producerEpoch + 1 });
    else this.#count -= 1;
  }
}
