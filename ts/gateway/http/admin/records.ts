// Handlers of the admin API's operations that browse a topic: `listRows` pages through the latest record of each key (its *row*),
// `searchRecords` finds the records that match a query, and `describeTopicVolume` counts records by time.

import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { Offset } from '@millrace/protocol/offset';
import type { Row } from '@millrace/protocol/proto/generated/messages';
import { parseFilter } from '@millrace/protocol/record-filter';
import { parseQuery } from '@millrace/protocol/record-query';
import { actions } from '@millrace/protocol/security/actions';
import { type Listing, listRows, sizeOfRow } from '../../tables/listing.js';
import { RequestFlow } from '../../tables/lookup.js';
import { truncatedLimits, viewOf } from '../record-views.js';
import { Search, type Searched } from '../search/search.js';
import { countVolume } from '../search/volume.js';
import { type AdminContext, type AdminHandlers, invalid } from './handler.js';

const conditionsMax = 16;
/** A page of rows ends at this size, and a larger row is truncated. */
const rowsSizeMax = 1 << 20;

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

function rowView(row: Row) {
  const { partition, offset, timestampMs, key, value, headers, isTooLarge } = row;
  const record = { offset: offset as Offset, timestamp: timestampMs ?? -1, key, value, headers };
  if (!isTooLarge && sizeOfRow(row) <= rowsSizeMax) return { partition, ...viewOf(record) };
  const { fieldSize, headersCount, headerFieldSize } = truncatedLimits;
  const start = viewOf({ ...record, headers: headers.slice(0, headersCount) }, fieldSize, headerFieldSize);
  return { partition, ...start, truncated: true, headersCount: headers.length };
}

export const recordHandlers = {
  async listRows({ topic, prefix, after: token, limit: countMax = 100 }, context) {
    const { tables, access, isAbandoned } = context;
    const filter = parseFilter({ keys: prefix ? { keys: [], prefixes: [Buffer.from(prefix)] } : undefined, headers: [] });
    if (!filter.ok) return filter;
    // The page token is the letter `k` followed by the last key in base64url. The letter keeps it from being empty.
    const after = token && Buffer.from(token.slice(1), 'base64url').toString('latin1');
    const flow = new RequestFlow();
    const request = { topic, access, flow, isAbandoned, filter: filter.value, after, countMax, sizeMax: rowsSizeMax };
    const page = await serially(
      context,
      'rows',
      () => new Promise<Result<Listing, Failure>>((done) => listRows(tables, request, done)),
    );
    context.chargeScanned(flow.scannedSize);
    if (!page.ok) return page;
    const { rows, next } = page.value;
    return ok({
      rows: rows.map(rowView),
      next: next === undefined ? undefined : `k${Buffer.from(next, 'latin1').toString('base64url')}`,
    });
  },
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
