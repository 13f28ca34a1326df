// Handlers of the admin API's operations that report the cluster's health and its history. The nodes collect the data. This file
// removes the parts about topics and groups that the caller may not see.

import { failed } from '@millrace/common/result';
import type { HealthProblem } from '@millrace/protocol/admin/health';
import type { ClusterHistory, History, HistoryEvent } from '@millrace/protocol/admin/history';
import { actions } from '@millrace/protocol/security/actions';
import type { HistoryRequest } from '../../../model/ports.js';
import type { Access } from '../../authorization/access.js';
import { inLane } from '../../requests/queue.js';
import { type AdminContext, type AdminHandlers, mapped } from './handler.js';

/** Leaves out the events whose subject the principal may not describe, and the names of configs that it may not read. */
function visibleEvents(access: Access, events: readonly HistoryEvent[]): readonly HistoryEvent[] {
  return events.flatMap((event) => {
    const { topic, groupId, kind } = event;
    const [toSee, toReadConfigs] =
      topic !== undefined
        ? [actions.describeTopic(topic), actions.describeTopicConfigs(topic)]
        : groupId !== undefined
          ? [actions.listGroup(groupId), actions.describeGroupConfigs(groupId)]
          : [actions.describeCluster, kind === 'settings-changed' ? actions.describeClusterConfigs : undefined];
    if (!access.allows(toSee)) return [];
    const { names: _, namesCount: __, ...withoutNames } = event;
    return toReadConfigs !== undefined && access.allows(toReadConfigs) ? event : withoutNames;
  });
}

/** Each of these requests makes every node work, so one client's requests run one at a time. */
function describeHistory(request: HistoryRequest, { operations, access }: AdminContext) {
  return mapped(
    inLane('history', () => operations.nodeCommands.describeHistory(request)),
    (history) => ({ ...history, events: visibleEvents(access, history.events) }),
  );
}

/** The drives and the other groups are only for principals that may describe the cluster. */
const withoutClusterFacts = ({ drives: _, worstGroup: __, ...history }: ClusterHistory): History => history;

/** A principal that may not describe the group or the topic still learns that the problem exists. */
function visibleProblem(access: Access, problem: HealthProblem): HealthProblem {
  const { group, topic, details: _, ...anonymous } = problem;
  return maySee(access, group, topic) ? problem : anonymous;
}

const maySee = (access: Access, group?: string, topic?: string) =>
  (!group || access.allows(actions.listGroup(group))) && (!topic || access.allows(actions.describeTopic(topic)));

export const historyHandlers = {
  describeHealth: (_, { operations, access }) =>
    mapped(operations.nodeCommands.describeHealth(), (health) => ({
      ...health,
      problems: health.problems.map((problem) => visibleProblem(access, problem)),
      consumers: health.consumers.filter(({ group, topic }) => maySee(access, group, topic)),
    })),
  describeHistory,
  describeTopicHistory: (request, context) =>
    context.operations.routing.view.topic(request.topic) === undefined
      ? failed({ error: 'unknown-topic' })
      : mapped(describeHistory(request, context), withoutClusterFacts),
  describeGroupHistory: (request, context) => mapped(describeHistory(request, context), withoutClusterFacts),
} satisfies Partial<AdminHandlers>;
