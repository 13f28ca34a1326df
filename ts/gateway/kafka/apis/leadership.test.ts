import { expect, test } from 'vitest';
import { noNode } from '../../../model/cluster.js';
import type { ClusterView, PartitionRoute } from '../../../model/ports.js';
import { readFailureOf } from './leadership.js';

test.each([
  [noNode, [1, 2, 3], 'not-leader'],
  [2, [1, 2, 3], 'offset-out-of-range'],
  [noNode, [1], 'offset-out-of-range'],
])('with controller %i and replicas %j, an offset outside the log gives %s', (controllerId, replicas, error) => {
  const view = { nodeId: 1, nodes: [], controllerId } as unknown as ClusterView;
  const route = { replicas } as unknown as PartitionRoute;
  expect(readFailureOf(view, route, { error: 'offset-out-of-range' })).toEqual({ error });
});
