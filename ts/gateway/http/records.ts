// The REST routes for applications' records: produce to a topic, optionally with a condition on the key's latest record; read a
// partition from an offset; and look up the latest record of a key. Each `Route` holds its handler and its OpenAPI description.
// http.ts identifies the client and applies the route's `access` rule before it calls the handler.

import { randomBytes } from 'node:crypto';
import { concatBytes } from '@millrace/common/bytes';
import { failed, ok, type Result } from '@millrace/common/result';
import { recordFields } from '@millrace/protocol/admin/operations/records';
import { object } from '@millrace/protocol/admin/operations/schema';
import type { Failure } from '@millrace/protocol/errors';
import type { Isolation, Offset } from '@millrace/protocol/offset';
import { parseFilter, type RecordFilter } from '@millrace/protocol/record-filter';
import { actions } from '@millrace/protocol/security/actions';
import type { PartitionOffsets } from '../../model/ports.js';
import { checkRecordKeys } from '../authorization/visitor-writes.js';
import { checkAutoCreation } from '../authorization/web-rules.js';
import { resolveOffsets } from '../operations/list-offsets.js';
import { type Fetched, fetchPartition } from '../operations/partition-fetch.js';
import type { ProduceResult } from '../operations/produce.js';
import { offsetsOf } from '../partitions/isolation.js';
import type { Start } from '../partitions/start.js';
import { findUpdatable, type Written, writeIfUnchanged } from '../tables/conditional-write.js';
import { type KeyState, lookUpKey, RequestFlow } from '../tables/lookup.js';
import { invalid } from './admin/handler.js';
import { isNonNegativeInteger, jsonBody, mediaTypeOf, unknownField } from './body.js';
import type { HttpRequest, HttpResponse } from './message.js';
import { assignPartitions, type ParsedRecord, parseRecord } from './new-records.js';
import { decompressedSizeMax } from './record-views.js';
import { badRequest, encodedJson, failure, json } from './responses.js';
import { arrayOf, integers, objectOf, queryParameter, type Route, type RouteContext, topicParameter } from './route.js';

const acksNames = ['all', 'leader', 'none'] as const;
const isolationNames = ['read_committed', 'read_uncommitted'] as const;

export const recordSchema = objectOf({
  key: { description: 'A string or any JSON value. Defaults to null' },
  value: { description: 'A string or any JSON value. Defaults to null' },
  headers: { type: 'object' },
  timestamp: { type: 'integer' },
  partition: { type: 'integer' },
  encoding: { enum: ['text', 'base64'], description: 'Encoding of the strings in key, value and headers' },
});

export const produceRecords: Route = {
  method: 'POST',
  path: '/api/v1/topics/{topic}/records',
  isForApplications: true,
  quota: 'producer_byte_rate',
  summary: 'Produce records: a JSON array of records, or a binary body as the value of a single record',
  access: ({ topic = '' }) => [{ ...actions.produceKeys(topic), isNamedByClient: true }],
  parameters: [
    topicParameter,
    queryParameter('partition', 'Partition for records that do not specify one', 'integer'),
    queryParameter('key', 'Record key, when the body is the value of a single record'),
    queryParameter('acks', 'all (default), leader or none'),
    {
      name: 'If-Match',
      in: 'header',
      description: "On a state topic, stores the only record if its key's latest record has this ETag",
      type: 'string',
    },
    {
      name: 'If-None-Match',
      in: 'header',
      description: 'With *, stores the only record if its key has no value',
      type: 'string',
    },
  ],
  body: {
    'application/json': { type: 'object', required: ['records'], properties: { records: arrayOf(recordSchema) } },
    'application/octet-stream': { type: 'string', format: 'binary' },
  },
  replies: {
    200: {
      description: 'One result per record: its partition, offset and durability, or an error',
      schema: { type: 'object', properties: { results: { type: 'array', items: { type: 'object' } } } },
    },
    404: { description: 'The topic does not exist and cannot be created automatically' },
    412: { description: 'The condition is not met, and nothing was stored' },
  },
  handle: async (context, request, { topic = '' }) => {
    const acks = acksNames.find((name) => name === (request.query.get('acks') ?? 'all'));
    if (acks === undefined) return badRequest(`acks must be one of ${acksNames.join(', ')}`);
    const records = parseRecords(context, request);
    if (!records.ok) return badRequest(records.error);
    if (request.header('if-match') + request.header('if-none-match') !== '')
      return storeIf(context, request, topic, records.value);
    const denial = checkRecordKeys(context.access, topic, records.value);
    if (denial !== undefined) return failure(denial);
    const partitions = await partitionCountOf(context, topic);
    if (!partitions.ok) return failure(partitions.error);
    return store(context, { topic, acks, records: records.value, partitions: partitions.value });
  },
};

