// The APIs that describe and change configs.

import { api } from '../api.js';
import { boolean, int8, int16, int32, lazyRows, list, rows, string } from '../field.js';

// DescribeConfigs returns the configs of topics (resource type 2), brokers (4), loggers (8) and groups (32).
//
//   1  oldest supported: each value's source, and the synonyms it overrides
//   2  throttling delays later requests instead of this response
//   3  config types and documentation
//   4  flexible

export const describeConfigs = api({
  key: 32,
  name: 'DescribeConfigs',
  served: [1, 4],
  flexibleFrom: 4,
  request: {
    resources: rows({ resourceType: int8, resourceName: string, configurationKeys: list(string).nullable() }),
    includeSynonyms: boolean.default(false),
    includeDocumentation: boolean.since(3),
  },
  response: {
    throttleTimeMs: int32.default(0),
    results: lazyRows({
      errorCode: int16,
      errorMessage: string.nullable(),
      resourceType: int8,
      resourceName: string,
      configs: rows({
        name: string,
        value: string.nullable(),
        readOnly: boolean,
        configSource: int8.default(-1),
        isSensitive: boolean,
        synonyms: rows({ name: string, value: string.nullable(), source: int8 }),
        configType: int8.since(3).ignorable(),
        documentation: string.since(3).nullable().ignorable(),
      }),
    }),
  },
});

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

// IncrementalAlterConfigs changes individual configs. The operations are 0 (set), 1 (delete), 2 (append to a list) and 3
// (subtract from a list).
//
//   1  flexible

export const incrementalAlterConfigs = api({
  key: 44,
  name: 'IncrementalAlterConfigs',
  served: [0, 1],
  flexibleFrom: 1,
  request: {
    resources: rows({
      resourceType: int8,
      resourceName: string,
      configs: rows({ name: string, configOperation: int8, value: string.nullable() }),
    }),
    validateOnly: boolean,
  },
  response: {
    throttleTimeMs: int32.default(0),
    responses: rows({ errorCode: int16, errorMessage: string.nullable(), resourceType: int8, resourceName: string }),
  },
});

// ListConfigResources lists the resources that have configs.
//
//   0  client metrics subscriptions only
//   1  resources of the requested types, or of all types

export const listConfigResources = api({
  key: 74,
  name: 'ListConfigResources',
  served: [0, 1],
  flexibleFrom: 0,
  request: { resourceTypes: list(int8).since(1) },
  response: {
    throttleTimeMs: int32.default(0),
    errorCode: int16,
    configResources: rows({ resourceName: string, resourceType: int8.since(1).default(16).ignorable() }),
  },
});
