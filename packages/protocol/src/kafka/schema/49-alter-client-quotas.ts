import { api } from '../api.js';
import { boolean, float64, int16, int32, rows, string } from '../field.js';
import { quotaEntity } from './48-describe-client-quotas.js';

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
