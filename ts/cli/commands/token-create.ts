import { clientOptions, jsonOption } from '../client/bootstrap.js';
import { withClient } from '../client/client-session.js';
import { defineCommand } from '../command.js';

export const command = defineCommand({
  summary: 'Print a short-lived token for the user that logs in; it can never do more than that user',
  example: 'millrace token create --read-topic orders --lifetime 600',
  options: {
    'read-topic': { kind: 'list', value: 'NAME', help: 'limit the token to reading this topic' },
    'allow-kafka': {
      kind: 'flag',
      help: 'let Kafka clients log in with a limited token, which otherwise works only on the gateway',
    },
    lifetime: {
      kind: 'count',
      value: 'SECONDS',
      default: 900,
      min: 1,
      max: 2 ** 31 - 1,
      help: "the node cuts it to token.max.lifetime.ms, and to the end of this command's login",
    },
    ...jsonOption,
    ...clientOptions,
  },
  run({ options }, terminal) {
    const readTopics = options['read-topic'];
    return withClient(options, terminal, async ({ admin }) => {
      const issued = await admin.issueToken({
        lifetimeMs: options.lifetime * 1000,
        allowKafka: options['allow-kafka'],
        ...(readTopics.length > 0 && { readTopics }),
      });
      terminal.out(`${options.json ? JSON.stringify(issued) : issued.token}\n`);
      return 'done';
    });
  },
});