/** Parses the records in a produce request. Returns an error message on failure. */
function parseRecords(context: RouteContext, request: HttpRequest): Result<readonly ParsedRecord[], string> {
  const { clock } = context.operations;
  const partition = integerParameter(request, 'partition');
  if (!partition.ok) return partition;
  if (mediaTypeOf(request) === 'application/octet-stream') {
    const key = request.query.get('key');
    const record = { timestamp: clock.wallMs(), key: key === null ? null : new TextEncoder().encode(key), value: request.body };
    return ok([{ record, partition: partition.value }]);
  }
  const body = jsonBody(request);
  if (!body.ok) return failed(`${body.error}; to send raw bytes, use content-type: application/octet-stream`);
  const unknown = unknownField(body.value, ['records']);
  const list = body.value['records'];
  if (unknown !== undefined) return failed(`unknown field ${unknown}`);
  if (!Array.isArray(list) || list.length === 0) return failed('records must be a non-empty array');
  if (list.length > context.recordsMax) return failed(`a request may contain at most ${context.recordsMax} records`);
  const records: ParsedRecord[] = [];
  for (const [index, each] of list.entries()) {
    const parsed = parseRecord(each, clock.wallMs());
    if (!parsed.ok) return failed(`record ${index}: ${parsed.error}`);
    records.push({ ...parsed.value, partition: parsed.value.partition ?? partition.value });
  }
  return ok(records);
}

function integerParameter({ query }: HttpRequest, name: string): Result<number | undefined, string> {
  const text = query.get(name);
  if (text === null) return ok(undefined);
  return /^\d{1,16}$/.test(text) && isNonNegativeInteger(Number(text))
    ? ok(Number(text))
    : failed(`${name} must be a non-negative integer`);
}

/** Returns the topic's partition count. A missing topic is auto-created, as for any other producer. */
export async function partitionCountOf({ operations, access }: RouteContext, topic: string): Promise<Result<number, Failure>> {
  const denial = checkAutoCreation(access, operations.routing.view, topic);
  if (denial !== undefined) return failed(denial);
  if (operations.missing.isMissing(topic)) {
    const created = await new Promise<Failure | undefined>((resolve) => {
      const rejection = operations.missing.ensure(topic, resolve);
      if (rejection !== undefined) resolve(rejection);
    });
    if (created !== undefined) return failed(created);
  }
  const found = operations.routing.topic(topic);
  return found === undefined || found.partitions.length === 0 ? failed({ error: 'unknown-topic' }) : ok(found.partitions.length);
}

interface StoreRequest {
  readonly topic: string;
  readonly acks: (typeof acksNames)[number];
  readonly records: readonly ParsedRecord[];
  readonly partitions: number;
}

async function store(context: RouteContext, { topic, acks, records, partitions }: StoreRequest): Promise<HttpResponse> {
  const byPartition = [...assignPartitions(records, partitions, context.rotation())];
  const batches = byPartition.map(([partition, { records: group }]) => ({ partition, records: group }));
  const results = await context.producer.produce({ topic, acks, batches, requests: context.requests, access: context.access });
  const recordResults = new Array<object>(records.length);
  for (const [at, [partition, { indexes }]] of byPartition.entries()) {
    for (const [delta, index] of indexes.entries())
      recordResults[index] = resultOf(partition, delta, results[at] as ProduceResult);
  }
  const [first] = results;
  // If the request had only one batch and it failed, report that failure in the HTTP status.
  const isOneFailure = first !== undefined && !first.ok && results.length === 1;
  return isOneFailure ? failure(first.error) : json(200, { results: recordResults });
}

const withEtag = (response: HttpResponse, offset: number) => ({
  ...response,
  headers: { ...response.headers, etag: `"${offset}"` },
});

