import { api } from '../api.js';
import { int8, int16, int32, list, rows, string } from '../field.js';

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
