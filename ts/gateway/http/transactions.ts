import { actions } from '@millrace/protocol/security/actions';
import { toAbort, visibleTransaction, visibleTransactions } from '../authorization/web-rules.js';
import { abortTransaction, describeTransaction, listTransactions } from '../operations/transaction-admin.js';
import { isNonNegativeInteger, jsonBody, unknownField } from './body.js';
import { badRequest, failure, json } from './responses.js';
import type { Route } from './route.js';
import { arrayOf, integer, integers, objectOf, string } from './schemas.js';

const statusSchema = objectOf({
  transactionalId: { ...string, description: 'Absent if no coordinator knows the producer' },
  ...integers('producerId', 'producerEpoch', 'timeoutMs'),
  state: { ...string, description: "Kafka's name of the state, or Hanging, or Unknown if a coordinator did not respond" },
  ageMs: { ...integer, description: 'Absent unless the transaction is open' },
  partitions: arrayOf(
    objectOf({
      topic: string,
      ...integers('partition', 'firstOffset'),
      heldBack: {
        ...integer,
        description: 'The offsets from firstOffset to the high watermark, which committed readers wait for',
      },
    }),
  ),
});

const list: Route = {
  method: 'GET',
  path: '/api/v1/transactions',
  summary: "List the cluster's open transactions, oldest first",
  access: 'per-resource',
  parameters: [
    { name: 'idle', in: 'query', description: 'true also lists the transactional ids that have none', type: 'string' },
  ],
  replies: { 200: { description: 'The transactions', schema: objectOf({ transactions: arrayOf(statusSchema) }) } },
  handle: async ({ operations, access }, { query }) => {
    const idle = query.get('idle') ?? 'false';
    if (idle !== 'true' && idle !== 'false') return badRequest('idle must be true or false');
    const result = await visibleTransactions(access, () => listTransactions(operations, idle === 'true'));
    return result.ok ? json(200, { transactions: result.value }) : failure(result.error);
  },
};

const describe: Route = {
  method: 'GET',
  path: '/api/v1/transactions/{id}',
  summary: 'Describe the current transaction of a transactional id',
  access: ({ id = '' }) => [actions.describeTransaction(id)],
  parameters: [{ name: 'id', in: 'path', description: 'Transactional id', type: 'string' }],
  replies: { 200: { description: 'The transaction', schema: statusSchema }, 404: { description: 'The id is not known' } },
  handle: async ({ operations, access }, _, { id = '' }) => {
    const result = await describeTransaction(operations, id);
    return result.ok ? json(200, visibleTransaction(access, result.value)) : failure(result.error);
  },
};

const abort: Route = {
  method: 'POST',
  path: '/api/v1/transactions/abort',
  summary: 'Abort the open transaction of a transactional id, or a hanging transaction in one partition',
  access: 'per-resource',
  body: {
    'application/json': {
      oneOf: [
        { ...objectOf({ transactionalId: string }), required: ['transactionalId'] },
        {
          ...objectOf({ topic: string, ...integers('partition', 'firstOffset') }),
          required: ['topic', 'partition', 'firstOffset'],
        },
      ],
    },
  },
  replies: {
    200: {
      description: 'isAborted is false if the id had no open transaction',
      schema: objectOf({ isAborted: { type: 'boolean' } }),
    },
    404: { description: 'The id is not known' },
  },
  handle: async ({ operations, access }, request) => {
    const body = jsonBody(request);
    if (!body.ok) return badRequest(body.error);
    const { transactionalId, topic, partition, firstOffset } = body.value;
    const isHanging = typeof topic === 'string' && isNonNegativeInteger(partition) && isNonNegativeInteger(firstOffset);
    const target = isHanging ? { topic, partition, firstOffset } : typeof transactionalId === 'string' && transactionalId;
    if (target === false || unknownField(body.value, isHanging ? Object.keys(target) : ['transactionalId']) !== undefined)
      return badRequest('the body must have either a transactionalId, or a topic, a partition and a firstOffset');
    const denial = access.check(toAbort(target));
    if (denial !== undefined) return failure(denial);
    const result = await abortTransaction(operations, access, target);
    return result.ok ? json(200, { isAborted: result.value }) : failure(result.error);
  },
};

export const transactionRoutes: readonly Route[] = [list, describe, abort];
