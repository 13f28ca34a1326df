import type { Offset } from '../../model/offset.js';
import type { Failure, Isolation, PartitionOffsets } from '../../model/ports.js';
import { failed, ok, type Result } from '../../model/result.js';
import { actions } from '../../model/security/actions.js';
import { concatBytes } from '../../wire/concat.js';
import { checkAutoCreation } from '../authorization/web-rules.js';
import { offsetsOf } from '../isolation.js';
import type { ListedOffsets } from '../operations/list-offsets.js';
import { listOffsets } from '../operations/list-offsets.js';
import { fetchPartition } from '../operations/partition-fetch.js';
import type { ProduceResult } from '../operations/produce.js';
import type { Start } from '../operations/start.js';
import { isNonNegativeInteger, jsonBody, unknownField } from './body.js';
import type { HttpRequest, HttpResponse } from './message.js';
import { assignPartitions, type ParsedRecord, parseRecord } from './new-records.js';
import { decompressedSizeMax, recordSizeMax, truncatedLimits } from './record-views.js';
import { badRequest, encodedJson, failure, json } from './responses.js';
import { type Route, type RouteContext, topicParameter } from './route.js';

const acksNames = ['all', 'leader', 'none'] as const;
const isolationNames = ['read_committed', 'read_uncommitted'] as const;

export const recordSchema = {
  type: 'object',
  properties: {
    key: { description: 'A string or any JSON value. Defaults to null' },
    value: { description: 'A string or any JSON value. Defaults to null' },
    headers: { type: 'object' },
    timestamp: { type: 'integer' },
    partition: { type: 'integer' },
    encoding: { enum: ['text', 'base64'], description: 'Encoding of the strings in key, value and headers' },
  },
};

