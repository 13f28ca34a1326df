import { durationText } from '@millrace/common/quantities';
import type { ConnectionUsage } from '../../model/ports.js';
import { checkTableOptions, clientOptions, tableOptions } from '../client/bootstrap.js';
import { withNode } from '../client/client-session.js';
import { columns, plainRows, sizeText } from '../client/columns.js';
import { requestNode } from '../client/rest.js';
import { defineCommand } from '../command.js';

export const command = defineCommand({
  summary: "Show a node's 20 busiest connections and whether their clients have stopped reading",
  example: 'millrace cluster connections',
  options: { ...tableOptions, ...clientOptions },
  run({ options }, terminal) {
    checkTableOptions(options);
    return withNode(options, terminal, async (address) => {
      const response = await requestNode(address, { method: 'GET', path: '/api/v1/connections' });
      const connections = response['connections'] as readonly ConnectionUsage[];
      if (options.json) terminal.out(`${JSON.stringify({ connections })}\n`);
      else if (options.tsv) terminal.out(plainRows(connections.map(toRawRow)));
      else
        terminal.out(
          columns(['address', 'protocol', 'user', 'client', 'in/s', 'out/s', 'blocked for'], connections.map(toDisplayRow)),
        );
      return 'done';
    });
  },
});

function toRawRow({ address, protocol, principal, client = '', received, sent, blockedMs }: ConnectionUsage) {
  return [address, protocol, client, received, sent, blockedMs, userOf(principal)];
}

function toDisplayRow({ address, protocol, principal, client = '', received, sent, blockedMs }: ConnectionUsage) {
  return [
    address,
    protocol,
    userOf(principal),
    client,
    sizeText(received),
    sizeText(sent),
    blockedMs === 0 ? '' : durationText(blockedMs),
  ];
}

/** The name as quotas use it. */
function userOf(principal = ''): string {
  return principal.replace(/^User:/, '');
}
