import type { TopicDetails } from '../../sdk/node/index.js';
import { checkTableOptions, clientOptions, tableOptions } from '../client/bootstrap.js';
import { withClient } from '../client/client-session.js';
import { columns, plainRows, sizeText } from '../client/columns.js';
import { existingTopic } from '../client/topics.js';
import { defineCommand } from '../command.js';

export const command = defineCommand({
  summary: "Show a topic's partitions, offsets, sizes and configs",
  example: 'millrace topic describe orders',
  positionals: [{ name: 'NAME', help: 'topic name' }],
  options: {
    all: { kind: 'flag', short: 'a', help: 'also show configs that have their default value' },
    ...tableOptions,
    ...clientOptions,
  },
  run({ options, positionals: [name = ''] }, terminal) {
    checkTableOptions(options);
    return withClient(options.bootstrap, terminal, async (client) => {
      await existingTopic(client, name);
      const topic = await client.admin.describeTopic(name);
      const shown = () => (options.tsv ? plainRows(partitionRows(topic)) : formatTopic(topic, options.all));
      terminal.out(options.json ? `${JSON.stringify(jsonOf(topic))}\n` : shown());
      return 'done';
    });
  },
});

/** Merges each partition's description and usage into one list. */
function jsonOf({ usage, ...topic }: TopicDetails) {
  const partitions = topic.partitions.map((partition) => {
    return { ...partition, ...usage.find((row) => row.partition === partition.partition) };
  });
  return { ...topic, partitions };
}

function formatTopic(topic: TopicDetails, isAll: boolean): string {
  const { name, topicId, durability, configs } = topic;
  const shown = configs.filter(({ source }) => isAll || source !== 'default');
  const rows = shown.map(({ name: config, value, source = '' }) => [config, value, source]);
  const head = `topic ${name}, id ${topicId}, durability ${durability}\n`;
  const settings = rows.length === 0 ? '' : `\n${columns(['config', 'value', 'source'], rows)}`;
  return `${head}\n${partitionTable(topic)}${settings}`;
}

function partitionTable(topic: TopicDetails): string {
  const heading = ['partition', 'leader', 'epoch', 'replicas', 'isr', 'log start', 'high watermark', 'segments', 'size'];
  return columns(
    heading,
    partitionRows(topic).map((row) => [...row.slice(0, -1), sizeText(Number(row.at(-1)))]),
  );
}

/** One row per partition, with sizes in bytes. */
function partitionRows({ partitions, usage }: TopicDetails): readonly (readonly (string | number)[])[] {
  return partitions.map(({ partition, leaderId, leaderEpoch, replicas, inSyncReplicas }) => {
    const {
      logStartOffset = 0,
      highWatermark = 0,
      segments = 0,
      size = 0,
    } = usage.find((row) => row.partition === partition) ?? {};
    const assignment = [partition, leaderId, leaderEpoch, replicas.join(','), inSyncReplicas.join(',')];
    return [...assignment, logStartOffset, highWatermark, segments, size];
  });
}
