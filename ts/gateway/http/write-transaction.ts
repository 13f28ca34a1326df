// The REST route that writes records to several topics atomically. One request is a whole Kafka transaction: the node initializes
// the transactional ID, produces the records, and then commits, or aborts if any batch has failed.

import { isObject } from '@millrace/common/json';
import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import { actions } from '@millrace/protocol/security/actions';
import type { TransactionalProducer } from '../../model/transactions.js';
import { checkRecordKeys } from '../authorization/visitor-writes.js';
import { askCoordinator } from '../operations/transaction-admin.js';
import { jsonBody, unknownField } from './body.js';
import type { HttpRequest } from './message.js';
import { assignPartitions, type ParsedRecord, parseRecord } from './new-records.js';
import { partitionCountOf, recordSchema } from './records.js';
import { badRequest, failure, json } from './responses.js';
import { arrayOf, integers, objectOf, type Route, type RouteContext, string } from './route.js';

/** Bounds how long committed readers wait if this node dies during the request. */
const timeoutMs = 60_000;
/** The most topics in one request. It is limited because each topic may have to be created. */
const topicsMax = 100;

/** A topic's records, with their indexes in the request. */
interface TopicRecords {
  readonly records: ParsedRecord[];
  readonly indexes: number[];
}

interface Write {
  readonly transactionalId: string;
  readonly topics: ReadonlyMap<string, TopicRecords>;
}

export const writeTransaction: Route = {
  method: 'POST',
  path: '/api/v1/transactions',
  isForApplications: true,
  quota: 'producer_byte_rate',
  summary: 'Produce records to any topics in one transaction: committed readers see all of them or none',
  access: 'per-resource',
  body: {
    'application/json': {
      ...objectOf({
        transactionalId: { ...string, description: 'A request fences any producer or earlier request that still uses this id' },
        records: arrayOf({ ...objectOf({ topic: string, ...recordSchema.properties }), required: ['topic'] }),
      }),
      required: ['transactionalId', 'records'],
    },
  },
  replies: {
    200: {
      description: 'The transaction is committed. There is one result per record',
      schema: objectOf({ results: arrayOf(objectOf({ topic: string, ...integers('partition', 'offset') })) }),
    },
    409: { description: 'Another producer took over the transactional id. Nothing is committed' },
    504: { description: 'The commit was not confirmed. All or none of the records are committed. After other errors, none is' },
  },
  handle: async (context, request) => {
    const write = parseWrite(context, request);
    if (!write.ok) return badRequest(write.error);
    const { transactionalId, topics } = write.value;
    let denial = context.access.checkAll([actions.transact(transactionalId), ...[...topics.keys()].map(actions.produceKeys)]);
    for (const [topic, { records }] of topics) denial ??= checkRecordKeys(context.access, topic, records);
    if (denial !== undefined) return failure(denial);
    const results = await transact(context, write.value);
    return results.ok ? json(200, { results: results.value }) : failure(results.error);
  },
};

function parseWrite({ operations, recordsMax }: RouteContext, request: HttpRequest): Result<Write, string> {
  const body = jsonBody(request);
  if (!body.ok) return body;
  const { transactionalId, records } = body.value;
  const unknown = unknownField(body.value, ['transactionalId', 'records']);
  if (unknown !== undefined) return failed(`unknown field ${unknown}`);
  if (typeof transactionalId !== 'string' || transactionalId === '') return failed('transactionalId must be a non-empty string');
  if (!Array.isArray(records) || records.length === 0) return failed('records must be a non-empty array');
  if (records.length > recordsMax) return failed(`a request may contain at most ${recordsMax} records`);
  const topics = new Map<string, TopicRecords>();
  for (const [index, each] of records.entries()) {
    const { topic, ...fields } = isObject(each) ? each : { topic: undefined };
    if (typeof topic !== 'string') return failed(`record ${index}: a record must be an object with a topic`);
    const parsed = parseRecord(fields, operations.clock.wallMs());
    if (!parsed.ok) return failed(`record ${index}: ${parsed.error}`);
    const group = topics.getOrInsertComputed(topic, () => ({ records: [], indexes: [] }));
    group.records.push(parsed.value);
    group.indexes.push(index);
  }
  return topics.size > topicsMax ? failed(`a request may write to at most ${topicsMax} topics`) : ok({ transactionalId, topics });
}

async function transact(context: RouteContext, { transactionalId, topics }: Write): Promise<Result<readonly object[], Failure>> {
  const identity = await askCoordinator(context.operations, 'init', { transactionalId, timeoutMs });
  if (!identity.ok) return failed(notCommitted(identity.error));
  const producer = { transactionalId, ...identity.value };
  const results: object[] = [];
  const failures = await Promise.all([...topics].map(([topic, records]) => store(context, producer, topic, records, results)));
  const cause = failures.find((each) => each !== undefined);
  const end = { ...producer, isCommit: cause === undefined, transactionVersion: 2, waitsForMarkers: true } as const;
  const ended = await askCoordinator(context.operations, 'end', end);
  if (cause !== undefined) return failed(notCommitted(cause));
  if (ended.ok) return ok(results);
  if (ended.error.error === 'producer-fenced' || ended.error.error === 'no-transaction') return ended;
  return failed({ error: 'timed-out', retry: 'never', message: 'the transaction may or may not have been committed' });
}

/** `timed-out` would tell the client that the outcome is unknown. Before the commit it is known, so the error is replaced. */
function notCommitted(cause: Failure): Failure {
  if (cause.error !== 'timed-out') return cause;
  return { error: 'overloaded', message: 'the cluster did not respond in time; nothing was committed' };
}

/** Stores a topic's records and fills in their `results`. Resolves with the first failure, if any. */
async function store(
  context: RouteContext,
  transaction: TransactionalProducer,
  topic: string,
  { records, indexes }: TopicRecords,
  results: object[],
): Promise<Failure | undefined> {
  const partitions = await partitionCountOf(context, topic);
  if (!partitions.ok) return partitions.error;
  const batches = [...assignPartitions(records, partitions.value, context.rotation())].map(([partition, group]) => {
    return { partition, ...group };
  });
  const { requests, access } = context;
  const stored = await context.producer.produce({ topic, acks: 'all', batches, transaction, requests, access });
  for (const [at, result] of stored.entries()) {
    if (!result.ok) return result.error;
    const { partition, indexes: inTopic } = batches[at] as (typeof batches)[number];
    for (const [delta, index] of inTopic.entries())
      results[indexes[index] as number] = { topic, partition, offset: result.value && result.value.base + delta };
  }
  return undefined;
}
