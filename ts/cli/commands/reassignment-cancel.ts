import { clientOptions, jsonOption } from '../client/bootstrap.js';
import { withGateway } from '../client/client-session.js';
import { changeReassignments, checkTopic, reassignmentsPath, reportResults, topicOption } from '../cluster/reassignments.js';
import { defineCommand } from '../command.js';
import { UsageError } from '../usage-error.js';

export const command = defineCommand({
  summary: 'Cancel reassignments in progress, which restores the original replicas',
  example: 'millrace reassignment cancel --topic orders',
  options: {
    ...topicOption,
    partition: { kind: 'count', short: 'p', value: 'N', min: 0, max: 100_000, help: 'only this partition of --topic' },
    ...jsonOption,
    ...clientOptions,
  },
  run({ options }, terminal) {
    const { topic, partition } = options;
    if (topic === undefined && partition !== undefined) throw new UsageError('--partition requires --topic');
    const body = partition === undefined ? { topic } : { partitions: [{ topic, partition }] };
    return withGateway(options, terminal, async (address) => {
      const results = await changeReassignments(address, { method: 'POST', path: `${reassignmentsPath}/cancel`, body }, terminal);
      if (results.length === 0) await checkTopic(address, topic, terminal);
      return reportResults(results, 'cancelled', options.json, terminal);
    });
  },
});
