import { expositionType } from '@millrace/common/metrics/exposition';
import { actions } from '@millrace/protocol/security/actions';
import { text } from './responses.js';
import type { Route } from './route.js';

export const healthz: Route = {
  method: 'GET',
  path: '/healthz',
  isForApplications: true,
  summary: 'Liveness check',
  access: 'public',
  replies: { 200: { description: 'The process is responding', type: 'text/plain' } },
  handle: () => text(200, 'ok\n'),
};

export const readyz: Route = {
  method: 'GET',
  path: '/readyz',
  isForApplications: true,
  summary: 'Readiness check',
  access: 'public',
  replies: {
    200: { description: 'The node is ready', type: 'text/plain' },
    503: { description: 'The node is not ready. The body lists one reason per line', type: 'text/plain' },
  },
  handle: ({ operations, access }) => {
    const reasons = operations.node.notReadyReasons();
    if (reasons.length === 0) return text(200, 'ready\n');
    const shown = access.allows(actions.describeCluster)
      ? reasons
      : [operations.node.clientRejection()?.message ?? 'not ready; the reasons need the describe permission on the cluster'];
    return text(503, shown.map((reason) => `${reason}\n`).join(''));
  },
};

export const metrics: Route = {
  method: 'GET',
  path: '/metrics',
  summary: 'Get all metrics in Prometheus format',
  isStatus: true,
  access: () => [actions.describeCluster],
  replies: { 200: { description: 'Prometheus text format', type: 'text/plain' } },
  handle: (context) => text(200, context.metrics(), expositionType),
};
