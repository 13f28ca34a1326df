import { api } from '../api.js';
import { int8, int16, int32, rows, string } from '../field.js';
import { acl, literal } from './29-describe-acls.js';

// CreateAcls adds ACLs. Its versions are the same as those of DescribeAcls.

export const createAcls = api({
  key: 30,
  name: 'CreateAcls',
  served: [1, 3],
  flexibleFrom: 2,
  request: {
    creations: rows({ resourceType: int8, resourceName: string, resourcePatternType: int8.default(literal), ...acl }),
  },
  response: { throttleTimeMs: int32.default(0), results: rows({ errorCode: int16, errorMessage: string.nullable() }) },
});
