import type { KeyReads } from '../../../ts/gateway/partitions/key-reads.js';

/** Reads by key without telling the cluster. */
export const keyReads: Pick<KeyReads, 'select'> = {
  select: ({ calls, route }, query, done) => calls.call((port, respond) => port.select(route.handle, query, respond), done),
};
