import { api } from '../api.js';
import { boolean, int8, int16, int32, rows, string } from '../field.js';

// AlterConfigs replaces all configs of a resource. Newer clients use IncrementalAlterConfigs instead.
//
//   1  throttling delays later requests instead of this response
//   2  flexible

export const alterConfigs = api({
  key: 33,
  name: 'AlterConfigs',
  served: [0, 2],
  flexibleFrom: 2,
  request: {
    resources: rows({
      resourceType: int8,
      resourceName: string,
      configs: rows({ name: string, value: string.nullable() }),
    }),
    validateOnly: boolean,
  },
  response: {
    throttleTimeMs: int32.default(0),
    responses: rows({ errorCode: int16, errorMessage: string.nullable(), resourceType: int8, resourceName: string }),
  },
});
