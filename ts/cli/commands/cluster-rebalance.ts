import { setTimeout as sleep } from 'node:timers/promises';
import type { Admin } from '@millrace/client/admin';
import { durationText } from '@millrace/common/quantities';
import { movesPerNodeLimit, partDone, type RebalancePreview, type RebalanceProgress } from '@millrace/protocol/admin/rebalance';
import type { ExitReason } from '../../model/exit-codes.js';
import { adminAt, adminAtAny } from '../client/admin.js';
import { clientOptions, jsonOption, printResult } from '../client/bootstrap.js';
import { withGateway } from '../client/client-session.js';
import { counted } from '../client/columns.js';
import { withProgress } from '../client/progress.js';
import { planPage } from '../cluster/plan-page.js';
import { rebalanceShards } from '../cluster/shard-moves.js';
import { defineCommand, type Terminal } from '../command.js';
import { UsageError } from '../usage-error.js';

const pollIntervalMs = 250;

export const command = defineCommand({
  summary: 'Show or run a plan that evens out replicas, bytes and leaders over nodes and racks',
  example: 'millrace cluster rebalance --execute --throttle 20MiB',
  options: {
    execute: { kind: 'flag', help: 'run the plan and wait for it, or follow the rebalance that is already running' },
    throttle: {
      kind: 'size',
      value: 'SIZE',
      min: 0,
      help: "bytes per second that a node sends, or receives, for the moves; 0 is unlimited (default: the controller's rebalance-throttle)",
    },
    'moves-per-node': {
      kind: 'count',
      value: 'N',
      min: 1,
      max: movesPerNodeLimit,
      help: "partitions copied from or to one node at a time (default: the controller's rebalance-moves-per-node-max)",
    },
    shards: { kind: 'flag', help: "even out the replicas over each node's shards instead, which copies nothing" },
    stop: { kind: 'flag', help: 'start no further moves of the running rebalance' },
    ...jsonOption,
    ...clientOptions,
  },
  run({ options }, terminal) {
    const { execute, stop, json, throttle, 'moves-per-node': movesPerNodeMax } = options;
    if (execute && stop) throw new UsageError('--execute and --stop exclude each other');
    if (!execute && (throttle ?? movesPerNodeMax) !== undefined)
      throw new UsageError('--throttle and --moves-per-node require --execute');
    if (options.shards && (stop || (throttle ?? movesPerNodeMax) !== undefined))
      throw new UsageError('--shards cannot be combined with --stop, --throttle or --moves-per-node');
    return withGateway(options, terminal, async (address, others) => {
      if (options.shards) return rebalanceShards(address, options, terminal);
      const admin = adminAt(address);
      if (stop) {
        const response = await admin.stopRebalance();
        return printResult(terminal, options, response, 'no further moves will start; those in progress continue\n');
      }
      const plan = await admin.planRebalance();
      if (!json) terminal.out(planPage(plan));
      if (execute) {
        await admin.startRebalance({ throttle, movesPerNodeMax });
        return awaitBalance(adminAtAny([address, ...others]), plan, json, terminal);
      }
      if (json) terminal.out(`${JSON.stringify(plan)}\n`);
      else terminal.out(await nextStep(admin, plan));
      return 'done';
    });
  },
});

async function nextStep(admin: Admin, { movesCount }: RebalancePreview): Promise<string> {
  const { isRunning } = await admin.describeRebalance();
  if (isRunning) return 'a rebalance is running; follow it with --execute, or end it with --stop\n';
  return movesCount === 0 ? '' : 'to run this plan, add --execute\n';
}

/**
 * Waits for the rebalance to end. It has succeeded if a new plan has no moves, which also detects skipped moves and a rebalance
 * that was stopped.
 */
async function awaitBalance(admin: Admin, plan: RebalancePreview, isJson: boolean, terminal: Terminal): Promise<ExitReason> {
  const startMs = performance.now();
  if (plan.movesCount > 0) terminal.error('millrace: rebalancing; this continues after Ctrl-C, and --stop ends it\n');
  await follow(admin, terminal);
  const { movesCount: remainingCount } = await admin.planRebalance();
  const elapsed = durationText(performance.now() - startMs);
  if (isJson) terminal.out(`${JSON.stringify({ ...plan, remainingCount })}\n`);
  else if (remainingCount === 0 && plan.movesCount > 0) terminal.out(`rebalanced in ${elapsed}\n`);
  if (remainingCount === 0) return 'done';
  terminal.error(
    `millrace: the rebalance ended after ${elapsed}, but a new plan has ${counted(remainingCount, 'move')}: ` +
      'moves were cancelled or the cluster has changed; run the command again\n',
  );
  return 'failed';
}

async function follow(admin: Admin, terminal: Terminal): Promise<void> {
  let latest: RebalanceProgress | undefined;
  const snapshot = () => ({ count: latest?.doneCount ?? 0, part: latest && partDone(latest) });
  await withProgress(terminal, 'moves', snapshot, async () => {
    for (;;) {
      const status = await admin.describeRebalance();
      if (!status.isRunning) return;
      latest = status.progress ?? latest;
      await sleep(pollIntervalMs);
    }
  });
}
