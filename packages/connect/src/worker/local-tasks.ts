// Starts and stops the tasks of one worker. Every task is tied to one partition of the control topic, which the workers consume
// as a consumer group. A worker runs the tasks of the partitions that it is assigned, so a rebalance of the group moves tasks.
// The set of tasks is compared again after every rebalance and every change of a configuration.

import { statusKeys, type TaskReport, type TaskStatus } from '../control/status.js';
import type { StoredConnector } from '../storage/config-store.js';
import type { WorkerContext } from '../tasks/context.js';
import { TaskSupervisor } from '../tasks/supervisor.js';

/** Keeps the tasks on this worker equal to those that the configurations place on its partitions of the control topic. */
export class LocalTasks {
  readonly #worker: WorkerContext;
  readonly #partitions = new Set<number>();
  /** The running tasks, by their keys in the status topic. */
  readonly #running = new Map<string, TaskSupervisor>();
  readonly #stopping = new Map<string, Promise<void>>();
  readonly #loggedLines = new WeakMap<TaskSupervisor, string | undefined>();
  #memberId: string | undefined;

  constructor(worker: WorkerContext) {
    this.#worker = worker;
    worker.configs.onChange(() => this.#reconcile());
  }

  get all(): readonly TaskSupervisor[] {
    return [...this.#running.values()];
  }

  owns(partition: number): boolean {
    return this.#partitions.has(partition);
  }

  assign(partitions: readonly number[], memberId: string | undefined): void {
    this.#memberId = memberId;
    for (const partition of partitions) this.#partitions.add(partition);
    this.#reconcile();
  }

  /** Resolves when the tasks on these partitions have stopped. */
  async revoke(partitions: readonly number[] = [...this.#partitions]): Promise<void> {
    for (const partition of partitions) this.#partitions.delete(partition);
    this.#reconcile();
    await Promise.all(this.#stopping.values());
  }

  publishStatuses(): void {
    for (const key of this.#running.keys()) this.#publish(key);
  }

  #reconcile(): void {
    for (const [key, task] of this.#running) {
      if (!this.#isCurrent(task)) this.#stop(key, task);
    }
    for (const connector of this.#worker.configs.all()) {
      for (const id of connector.tasks.keys()) {
        const key = statusKeys.task(connector.name, id);
        if (this.#running.has(key) || !this.#belongsHere(connector, id)) continue;
        const previous = this.#stopping.get(key) ?? Promise.resolve();
        this.#running.set(key, new TaskSupervisor(this.#worker, connector, id, previous, () => this.#publish(key)));
      }
    }
  }

  #belongsHere({ state, tasks }: StoredConnector, taskId: number): boolean {
    const placement = tasks[taskId];
    return state !== 'STOPPED' && placement !== undefined && this.owns(placement.partition);
  }

  #isCurrent({ stored, taskId }: TaskSupervisor): boolean {
    const current = this.#worker.configs.get(stored.name);
    return (
      current?.generation === stored.generation &&
      current.state === stored.state &&
      current.tasks[taskId]?.restartCount === stored.tasks[taskId]?.restartCount &&
      this.#belongsHere(current, taskId)
    );
  }

  #stop(key: string, task: TaskSupervisor): void {
    this.#running.delete(key);
    const stopped = task.stop().then(() => {
      if (this.#stopping.get(key) === stopped) this.#stopping.delete(key);
      this.#worker.log.info(`${task.label}: stopped`);
    });
    this.#stopping.set(key, stopped);
  }

  #publish(key: string): void {
    const task = this.#running.get(key);
    if (task === undefined) return;
    const { stored, status } = task;
    const restartCount = stored.tasks[status.id]?.restartCount ?? 0;
    const report: TaskReport = { memberId: this.#memberId, generation: stored.generation, restartCount, status };
    void this.#worker.statuses.set(key, report);
    const line = logLineOf(status);
    if (line !== undefined && line !== this.#loggedLines.get(task))
      this.#worker.log[status.state === 'STALLED' ? 'warn' : 'info'](`${task.label}: ${line}`);
    this.#loggedLines.set(task, line);
  }
}

/** Returns what the log says about a state. It leaves out failures, which the supervisor logs, and the progress of a snapshot. */
function logLineOf({ state, trace, activity, records }: TaskStatus): string | undefined {
  if (state === 'STALLED') return `stalled: ${trace}`;
  if (state === 'STARTING') return activity === undefined || records > 0 ? 'starting' : `starting: ${activity}`;
  return state === 'RUNNING' || state === 'PAUSED' ? state.toLowerCase() : undefined;
}
