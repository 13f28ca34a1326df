// The entry point of the scheduler service, which appends stored records (jobs) to their topics when they are due. It runs on a
// worker thread, and accepts clients' requests on every node. See docs/internals/scheduler.md.
//
// Only the node that leads __scheduled_jobs, the topic with the jobs, runs a `Scheduler`. This file starts and stops it as that
// leader changes. If node 2 leads the topic, node 1 passes a call on to node 2's `callLocal`. That never passes it on again, so
// nodes that disagree about the leader cannot send a call in a circle.

import { MillraceError } from '@millrace/client';
import { scheduleTopic } from '@millrace/protocol/internal-topics';
import type { SchedulerService } from '../../model/schedule.js';
import type { StartService } from '../service.js';
import { Scheduler } from './scheduler.js';

interface PeerService {
  /** Runs a method on this node's scheduler, without passing it on again. */
  callLocal(method: keyof SchedulerService, args: readonly unknown[]): Promise<unknown>;
}

const restartDelayMs = 100;

/** Runs a scheduler while this node leads __scheduled_jobs, and otherwise passes calls on to the node that does. */
export const startScheduler: StartService = (context) => {
  const { cluster, clock, log } = context;
  const leader = () => cluster.view.topic(scheduleTopic)?.partitions[0]?.leader;
  let scheduler: Scheduler | undefined;

  /** Starts or stops this node's scheduler to match the current leader. A scheduler that fails is replaced after a delay. */
  function follow(): void {
    if (leader() !== cluster.view.nodeId) {
      scheduler?.stop();
      scheduler = undefined;
    } else if (scheduler === undefined) {
      const started = new Scheduler(context);
      scheduler = started;
      started.run().catch((error: unknown) => {
        if (!(error instanceof MillraceError)) throw error;
        if (scheduler !== started) return;
        log[error.retriable ? 'debug' : 'warn']({ reason: error.message }, 'the scheduler failed, and starts again');
        scheduler = undefined;
        clock.after(restartDelayMs, follow);
      });
    }
  }

  const callLocal: PeerService['callLocal'] = async (method, args) => {
    if (scheduler !== undefined) return Reflect.apply(scheduler[method], scheduler, args);
    throw new MillraceError(
      'leader-not-available',
      `the scheduler is starting, its node's clock is not confirmed, or ${scheduleTopic} has no leader`,
      true,
    );
  };

  async function call(method: keyof SchedulerService, ...args: readonly unknown[]) {
    if (cluster.view.topic(scheduleTopic) === undefined) await context.createServiceTopic(scheduleTopic);
    const nodeId = leader() ?? cluster.view.nodeId;
    return nodeId === cluster.view.nodeId
      ? callLocal(method, args)
      : context.serviceOn<PeerService>(nodeId, 'scheduler').callLocal(method, args);
  }

  cluster.onChange(follow);
  follow();
  return { change: call.bind(null, 'change'), describe: call.bind(null, 'describe'), callLocal };
};
