import { setTimeout as sleep } from 'node:timers/promises';
import type { MirrorStatus } from '@millrace/protocol/admin/mirror';
import { clientOptions, type GatewayAddress } from '../client/bootstrap.js';
import { withGateway } from '../client/client-session.js';
import { Progress } from '../client/progress.js';
import type { Terminal } from '../command.js';
import { defineCommand } from '../command.js';
import { changeMirror, mirrorName, statusFromAnyNode } from '../mirror/requests.js';
import { problemLine } from '../mirror/status-page.js';

const pollIntervalMs = 250;

export const command = defineCommand({
  summary: 'Copy the last records and group offsets of a link, then make its topics writable',
  example: 'millrace mirror promote east',
  positionals: [mirrorName],
  options: {
    force: { kind: 'flag', help: 'do not wait for the source; give up what is not copied yet, and abort open transactions' },
    timeout: { kind: 'count', value: 'SECONDS', default: 30, min: 1, help: 'fail if the lag has not fallen for this long' },
    ...clientOptions,
  },
  run({ options, positionals: [name = ''] }, terminal) {
    return withGateway(options, terminal, async (address, others) => {
      await changeMirror(address, name, { action: 'promote', force: options.force });
      const { state, problems } = await follow([address, ...others], name, options.timeout * 1000, terminal);
      if (state === 'promoted') {
        terminal.out(`promoted mirror ${name}; its topics are writable\n`);
        return 'done';
      }
      // Left draining, the mirror would be promoted at some later time that the operator has not chosen.
      if (state === 'draining') await changeMirror(address, name, { action: 'resume', acceptLoss: false });
      const advice =
        problems.length > 0 ? "resolve the problems above, stop the source's producers" : "stop the source's producers";
      const outcome =
        state === 'promoting'
          ? 'the promotion continues in the background; see millrace mirror status'
          : `the promotion was called off; ${advice} and try again, or use --force if the source is gone`;
      terminal.error(`${problems.map(problemLine).join('')}millrace: ${outcome}\n`);
      return 'failed';
    });
  },
});

/** Returns the status once the promotion has ended or is stuck. */
async function follow(
  addresses: readonly GatewayAddress[],
  name: string,
  timeoutMs: number,
  terminal: Terminal,
): Promise<MirrorStatus> {
  const startMs = performance.now();
  let status = await statusFromAnyNode(addresses, name);
  const total = status.lag ?? 0;
  let lowest = { lag: Number.POSITIVE_INFINITY, atMs: startMs };
  const progress = new Progress(terminal, () => {
    const count = Math.max(0, total - lowest.lag);
    return { count, elapsedMs: performance.now() - startMs, part: total === 0 ? undefined : count / total };
  });
  try {
    while (status.state === 'promoting' || (status.state === 'draining' && status.stoppedCount === 0)) {
      if (status.lag !== undefined && status.lag < lowest.lag) lowest = { lag: status.lag, atMs: performance.now() };
      if (performance.now() - lowest.atMs > timeoutMs) break;
      await sleep(pollIntervalMs);
      status = await statusFromAnyNode(addresses, name);
    }
    return status;
  } finally {
    progress.end();
  }
}
