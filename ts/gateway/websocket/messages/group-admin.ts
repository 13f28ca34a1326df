import type { ResetTarget } from '@millrace/protocol/admin/group-status';
import type { ResetGroupOffsetsRequest } from '@millrace/protocol/proto/generated/messages';
import { visibleGroup, visibleGroups, withoutTopicNames } from '../../authorization/web-rules.js';
import * as admin from '../../operations/group-admin.js';
import { resetOffsets } from '../../operations/group-reset.js';
import { selectionOf } from './group-offsets.js';
import type { MessageHandler } from './handler.js';

export const listGroups: MessageHandler<'listGroups'> = async (context, requestId, _body, access) => {
  const result = await visibleGroups(access, () => admin.listGroups(context.operations));
  if (result.ok) context.respond(requestId, { listGroups: { groups: result.value } });
  else context.fail(requestId, result.error);
};

export const describeGroup: MessageHandler<'describeGroup'> = async (context, requestId, { groupId }, access) => {
  const result = await admin.describeGroup(context.operations, groupId);
  if (!result.ok) return context.fail(requestId, withoutTopicNames(access, result.error));
  const group = visibleGroup(access, result.value);
  context.respond(requestId, { describeGroup: { ...group, group } });
};

export const resetGroupOffsets: MessageHandler<'resetGroupOffsets'> = async (context, requestId, body, access) => {
  const to = targetOf(body);
  if (to === undefined) {
    const message = 'a reset needs a target: the beginning, the end, an offset, a time or a shift';
    return context.fail(requestId, { error: 'invalid-request', message });
  }
  const result = await resetOffsets(context.operations, access, body.groupId, {
    to,
    topics: selectionOf(body.topics),
    dryRun: body.dryRun,
  });
  if (result.ok) context.respond(requestId, { resetGroupOffsets: { changes: result.value } });
  else context.fail(requestId, result.error);
};

export const deleteGroup: MessageHandler<'deleteGroup'> = async (context, requestId, { groupId }, access) => {
  const result = await admin.deleteGroup(context.operations, access, groupId);
  if (result.ok) context.respond(requestId, { deleteGroup: {} });
  else context.fail(requestId, result.error);
};

export const describeGroupConfigs: MessageHandler<'describeGroupConfigs'> = (context, requestId, { groupId }) =>
  context.respond(requestId, { describeGroupConfigs: { configs: admin.groupConfigsOf(context.operations, groupId) } });

export const alterGroupConfigs: MessageHandler<'alterGroupConfigs'> = async (context, requestId, body, access) => {
  const { groupId, set, reset, validateOnly } = body;
  const result = await admin.alterGroupConfigs(context.operations, access, groupId, { set, reset }, validateOnly);
  if (result.ok) context.respond(requestId, { alterGroupConfigs: {} });
  else context.fail(requestId, result.error);
};

function targetOf(body: ResetGroupOffsetsRequest): ResetTarget | undefined {
  if (body.target === 'shiftForward') return { shift: body.shiftForward };
  if (body.target === 'shiftBack') return { shift: -body.shiftBack };
  if (body.target !== 'to') return undefined;
  const { to } = body;
  if (to.where === 'offset') return { offset: to.offset };
  if (to.where === 'timestampMs') return { timestamp: to.timestampMs };
  if (to.where === 'beginning') return 'earliest';
  return to.where === 'end' ? 'latest' : undefined;
}