async function storeIf(context: RouteContext, request: HttpRequest, name: string, records: readonly ParsedRecord[]) {
  const { operations, tables, access, requests } = context;
  const [match, noneMatch] = [request.header('if-match').trim(), request.header('if-none-match').trim()];
  // `W/` is accepted, because a proxy that compresses a response marks its ETag as weak.
  const offset = /^(?:W\/)?"?(\d{1,15})"?$/.exec(match)?.[1];
  if (noneMatch === '' ? offset === undefined : noneMatch !== '*' || match !== '')
    return badRequest('give either If-Match with one ETag, as in "7", or If-None-Match: *');
  const { record, partition } = records[0] as ParsedRecord;
  const { key } = record;
  if (records.length > 1 || key === null || partition !== undefined)
    return badRequest('a conditional write must have one record, with a key and without a partition');
  const topic = findUpdatable(operations, access, name, key);
  if (!topic.ok) return failure(topic.error);
  const write = { topic: topic.value, record: { ...record, key }, ifOffset: offset === undefined ? null : Number(offset) };
  const client = { access, requests, flow: new RequestFlow(), isAbandoned: request.isAbandoned };
  const written = await new Promise<Result<Written, Failure>>((resolve) =>
    writeIfUnchanged(operations, tables, { ...write, ...client, writeId: randomBytes(12).toString('base64url') }, resolve),
  );
  if (!written.ok) return failure(written.error);
  return withEtag(json(200, { results: [resultOf(written.value.partition, 0, written)] }), written.value.base);
}

function resultOf(partition: number, delta: number, result: ProduceResult | Result<Written, Failure>): object {
  if (!result.ok) return { partition, error: { name: result.error.error, message: result.error.message } };
  if (result.value === undefined) return { partition };
  const { base, leaderEpoch, timestampMs, durability, isLogAppendTime } = result.value;
  const stamped = isLogAppendTime ? { timestamp: timestampMs } : {};
  return { partition, offset: base + delta, leaderEpoch, durability, ...stamped };
}

const recordViewSchema = object(recordFields);

const encodingParameter = queryParameter(
  'encoding',
  'text (default) or base64: the encoding of the keys, prefixes and header values in the query',
);

/** Returns the function that turns a key, prefix or header value of the query into bytes. */
function decoderOf({ query }: HttpRequest): Result<(text: string) => Uint8Array, Failure> {
  const encoding = query.get('encoding') ?? 'text';
  const given = [
    ...query.getAll('key'),
    ...query.getAll('keyPrefix'),
    ...query.getAll('header').map((pair) => pair.slice(pair.indexOf('=') + 1)),
  ];
  if (encoding === 'base64' && given.some((each) => /[^\w+/=-]/.test(each)))
    return invalid('a key, prefix or header value is not base64; in a URL, write + as %2B');
  if (encoding === 'text' || encoding === 'base64')
    return ok((text) => Buffer.from(text, encoding === 'text' ? 'utf8' : encoding));
  return invalid('encoding must be text or base64');
}

function filterParameters(request: HttpRequest): Result<RecordFilter, Failure> {
  const { query } = request;
  const decoder = decoderOf(request);
  if (!decoder.ok) return decoder;
  // A misspelled filter must not return all records.
  const misspelled = [...query.keys()].find((name) => /^(key|header|prefix|filter)/i.test(name) && !filterNames.includes(name));
  if (misspelled !== undefined) return invalid(`unknown parameter ${misspelled}; the filters are ${filterNames.join(', ')}`);
  const keys = query.getAll('key').map(decoder.value);
  const prefixes = query.getAll('keyPrefix').map(decoder.value);
  const pairs = query.getAll('header').map((pair) => [pair, pair.indexOf('=')] as const);
  if (pairs.some(([, at]) => at < 0)) return invalid('a header filter must be NAME=VALUE');
  const headers = pairs.map(([pair, at]) => ({ name: pair.slice(0, at), value: decoder.value(pair.slice(at + 1)) }));
  return parseFilter({ keys: keys.length + prefixes.length > 0 ? { keys, prefixes } : undefined, headers });
}

const filterNames = ['key', 'keyPrefix', 'header'];

