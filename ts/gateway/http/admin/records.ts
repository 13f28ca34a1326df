import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import { parseFilter } from '@millrace/protocol/record-filter';
import { parseQuery } from '@millrace/protocol/record-query';
import { actions } from '@millrace/protocol/security/actions';
import { Search, type Searched } from '../search/search.js';
import { countVolume } from '../search/volume.js';
import { type AdminContext, type AdminHandlers, invalid } from './handler.js';

const conditionsMax = 16;

/** A client runs one operation of each kind at a time on a thread. That bounds its share of the node. */
function serially<T>(
  { requests, isAbandoned }: AdminContext,
  kind: string,
  operation: () => Promise<Result<T, Failure>>,
  partitionsCount?: number,
) {
  return new Promise<Result<T, Failure>>((resolve) =>
    requests.runSerially<T>(
      kind,
      (done) => (isAbandoned?.() ? done(failed({ error: 'timed-out' })) : requests.run(() => operation().then(done))),
      resolve,
      partitionsCount,
    ),
  );
}

/** The records come from the worker as JSON, so that a data thread only copies them. */
function encodePage({ records, ...rest }: Searched): Uint8Array {
  const comma = Buffer.from(',');
  const items = records.flatMap((record, index) => (index === 0 ? [record] : [comma, record]));
  return Buffer.concat([Buffer.from('{"records":['), ...items, Buffer.from(`],${JSON.stringify(rest).slice(1)}\n`)]);
}

export const recordHandlers = {
  async searchRecords(request, context) {
    const { access, operations } = context;
    const { keys, conditionsCount } = parseQuery(request.query ?? '');
    const requested = parseFilter({ keys: keys && { keys: keys.keys, prefixes: keys.keyPrefixes }, headers: [] });
    const filter = requested.ok ? access.checkFiltered(request.topic, requested.value) : requested;
    if (!filter.ok) return filter;
    if (conditionsCount > conditionsMax)
      return invalid(`a query may have at most ${conditionsMax} terms apart from its keys, not ${conditionsCount}`);
    const topic = operations.routing.topic(request.topic);
    if (topic === undefined) return failed({ error: 'unknown-topic' });
    const search = new Search(context, topic, request, filter.value.keys);
    const page = await serially(context, 'search', () => search.run(), topic.partitions.length);
    context.chargeScanned(search.scannedSize);
    context.tables.subscriptions.countScanned(search.scannedSize);
    // The ACLs may have changed in the meantime.
    const denial = access.recheck(request.topic, filter.value);
    if (denial !== undefined) return failed(denial);
    if (!page.ok) return page;
    const mayReadAll = access.allows(actions.consume(request.topic));
    return ok(encodePage(mayReadAll ? page.value : { ...page.value, progress: undefined, ends: undefined }));
  },
  describeTopicVolume({ topic: name, partition }, context) {
    const topic = context.operations.routing.topic(name);
    if (topic === undefined) return failed({ error: 'unknown-topic' });
    if (partition !== undefined && partition >= topic.partitions.length) return failed({ error: 'unknown-partition' });
    return serially(context, 'volume', () =>
      countVolume(context, topic, partition === undefined ? [...topic.partitions.keys()] : [partition]),
    );
  },
} satisfies Partial<AdminHandlers>;
