import { failed } from '@millrace/common/result';
import { Produce, type ProduceOptions } from '../../../ts/gateway/operations/produce.js';
import { SchemaValidator } from '../../../ts/gateway/operations/schema-validator.js';
import { VerificationQueues } from '../../../ts/gateway/operations/verification-queues.js';
import type { Routing } from '../../../ts/gateway/partitions/routing.js';
import { noServices } from '../../../ts/model/services.js';
import { recordWork } from '../../../ts/native/codec.js';
import { localLeaders } from './local-leaders.js';

type Options = Omit<ProduceOptions, 'leaders' | 'verifications' | 'schemas' | 'batchSizeMax' | 'recordWork' | 'count' | 'log'> & {
  readonly routing: Routing;
};

/** Creates the produce operation as a gateway does, with the real codec but without metrics or a transaction coordinator. */
export function newProduce(options: Options, batchSizeMax = 1000): Produce {
  return new Produce({
    ...options,
    leaders: localLeaders(options.routing, options.deadlines, options.clock),
    verifications: new VerificationQueues(
      { verify: (_routed, _claim, _sequence, done) => done(failed({ error: 'no-transaction' })) },
      1 << 20,
    ),
    schemas: new SchemaValidator({ ...options, services: noServices, recordWork, count: () => undefined }, 1 << 20),
    batchSizeMax,
    recordWork,
    log: { debug: () => undefined, info: () => undefined },
    count: { recordLatency: () => undefined, rejected: () => undefined },
  });
}
