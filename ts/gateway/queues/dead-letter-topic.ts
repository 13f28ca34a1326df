import type { Result } from '@millrace/common/result';
import { errorRow, type Failure } from '@millrace/protocol/errors';
import { type Action, actions, toSetGroupConfigs } from '@millrace/protocol/security/actions';
import { topicNameError } from '@millrace/protocol/topic-name';
import type { ClientTransport } from '../../model/config/listeners.js';
import type { Access } from '../authorization/access.js';
import { auditedCommands } from '../authorization/audited-commands.js';
import type { Operations } from '../operations/operations.js';
import { acceptsDeadLetters, checkDeadLetterName, deadLetterTopicConfigs } from '../share/dead-letters.js';

const nameConfig = 'errors.deadletterqueue.topic.name';
const copyConfig = 'errors.deadletterqueue.copy.record.enable';

export interface DeadLetterSetup {
  readonly groupId: string;
  readonly topics: readonly string[];
  readonly deadLetterTopic: string;
}

/**
 * Makes a topic the dead-letter topic of a share group: it creates or enables the topic, and then sets the group's configs. Each
 * step that is still necessary needs the same permission as the corresponding admin request.
 */
export async function ensureDeadLetterTopic(
  { routing, commands, administrationRefusal }: Pick<Operations, 'routing' | 'commands' | 'administrationRefusal'>,
  access: Access,
  transport: ClientTransport,
  { groupId, topics, deadLetterTopic: name }: DeadLetterSetup,
): Promise<Failure | undefined> {
  const { view } = routing;
  const config = view.groupConfigOf(groupId);
  const message = topicNameError(name);
  const invalid =
    message === undefined ? checkDeadLetterName(name, topics, config) : { error: 'invalid-config' as const, message };
  if (invalid !== undefined) return invalid;

  // An operator may have turned copying off on purpose.
  const hasCopyConfig = view.groupConfigs.describe(groupId).some(({ name, source }) => name === copyConfig && source === 'group');
  const isGroupReady = config.deadLetterTopic === name && hasCopyConfig;
  const set = { [nameConfig]: name, ...(!hasCopyConfig && { [copyConfig]: 'true' }) };
  const isMissing = view.topic(name) === undefined;
  const mustEnable = !isMissing && !acceptsDeadLetters(view, name);
  const check = (action: Action) => access.check({ ...action, isNamedByClient: true });
  const denial =
    (isGroupReady ? undefined : (check(actions.alterGroupConfigs(groupId)) ?? access.checkAll(toSetGroupConfigs(set)))) ??
    (isMissing ? check(actions.createTopic(name)) : undefined) ??
    (mustEnable ? (check(actions.alterTopicConfigs(name)) ?? administrationRefusal(transport)) : undefined);
  if (denial !== undefined) return explained(name, denial);

  const audited = auditedCommands(commands, access);
  let result: Result<unknown, Failure> | undefined;
  if (isMissing) result = await audited.createTopic({ name, configs: deadLetterTopicConfigs }, false);
  else if (mustEnable) result = await audited.alterTopic(name, { set: deadLetterTopicConfigs, reset: [] }, false);
  if (result?.ok !== false && !isGroupReady) result = await audited.alterGroupConfigs(groupId, { set, reset: [] }, false);
  if (result?.ok !== false) return undefined;
  // Another member has created the topic meanwhile. The client's next attempt finds it.
  const isRace = result.error.error === 'topic-exists';
  return explained(name, isRace ? { ...result.error, retry: 'later' } : result.error);
}

function explained(topic: string, failure: Failure): Failure {
  return {
    ...failure,
    message: `cannot set up the dead-letter topic '${topic}': ${failure.message ?? errorRow(failure.error).text}`,
  };
}
