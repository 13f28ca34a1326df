import type { ReassignmentList } from '@millrace/protocol/admin/reassignment';
import { clientOptions, jsonOption } from '../client/bootstrap.js';
import { withGateway } from '../client/client-session.js';
import { columns, counted, sizeText } from '../client/columns.js';
import { requestNode } from '../client/rest.js';
import { checkTopic, listRequest, topicOption } from '../cluster/reassignments.js';
import { defineCommand } from '../command.js';

export const command = defineCommand({
  summary: 'Show the reassignments in progress, and how much of each has been copied',
  example: 'millrace reassignment list',
  options: { ...topicOption, ...jsonOption, ...clientOptions },
  run({ options }, terminal) {
    return withGateway(options, terminal, async (address) => {
      const list = (await requestNode(address, listRequest(options.topic))) as unknown as ReassignmentList;
      if (list.count === 0) await checkTopic(address, options.topic, terminal);
      terminal.out(options.json ? `${JSON.stringify(list)}\n` : describe(list));
      return 'done';
    });
  },
});

function describe({ count, totalBytes, copiedBytes, reassignments }: ReassignmentList): string {
  if (count === 0) return 'no reassignment is in progress\n';
  const rows = reassignments.map((each) => [
    each.topic,
    each.partition,
    each.original.join(','),
    each.target.join(','),
    each.catchingUp.join(',') || '-',
    sizeText(each.copiedBytes),
    sizeText(each.totalBytes),
    each.throttle === undefined ? '-' : `${sizeText(each.throttle)}/s`,
  ]);
  const table = columns(['topic', 'partition', 'from', 'to', 'waiting for', 'copied', 'of', 'throttle'], rows);
  const shown = rows.length < count ? `; the first ${rows.length} are shown` : '';
  return `${table}${counted(count, 'reassignment')}, ${sizeText(copiedBytes)} of ${sizeText(totalBytes)} copied${shown}\n`;
}