export const readRecords: Route = {
  method: 'GET',
  path: '/api/v1/topics/{topic}/partitions/{partition}/records',
  isForApplications: true,
  quota: 'consumer_byte_rate',
  summary: 'Read records from a partition, starting at an offset',
  access: 'per-resource',
  parameters: [
    topicParameter,
    { name: 'partition', in: 'path', description: 'Partition number', type: 'integer' },
    queryParameter(
      'from',
      'Where to start: an offset, beginning (default), end, or @ followed by milliseconds since the Unix epoch',
    ),
    queryParameter('limit', 'Maximum number of records to return', 'integer'),
    queryParameter(
      'isolation',
      'read_committed (default) leaves out aborted transactions and ends at lastStable; read_uncommitted ends at highWatermark',
    ),
    { ...queryParameter('key', 'Return records with this key'), isRepeatable: true },
    { ...queryParameter('keyPrefix', 'Return records whose key starts with this'), isRepeatable: true },
    { ...queryParameter('header', 'NAME=VALUE: return only records that have this header'), isRepeatable: true },
    encodingParameter,
  ],
  replies: {
    200: {
      description:
        'The records and the next offset to read. A response may have fewer records than the limit, or none, before the end',
      schema: objectOf({
        records: arrayOf(recordViewSchema),
        ...integers('next', 'logStart', 'highWatermark'),
        lastStable: { type: 'integer', description: 'The first offset of the oldest open transaction, or else highWatermark' },
      }),
    },
    404: { description: 'The topic or partition does not exist, or the offset is out of range' },
    413: { description: `The batch at this offset decompresses to more than ${decompressedSizeMax} bytes` },
    503: { description: 'Too many reads are waiting to be decoded; retry later' },
  },
  handle: async (context, request, { topic = '', partition: number = '' }) => {
    const requested = filterParameters(request);
    const filter = requested.ok ? context.access.checkFiltered(topic, requested.value) : requested;
    if (!filter.ok) return failure(filter.error);
    const start = startParameter(request);
    const limit = integerParameter(request, 'limit');
    if (start === undefined)
      return badRequest('from must be an offset, beginning, end, or @ followed by milliseconds since the Unix epoch');
    if (!limit.ok) return badRequest(limit.error);
    const isolation = isolationNames.find((name) => name === (request.query.get('isolation') ?? 'read_committed'));
    if (isolation === undefined) return badRequest(`isolation must be one of ${isolationNames.join(', ')}`);
    if (!/^\d{1,9}$/.test(number)) return failure({ error: 'unknown-partition' });
    const partition = Number(number);
    const found = await firstOffset(context, { topic, partition, isolation }, start);
    if (!found.ok) return failure(found.error);
    const countMax = Math.min(limit.value ?? 100, context.recordsMax);
    return read(context, { topic, partition, isolation, offset: found.value, filter: filter.value, countMax });
  },
};

function startParameter({ query }: HttpRequest): Start | undefined {
  const from = query.get('from') ?? 'beginning';
  if (from === 'beginning' || from === 'end') return { at: from };
  const match = /^(@?)(\d{1,16})$/.exec(from);
  const value = Number(match?.[2] ?? Number.NaN);
  if (!isNonNegativeInteger(value)) return undefined;
  return match?.[1] === '@' ? { at: 'timestamp', timestampMs: value } : { at: 'offset', offset: value as Offset };
}

/**
 * Resolves `start` to an offset. An offset below the log start is returned as it is, and reading there fails. A WebSocket
 * subscriber is moved on and told of the lost records, but REST has no such event.
 */
async function firstOffset(
  { operations }: RouteContext,
  { topic, partition, isolation }: Pick<ReadRequest, 'topic' | 'partition' | 'isolation'>,
  start: Start,
): Promise<Result<Offset, Failure>> {
  if (start.at === 'offset') return ok(start.offset);
  const listed = await resolveOffsets(operations.leaders, { topic, partitions: [partition], at: start, isolation });
  if (!listed.ok) return listed;
  const [first] = listed.value.offsets;
  if (first === undefined) return failed({ error: 'unknown-partition' });
  return first.result.ok ? ok(first.result.value.offset) : first.result;
}

interface ReadRequest {
  readonly topic: string;
  readonly partition: number;
  readonly isolation: Isolation;
  readonly offset: Offset;
  readonly countMax: number;
  readonly filter: RecordFilter;
}

interface FetchedBytes extends PartitionOffsets {
  readonly bytes: Uint8Array<ArrayBuffer>;
}

/**
 * Returns a copy of the batches at an offset. The first batch may exceed `sizeMax`. With `keys`, other records may be left out.
 */
