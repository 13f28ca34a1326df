import { GroupError } from '@millrace/client';
import { isStreamsTopicOf } from '@millrace/protocol/internal-topics';
import { clientOptions, jsonOption, printResult } from '../client/bootstrap.js';
import { withClient } from '../client/client-session.js';
import { counted } from '../client/columns.js';
import { defineCommand } from '../command.js';
import { UsageError } from '../usage-error.js';

export const command = defineCommand({
  summary: "Delete a stopped Streams application's offsets and internal topics; a dry run unless --execute is given",
  example: 'millrace streams reset word-count --execute',
  positionals: [{ name: 'APPLICATION', help: 'application id' }],
  options: {
    topic: {
      kind: 'list',
      short: 't',
      value: 'NAME',
      help: 'an internal topic to delete; without it, all named APPLICATION-*-changelog or APPLICATION-*-repartition',
    },
    execute: { kind: 'flag', help: 'delete them; without it, they are only listed' },
    ...jsonOption,
    ...clientOptions,
  },
  run({ options, positionals: [id = ''] }, terminal) {
    const { topic: chosen, execute, json } = options;
    const foreign = chosen.find((topic) => !isStreamsTopicOf(id, topic));
    if (foreign !== undefined) throw new UsageError(`${foreign} is not an internal topic of ${id}; use millrace topic delete`);
    return withClient(options, terminal, async ({ admin }) => {
      const groups = (await admin.listGroups()).map(({ groupId }) => groupId);
      const topics = (await admin.listTopics(chosen)).map(({ name }) => name).filter((name) => isStreamsTopicOf(id, name));
      if (chosen.length === 0) checkUnambiguous(id, topics, groups);
      const hasGroup = groups.includes(id);
      const members = hasGroup ? (await admin.describeGroup(id)).members : [];
      if (members.length > 0)
        throw new GroupError('non-empty-group', `${id} has ${counted(members.length, 'running instance')}; stop them first`);
      if (execute) {
        // The group goes first, because that fails if an instance has started meanwhile.
        if (hasGroup) await admin.deleteGroup(id);
        for (const topic of topics) await admin.deleteTopic(topic);
      }
      const items = [...(hasGroup ? [`group ${id}`] : []), ...topics.sort().map((topic) => `topic ${topic}`)];
      const result = { dryRun: !execute, group: hasGroup ? id : null, topics };
      return printResult(terminal, { json }, result, () => format(id, items, execute));
    });
  },
});

/**
 * Throws if a topic may belong to another application. For example, `shop-eu-counts-changelog` matches both the application
 * `shop` and the application `shop-eu`.
 */
function checkUnambiguous(id: string, topics: readonly string[], groups: readonly string[]): void {
  for (const other of groups.filter((group) => group !== id)) {
    const shared = topics.find((topic) => isStreamsTopicOf(other, topic) && other.length > id.length);
    if (shared !== undefined)
      throw new UsageError(`${shared} may belong to the application ${other}; name each internal topic of ${id} with --topic`);
  }
}

function format(id: string, items: readonly string[], isExecuted: boolean): string {
  if (items.length === 0) return `nothing to reset: there is no group ${id}, and no internal topic of it\n`;
  const lines = items.map((item) => `${isExecuted ? 'deleted' : 'would delete'} ${item}\n`).join('');
  const outcome = isExecuted
    ? `${id} will process its input from the beginning`
    : 'dry run: nothing was changed; add --execute to reset';
  return `${lines}${outcome}\n`;
}