export const produceRecords: Route = {
  method: 'POST',
  path: '/api/v1/topics/{topic}/records',
  isForApplications: true,
  quota: 'producer_byte_rate',
  summary: 'Produce records: a JSON array of records, or a binary body as the value of a single record',
  access: ({ topic = '' }) => [actions.produce(topic)],
  parameters: [
    topicParameter,
    { name: 'partition', in: 'query', description: 'Partition for records that do not specify one', type: 'integer' },
    { name: 'key', in: 'query', description: 'Record key, when the body is the value of a single record', type: 'string' },
    { name: 'acks', in: 'query', description: 'all (default), leader or none', type: 'string' },
  ],
  body: {
    'application/json': {
      type: 'object',
      required: ['records'],
      properties: { records: { type: 'array', items: recordSchema } },
    },
    'application/octet-stream': { type: 'string', format: 'binary' },
  },
  replies: {
    200: {
      description: 'One result per record: its partition, offset and durability, or an error',
      schema: { type: 'object', properties: { results: { type: 'array', items: { type: 'object' } } } },
    },
    404: { description: 'The topic does not exist and cannot be created automatically' },
  },
  handle: async (context, request, { topic = '' }) => {
    const acks = acksNames.find((name) => name === (request.query.get('acks') ?? 'all'));
    if (acks === undefined) return badRequest(`acks must be one of ${acksNames.join(', ')}`);
    const records = parseRecords(context, request);
    if (!records.ok) return badRequest(records.error);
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
  const type = request.header('content-type').split(';')[0]?.trim().toLowerCase();
  if (type === 'application/octet-stream') {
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
  const results = await context.producer.produce({ topic, acks, batches });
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

function resultOf(partition: number, delta: number, result: ProduceResult): object {
  if (!result.ok) return { partition, error: { name: result.error.error, message: result.error.message } };
  if (result.value === undefined) return { partition };
  const { base, leaderEpoch, timestampMs, durability, isLogAppendTime } = result.value;
  const stamped = isLogAppendTime ? { timestamp: timestampMs } : {};
  return { partition, offset: base + delta, leaderEpoch, durability, ...stamped };
}

const bytesViewSchema = {
  type: 'object',
  required: ['text'],
  properties: {
    text: { type: ['string', 'null'] },
    encoding: { const: 'base64', description: 'Present if the bytes are not valid UTF-8' },
    size: { type: 'integer', description: 'The full size in bytes. Present only if text holds just the first of them' },
  },
};

const recordViewSchema = {
  type: 'object',
  required: ['offset', 'timestamp', 'key', 'value', 'headers'],
  properties: {
    offset: { type: 'integer' },
    timestamp: { type: 'integer' },
    key: bytesViewSchema,
    value: bytesViewSchema,
    headers: { type: 'array', items: { type: 'object', properties: { name: { type: 'string' }, value: bytesViewSchema } } },
    truncated: {
      const: true,
      description:
        `Present if the record would take more than ${recordSizeMax} bytes as JSON. It is then cut to ` +
        `${truncatedLimits.fieldSize} bytes each of key and value, and ${truncatedLimits.headersCount} headers with ` +
        `${truncatedLimits.headerFieldSize} bytes each of name and value. Use a Kafka client or the SDK to read all of it`,
    },
    headersCount: { type: 'integer', description: 'The full number of headers of a truncated record' },
  },
};

export const readRecords: Route = {
  method: 'GET',
  path: '/api/v1/topics/{topic}/partitions/{partition}/records',
  isForApplications: true,
  quota: 'consumer_byte_rate',
  summary: 'Read records from a partition, starting at an offset',
  access: ({ topic = '' }) => [actions.consume(topic)],
  parameters: [
    topicParameter,
    { name: 'partition', in: 'path', description: 'Partition number', type: 'integer' },
    {
      name: 'from',
      in: 'query',
      description: 'Where to start: an offset, beginning (default), end, or @ followed by milliseconds since the Unix epoch',
      type: 'string',
    },
    { name: 'limit', in: 'query', description: 'Maximum number of records to return', type: 'integer' },
    {
      name: 'isolation',
      in: 'query',
      description:
        'read_committed (default) leaves out aborted transactions and ends at lastStable; read_uncommitted ends at highWatermark',
      type: 'string',
    },
  ],
  replies: {
    200: {
      description:
        'The records and the next offset to read. A response may have fewer records than the limit, or none, before the end',
      schema: {
        type: 'object',
        properties: {
          records: { type: 'array', items: recordViewSchema },
          next: { type: 'integer' },
          logStart: { type: 'integer' },
          highWatermark: { type: 'integer' },
          lastStable: { type: 'integer', description: 'The first offset of the oldest open transaction, or else highWatermark' },
        },
      },
    },
    404: { description: 'The topic or partition does not exist, or the offset is out of range' },
    413: { description: `The batch at this offset decompresses to more than ${decompressedSizeMax} bytes` },
    503: { description: 'Too many reads are waiting to be decoded; retry later' },
  },
  handle: async (context, request, { topic = '', partition: number = '' }) => {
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
    return read(context, {
      topic,
      partition,
      isolation,
      offset: found.value,
      countMax: Math.min(limit.value ?? 100, context.recordsMax),
    });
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
 * Resolves `start` to an offset. Reading below the log start is an error over REST, because there is no subscription to
 * notify of lost history.
 */
async function firstOffset(
  { operations }: RouteContext,
  { topic, partition, isolation }: Pick<ReadRequest, 'topic' | 'partition' | 'isolation'>,
  start: Start,
): Promise<Result<Offset, Failure>> {
  if (start.at === 'offset') return ok(start.offset);
  const listed = await new Promise<Result<ListedOffsets, Failure>>((resolve) => {
    listOffsets(operations.leaders, { topic, partitions: [partition], at: start, isolation }, resolve);
  });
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
}

interface FetchedBytes extends PartitionOffsets {
  readonly bytes: Uint8Array<ArrayBuffer>;
}

async function read(context: RouteContext, { countMax, ...from }: ReadRequest): Promise<HttpResponse> {
  const { sizeMax } = context;
  const request = { ...from, sizeMax, sizeMin: 0, waitMs: 0, topicId: undefined, leaderEpoch: undefined };
  const fetched = await new Promise<Result<FetchedBytes, Failure>>((resolve) => {
    fetchPartition(context.operations, request, (result) => {
      if (!result.ok) return resolve(result);
      const { batches, divergence } = result.value;
      if (divergence !== undefined) {
        return resolve(
          failed({ error: 'offset-out-of-range', message: `offset out of range: the log starts at offset ${divergence.offset}` }),
        );
      }
      // Copy the batches, because they are in shard memory that is valid only during this callback.
      resolve(ok({ bytes: concatBytes(batches?.parts ?? []), ...offsetsOf(result.value) }));
    });
  });
  if (!fetched.ok) return failure(fetched.error);
  // The fetch may have waited for a leader while the ACLs changed.
  const denial = context.access.check(actions.consume(from.topic));
  if (denial !== undefined) return failure(denial);
  const { bytes, logStart, highWatermark, lastStable } = fetched.value;
  const decoded = await context.records.decode(bytes, from.offset, { countMax, sizeMax });
  if (!decoded.ok) return failure(decoded.error);
  const offsets = `,"next":${decoded.value.next},"logStart":${logStart},"highWatermark":${highWatermark},"lastStable":${lastStable}}\n`;
  return encodedJson(200, Buffer.concat([Buffer.from('{"records":'), decoded.value.json, Buffer.from(offsets)]));
}
