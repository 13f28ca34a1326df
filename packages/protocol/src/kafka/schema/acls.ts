// The APIs for ACLs.

import { api } from '../api.js';
import { int8, int16, int32, rows, string } from '../field.js';

// DescribeAcls returns the ACLs that match a filter.
//
//   1  oldest supported: prefixed resource patterns
//   2  flexible
//   3  the user resource type

/** The pattern type that matches a resource name exactly, as opposed to by prefix. */
const literal = 3;

const acl = { principal: string, host: string, operation: int8, permissionType: int8 };

export const aclFilter = {
  resourceTypeFilter: int8,
  resourceNameFilter: string.nullable(),
  patternTypeFilter: int8.default(literal),
  principalFilter: string.nullable(),
  hostFilter: string.nullable(),
  operation: int8,
  permissionType: int8,
};

export const describeAcls = api({
  key: 29,
  name: 'DescribeAcls',
  served: [1, 3],
  flexibleFrom: 2,
  request: aclFilter,
  response: {
    throttleTimeMs: int32.default(0),
    errorCode: int16,
    errorMessage: string.nullable(),
    resources: rows({ resourceType: int8, resourceName: string, patternType: int8.default(literal), acls: rows(acl) }),
  },
});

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
