import { Produce, type ProduceOptions } from '../../../ts/gateway/operations/produce.js';
import type { Routing } from '../../../ts/gateway/routing.js';
import { recordWork } from '../../../ts/native/codec.js';
import { localLeaders } from './local-leaders.js';

type Options = Omit<ProduceOptions, 'leaders' | 'batchSizeMax' | 'recordWork' | 'count'> & { readonly routing: Routing };

/** Creates the produce operation as a gateway does, with the real codec but without metrics. */
export function newProduce(options: Options, batchSizeMax = 1000): Produce {
  return new Produce({
    ...options,
    leaders: localLeaders(options.routing, options.deadlines, options.clock),
    batchSizeMax,
    recordWork,
    count: { recordLatency: () => undefined, rejected: () => undefined },
  });
}
