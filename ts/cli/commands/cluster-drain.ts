import { clientOptions, jsonOption } from '../client/bootstrap.js';
import { withGateway } from '../client/client-session.js';
import { requestNode } from '../client/rest.js';
import { ClusterPoller, followDeparture, nodeArgument, nodeIdOf, noWaitOption } from '../cluster/departure.js';
import { defineCommand } from '../command.js';
import { UsageError } from '../usage-error.js';

export const command = defineCommand({
  summary: 'Move all replicas and leaders off a node while it keeps serving, and give it no new ones',
  example: 'millrace cluster drain 4 --throttle 50MiB',
  positionals: [nodeArgument],
  options: {
    throttle: {
      kind: 'size',
      value: 'SIZE',
      min: 0,
      help: "bytes per second that each node may copy; 0 is unlimited; repeat the command to change it (default: the controller's rebalance-throttle)",
    },
    undo: { kind: 'flag', help: 'stop draining or removing the node; replicas that have already moved stay where they are' },
    ...noWaitOption,
    ...jsonOption,
    ...clientOptions,
  },
  run({ options, positionals }, terminal) {
    const nodeId = nodeIdOf(positionals[0]);
    const { throttle, undo } = options;
    if (undo && throttle !== undefined) throw new UsageError('--undo takes no --throttle');
    const path = `/api/v1/cluster/nodes/${nodeId}/drain`;
    const report = (state: string, text: string) => {
      terminal.out(options.json ? `${JSON.stringify({ nodeId, state })}\n` : `${text}\n`);
      return 'done' as const;
    };
    return withGateway(options, terminal, async (address, others) => {
      await requestNode(address, undo ? { method: 'DELETE', path } : { method: 'PUT', path, body: { throttle } });
      if (undo) return report('serving', `node ${nodeId} takes replicas again; millrace cluster rebalance moves some back to it`);
      if (options['no-wait']) return report('draining', `node ${nodeId} is draining`);
      const poller = new ClusterPoller([address, ...others]);
      const outcome = await followDeparture({ poller, nodeId, isDone: (node) => (node?.replicas ?? 0) === 0 }, terminal);
      if (outcome !== 'done') return outcome;
      return report(
        'drained',
        `node ${nodeId} is drained; next: millrace cluster remove ${nodeId}, or millrace cluster drain ${nodeId} --undo`,
      );
    });
  },
});
