import type { KeyReads } from '../../../ts/gateway/partitions/key-reads.js';

const step: KeyReads['step'] = ({ calls, route }, query, done) =>
  calls.call((port, respond) => port.select(route.handle, query, respond), done);

/** Reads by key without telling the cluster, and without turns or quotas. */
export const keyReads: Pick<KeyReads, 'select' | 'step' | 'atLeader'> = {
  select: step,
  step,
  atLeader: (_, ask, done) => ask(done),
};
