import { api } from '../api.js';
import { int8, int16, int32, rows, string } from '../field.js';
import { acl, aclFilter, literal } from './29-describe-acls.js';

// DeleteAcls removes the ACLs that match a filter. Its versions are the same as those of DescribeAcls.

export const deleteAcls = api({
  key: 31,
  name: 'DeleteAcls',
  served: [1, 3],
  flexibleFrom: 2,
  request: { filters: rows(aclFilter) },
  response: {
    throttleTimeMs: int32.default(0),
    filterResults: rows({
      errorCode: int16,
      errorMessage: string.nullable(),
      matchingAcls: rows({
        errorCode: int16,
        errorMessage: string.nullable(),
        resourceType: int8,
        resourceName: string,
        patternType: int8.default(literal),
        ...acl,
      }),
    }),
  },
});
