import { actions } from '@millrace/protocol/security/actions';
import { visibleDamage } from '../authorization/web-rules.js';
import { failure, json } from './responses.js';
import type { Route } from './route.js';

const path = '/api/v1/cluster/scrub';
const [number, string] = [{ type: 'integer' }, { type: 'string' }];
const object = (properties: object) => ({ type: 'object', properties });
const status = object({
  progress: object({ isRequested: { type: 'boolean' }, checkedReplicas: number, totalReplicas: number, checkedBytes: number }),
  completedAt: number,
  repairingCount: number,
  damagedCount: number,
  damaged: { type: 'array', items: object({ topic: string, partition: number, offset: number, file: string, state: string }) },
  repairedCount: number,
  droppedCount: number,
  dropped: {
    type: 'array',
    items: object({ topic: string, partition: number, cause: string, firstOffset: number, lastOffset: number, path: string }),
  },
});
const schema = object({ nodes: { type: 'array', items: object({ nodeId: number, status }) } });
const replies = { 200: { description: 'Every node. One that did not respond has no status', schema } };

export const getScrub: Route = {
  method: 'GET',
  path,
  summary: "Get the progress of each node's scrub, its damaged replicas and its files of dropped records",
  access: () => [actions.describeCluster],
  replies,
  handle: async ({ operations, access }) => {
    const result = await operations.nodeCommands.scrub(false);
    return result.ok ? json(200, { nodes: visibleDamage(access, result.value) }) : failure(result.error);
  },
};

export const startScrub: Route = {
  method: 'POST',
  path,
  summary: 'Start a scrub on every node. One that is running starts over',
  access: () => [actions.alterCluster],
  replies,
  handle: async ({ operations, access }) => {
    const result = await operations.nodeCommands.scrub(true);
    access.recordChange('start-scrub', {}, result.ok ? undefined : result.error.error);
    return result.ok ? json(200, { nodes: visibleDamage(access, result.value) }) : failure(result.error);
  },
};
