import { mirrorModes } from '@millrace/protocol/admin/mirror';
import { clientOptions, jsonOption } from '../client/bootstrap.js';
import { warnOfClearText, withGateway } from '../client/client-session.js';
import { defineCommand } from '../command.js';
import { createMirror, mirrorName } from '../mirror/requests.js';
import { sourceOf, sourceOptions } from '../mirror/source-options.js';
import { UsageError } from '../usage-error.js';

export const command = defineCommand({
  summary: 'Start copying topics into this cluster from Apache Kafka or another Millrace cluster',
  example: 'millrace mirror create east --from kafka-1:9092 --topics orders',
  positionals: [mirrorName],
  options: {
    topics: { kind: 'text', value: 'REGEX', help: 'copy the topics whose whole name matches, including future ones' },
    mode: {
      kind: 'choice',
      choices: mirrorModes,
      default: 'link',
      help: 'link keeps a read-only copy with the same offsets; aggregate appends to writable topics',
    },
    groups: { kind: 'text', value: 'REGEX', help: 'link: copy the offsets of only these consumer groups' },
    'direct-only': { kind: 'flag', help: 'aggregate: leave out records that the source has itself aggregated' },
    ...sourceOptions,
    ...jsonOption,
    ...clientOptions,
  },
  async run({ options, positionals: [name = ''] }, terminal) {
    const { topics, mode, groups, 'direct-only': directOnly } = options;
    if (topics === undefined) throw new UsageError("--topics is required: a regular expression, such as '.*' for all topics");
    const source = await sourceOf(options, terminal);
    if (source.sasl !== undefined || source.ssl?.key !== undefined) warnOfClearText(options, terminal, "the source's login");
    return withGateway(options, terminal, async (address) => {
      const mirror = await createMirror(address, { name, mode, source, topics, groups, directOnly });
      terminal.out(
        options.json ? `${JSON.stringify(mirror)}\n` : `created mirror ${name}; follow it with millrace mirror status ${name}\n`,
      );
      return 'done';
    });
  },
});