export function fetchBytes(
  context: RouteContext,
  from: Omit<ReadRequest, 'countMax' | 'filter'>,
  sizeMax: number,
  keys?: RecordFilter['keys'],
): Promise<Result<FetchedBytes, Failure>> {
  const wanted = keys && { keys, until: Number.MAX_SAFE_INTEGER };
  const request = { ...from, wanted, sizeMax, sizeMin: 0, waitMs: 0, topicId: undefined, leaderEpoch: undefined };
  return new Promise((resolve) => {
    const onFetched = (result: Result<Fetched, Failure>) => {
      if (!result.ok) return resolve(result);
      const { batches, divergence } = result.value;
      if (divergence !== undefined) {
        return resolve(
          failed({ error: 'offset-out-of-range', message: `offset out of range: the log starts at offset ${divergence.offset}` }),
        );
      }
      // Copy the batches, because they are in shard memory that is valid only during this callback.
      resolve(ok({ bytes: concatBytes(batches?.parts ?? []), ...offsetsOf(result.value) }));
    };
    context.requests.run(() => fetchPartition(context.operations, request, onFetched));
  });
}

async function read(context: RouteContext, { countMax, filter, ...from }: ReadRequest): Promise<HttpResponse> {
  const { sizeMax } = context;
  const fetched = await fetchBytes(context, from, sizeMax, filter.keys);
  if (!fetched.ok) return failure(fetched.error);
  // The fetch may have waited for a leader while the ACLs changed.
  const denial = context.access.recheck(from.topic, filter);
  if (denial !== undefined) return failure(denial);
  const { bytes, logStart, highWatermark, lastStable } = fetched.value;
  const isFiltered = filter.keys !== undefined || filter.headers.length > 0;
  const scannedSize = isFiltered ? bytes.length : 0;
  const decoded = await context.records.decode(bytes, from.offset, { countMax, sizeMax, ...(isFiltered ? { filter } : {}) });
  if (!decoded.ok) return failure(decoded.error);
  const offsets = `,"next":${decoded.value.next},"logStart":${logStart},"highWatermark":${highWatermark},"lastStable":${lastStable}}\n`;
  const body = Buffer.concat([Buffer.from('{"records":'), decoded.value.json, Buffer.from(offsets)]);
  return { ...encodedJson(200, body), scannedSize };
}

export const getLatestRecord: Route = {
  method: 'GET',
  path: '/api/v1/topics/{topic}/latest',
  isForApplications: true,
  quota: 'consumer_byte_rate',
  summary: 'Look up the latest committed record of a key',
  access: 'per-resource',
  parameters: [topicParameter, queryParameter('key', 'The key. Required'), encodingParameter],
  replies: {
    200: {
      description: 'The record and its partition. On a state topic, the ETag header is its offset',
      schema: { ...recordViewSchema, properties: { partition: { type: 'integer' }, ...recordViewSchema.properties } },
    },
    404: { description: 'The topic does not exist (unknown-topic), or the key has no record or was deleted (unknown-key)' },
  },
  handle: async ({ operations, tables, access, records, sizeMax }, request, { topic = '' }) => {
    const [key, ...others] = request.query.getAll('key');
    if (key === undefined || others.length > 0) return badRequest('give exactly one key, as in ?key=my-key');
    const decoder = decoderOf(request);
    if (!decoder.ok) return failure(decoder.error);
    const flow = new RequestFlow();
    const found = await new Promise<Result<KeyState, Failure>>((resolve) =>
      lookUpKey(tables, { topic, key: decoder.value(key), access, flow, isAbandoned: request.isAbandoned }, resolve),
    );
    const { scannedSize } = flow;
    const record = found.ok ? found.value.record : undefined;
    if (record?.batch === undefined || record.isTombstone)
      return { ...failure(found.ok ? { error: 'unknown-key' } : found.error), scannedSize };
    const { partition, offset, batch } = record;
    const decoded = await records.decode(new Uint8Array(batch), 0 as Offset, { countMax: 1, sizeMax });
    if (!decoded.ok) return failure(decoded.error);
    // The JSON is an array of one object. The partition replaces its opening `[{`.
    const fields = decoded.value.json.subarray(2, -1);
    const body = Buffer.concat([Buffer.from(`{"partition":${partition},`), fields, Buffer.from('\n')]);
    const response = { ...encodedJson(200, body), scannedSize };
    return operations.routing.topic(topic)?.rules.isStateTopic ? withEtag(response, offset) : response;
  },
};
