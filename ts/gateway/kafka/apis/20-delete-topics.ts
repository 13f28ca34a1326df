import type { TopicId } from '@millrace/protocol/ids';
import type { Decoded } from '@millrace/protocol/kafka/field';
import { noTopicId } from '@millrace/protocol/kafka/field';
import { deleteTopics } from '@millrace/protocol/kafka/schema/20-delete-topics';
import { type Action, actions } from '@millrace/protocol/security/actions';
import { auditedCommands } from '../../authorization/audited-commands.js';
import { mapBoundedAsync } from '../../operations/map-bounded.js';
import { distinct } from './distinct.js';
import { apiHandler, type RequestContext } from './handler.js';
import { type Outcome, outcomeOf, rejected, succeeded } from './outcome.js';

interface RequestedTopic {
  readonly name: string | null;
  readonly topicId: TopicId;
}

export const deleteTopicsHandler = apiHandler(deleteTopics, function* (context, request, respond) {
  const { operations, access } = context;
  const { items: requested, duplicates } = yield* distinct(requestedTopics(request), keyOf);
  const deleted = mapBoundedAsync(requested, async (each) => {
    const { routing } = operations;
    const resolvedName = each.name ?? routing.view.topicById(each.topicId)?.name ?? null;
    const topicId = each.name === null ? each.topicId : (routing.topic(each.name)?.topicId ?? noTopicId);
    const outcome = duplicates.has(keyOf(each))
      ? rejected('INVALID_REQUEST', 'Duplicate topic name or id.')
      : await deleteOne(context, each, resolvedName);
    const isVisible = resolvedName === null || access.allows(seeTopic(resolvedName));
    return { ...(isVisible ? { name: resolvedName, topicId } : each), ...outcome };
  });
  return deleted.then((responses) => respond({ responses }));
});

/** Older versions list topic names. The latest version lists names or ids. */
function requestedTopics({ topics, topicNames }: Decoded<typeof deleteTopics.request.fields>): readonly RequestedTopic[] {
  return [...topicNames.map((name) => ({ name, topicId: noTopicId })), ...topics];
}

function keyOf({ name, topicId }: RequestedTopic): string {
  return name === null ? `id ${topicId}` : `name ${name}`;
}

/** Whatever allows deleting every topic also reveals them. */
function seeTopic(name: string): Action {
  return { ...actions.deleteTopic(name), ...actions.describeTopic(name) };
}

async function deleteOne(
  { operations, access }: RequestContext,
  { name, topicId }: RequestedTopic,
  resolvedName: string | null,
): Promise<Outcome> {
  if (name !== null && topicId !== noTopicId)
    return rejected('INVALID_REQUEST', 'You may not specify both topic name and topic id.');
  if (name === null && topicId === noTopicId) return rejected('INVALID_REQUEST', 'Neither topic name nor id were specified.');
  if (resolvedName === null) return outcomeOf({ error: 'stale-topic-id' });
  // A request by ID says nothing about whether a name exists.
  const hidden = name === null ? undefined : access.check(seeTopic(name));
  if (hidden !== undefined) return outcomeOf(hidden);
  // As in Kafka, a client that may describe a missing topic learns that it is missing.
  const isMissing = operations.routing.topic(resolvedName) === undefined;
  if (isMissing && !access.allows(actions.deleteTopic(resolvedName))) return outcomeOf({ error: 'unknown-topic' });
  const denial = access.check(actions.deleteTopic(resolvedName));
  if (denial !== undefined) return outcomeOf(denial);
  const commands = auditedCommands(operations.commands, access);
  const result = await (name === null ? commands.deleteTopic(resolvedName, topicId) : commands.deleteTopic(resolvedName));
  return result.ok ? succeeded : outcomeOf(result.error);
}
