import { parseSize } from '@millrace/common/quantities';
import { clientOptions, jsonOption } from '../client/bootstrap.js';
import { withGateway } from '../client/client-session.js';
import { changeReassignments, checkTopic, reassignmentsPath, reportResults, topicOption } from '../cluster/reassignments.js';
import { defineCommand } from '../command.js';
import { UsageError } from '../usage-error.js';

export const command = defineCommand({
  summary: 'Change the throttle of the reassignments in progress',
  example: 'millrace reassignment throttle 100MiB',
  positionals: [{ name: 'SIZE', help: 'bytes per second that a node sends, or receives, for new replicas; 0 is unlimited' }],
  options: { ...topicOption, ...jsonOption, ...clientOptions },
  run({ options, positionals: [size = ''] }, terminal) {
    const throttle = parseSize(size);
    if (throttle === undefined) throw new UsageError(`SIZE must be a size such as 64MiB, not "${size}"`);
    return withGateway(options, terminal, async (address) => {
      const request = { method: 'PUT', path: `${reassignmentsPath}/throttle`, body: { throttle, topic: options.topic } } as const;
      const results = await changeReassignments(address, request, terminal);
      if (results.length === 0) await checkTopic(address, options.topic, terminal);
      return reportResults(results, 'changed the throttle of', options.json, terminal);
    });
  },
});
