import type { GroupRequest } from '../../model/group-requests.js';
import type { GroupRecord } from '../records/record.js';
import { deleteGroup } from './deletion.js';
import { describeGroup } from './describe.js';
import { tick } from './expiry.js';
import type { Group, RequestId } from './group.js';
import { heartbeat } from './heartbeat.js';
import { join } from './join.js';
import { leave } from './leave.js';
import { commit, type DeletedTopic, deleteOffsets, fetchOffsets, forgetTopic } from './offsets.js';
import { prepareRebalance } from './rebalance.js';
import { type ClockJump, restamp, sweep } from './retention.js';
import type { GroupSettings } from './settings.js';
import { type Effects, type Now, StepContext } from './step-context.js';
import { sync } from './sync.js';

export type GroupEvent =
  | { readonly kind: 'request'; readonly requestId: RequestId; readonly request: GroupRequest; readonly freshId: string }
  | { readonly kind: 'tick' }
  /** Sent periodically to expire offsets whose retention has passed. */
  | { readonly kind: 'sweep' }
  | ({ readonly kind: 'clock-jumped' } & ClockJump)
  | ({ readonly kind: 'topic-deleted' } & DeletedTopic)
  /** The log has stored or rejected these records of a transaction. */
  | { readonly kind: 'settled'; readonly records: readonly GroupRecord[]; readonly isStored: boolean }
  | { readonly kind: 'marker'; readonly producerId: number; readonly isCommit: boolean }
  /** Sent once, after a replay. */
  | { readonly kind: 'restored' };

/** Applies one event to a group. Deterministic: the result depends only on the group, the event and the time. */
export function step(group: Group, event: GroupEvent, now: Now, settings: GroupSettings): Effects {
  const context = new StepContext(group, now, settings);
  if (event.kind === 'request') handleRequest(context, event.requestId, event.request, event.freshId);
  else if (event.kind === 'tick') tick(context);
  else if (event.kind === 'sweep') sweep(context);
  else if (event.kind === 'clock-jumped') restamp(context, event);
  else if (event.kind === 'topic-deleted') forgetTopic(context, event);
  else if (event.kind === 'settled') settle(group, event.records, event.isStored);
  else if (event.kind === 'marker') group.stored.endTransaction(event.producerId, event.isCommit);
  else shedIfTooLarge(context);
  return context;
}

function settle({ stored }: Group, records: readonly GroupRecord[], isStored: boolean): void {
  for (const record of records) if (record.kind === 'offset') stored.pending.settle(record, isStored);
}

function handleRequest(context: StepContext, requestId: RequestId, request: GroupRequest, freshId: string): void {
  switch (request.operation) {
    case 'join':
      join(context, requestId, request, freshId);
      break;
    case 'sync':
      sync(context, requestId, request);
      break;
    case 'heartbeat':
      heartbeat(context, requestId, request);
      break;
    case 'leave':
      leave(context, requestId, request);
      break;
    case 'commit':
      commit(context, requestId, request);
      break;
    case 'fetchOffsets':
      context.respond('fetchOffsets', requestId, fetchOffsets(context.group.stored, request));
      break;
    case 'deleteOffsets':
      deleteOffsets(context, requestId, request);
      break;
    case 'describe':
      context.respond('describe', requestId, describeGroup(context.group));
      break;
    case 'deleteGroup':
      handleDeleteGroup(context, requestId);
      break;
  }
}

function handleDeleteGroup(context: StepContext, requestId: RequestId): void {
  const error = deleteGroup(context);
  if (error === undefined) context.respond('deleteGroup', requestId, undefined);
  else context.reject(requestId, error);
}

/**
 * Rebalances a restored group that exceeds a lowered size limit. Members get a chance to commit, and the first to rejoin
 * stay.
 */
function shedIfTooLarge(context: StepContext): void {
  const { group, settings } = context;
  if (group.members.count > settings.membersMax) prepareRebalance(context, 'the group exceeds the maximum size');
}
