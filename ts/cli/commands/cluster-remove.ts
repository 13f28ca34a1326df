import { clientOptions, jsonOption } from '../client/bootstrap.js';
import { withGateway } from '../client/client-session.js';
import { requestNode } from '../client/rest.js';
import { ClusterPoller, followDeparture, nodeArgument, nodeIdOf, noWaitOption } from '../cluster/departure.js';
import { defineCommand } from '../command.js';

export const command = defineCommand({
  summary: "Remove a drained or dead node for good; a dead node's replicas are first rebuilt on other nodes",
  example: 'millrace cluster remove 4',
  positionals: [nodeArgument],
  options: { ...noWaitOption, ...jsonOption, ...clientOptions },
  run({ options, positionals }, terminal) {
    const nodeId = nodeIdOf(positionals[0]);
    const report = (state: string, text: string) => {
      terminal.out(options.json ? `${JSON.stringify({ nodeId, state })}\n` : `${text}\n`);
      return 'done' as const;
    };
    return withGateway(options, terminal, async (address, others) => {
      const poller = new ClusterPoller([address, ...others]);
      // Learns the other nodes' addresses, because this one may be about to stop.
      if (!options['no-wait']) await poller.learnAddresses();
      await requestNode(address, { method: 'DELETE', path: `/api/v1/cluster/nodes/${nodeId}` });
      if (options['no-wait']) return report('removing', `node ${nodeId} is being removed`);
      const outcome = await followDeparture({ poller, nodeId, isDone: (node) => node === undefined }, terminal);
      return outcome === 'done' ? report('removed', `node ${nodeId} is removed, and its ID cannot be used again`) : outcome;
    });
  },
});
