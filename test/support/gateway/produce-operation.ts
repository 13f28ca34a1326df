import { Produce, type ProduceOptions } from '../../../ts/gateway/operations/produce.js';
import { recordWork } from '../../../ts/native/codec.js';

/** Creates the produce operation as a gateway does, with the real codec but without metrics. */
export function newProduce(options: Omit<ProduceOptions, 'batchSizeMax' | 'recordWork' | 'count'>, batchSizeMax = 1000): Produce {
  return new Produce({
    ...options,
    batchSizeMax,
    recordWork,
    count: { recordLatency: () => undefined, rejected: () => undefined },
  });
}
