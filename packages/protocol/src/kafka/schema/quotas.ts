// The APIs for client quotas.

import { api } from '../api.js';
import { boolean, float64, int8, int16, int32, rows, string } from '../field.js';

// DescribeClientQuotas returns the quotas of the entities that match a filter.
//
//   1  flexible

/** A null name is the default entity of its type. */
const quotaEntity = rows({ entityType: string, entityName: string.nullable() });

export const describeClientQuotas = api({
  key: 48,
  name: 'DescribeClientQuotas',
  served: [0, 1],
  flexibleFrom: 1,
  request: { components: rows({ entityType: string, matchType: int8, match: string.nullable() }), strict: boolean },
  response: {
    throttleTimeMs: int32.default(0),
    errorCode: int16,
    errorMessage: string.nullable(),
    entries: rows({ entity: quotaEntity, values: rows({ key: string, value: float64 }) }).nullable(),
  },
});

// AlterClientQuotas sets and removes quotas.
//
//   1  flexible

export const alterClientQuotas = api({
  key: 49,
  name: 'AlterClientQuotas',
  served: [0, 1],
  flexibleFrom: 1,
  request: {
    entries: rows({ entity: quotaEntity, ops: rows({ key: string, value: float64, remove: boolean }) }),
    validateOnly: boolean,
  },
  response: {
    throttleTimeMs: int32.default(0),
    entries: rows({ errorCode: int16, errorMessage: string.nullable(), entity: quotaEntity }),
  },
});
