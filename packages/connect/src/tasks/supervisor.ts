// Runs one task of a connector for as long as it belongs on this worker; worker/local-tasks.ts creates and stops supervisors.
// Each run, or "attempt", parses the configuration again, starts a `SourceRunner` or a `SinkRunner`, and has an abort signal of
// its own that ends all of its work.

import { setMaxListeners } from 'node:events';
import { backoffMs, sleep, unlessAborted } from '@millrace/common/async';
import { systemClock } from '@millrace/common/clock';
import type { Logger } from '../api/connector.js';
import { type ConfigEnvironment, type ConnectorConfig, ConnectorConfigParser } from '../config/connector-config.js';
import { redactingLogger, Secrets } from '../config/secrets.js';
import { statusKeys, type TaskStatus } from '../control/status.js';
import { InvalidConfigError, messageOf, traceOf } from '../errors.js';
import { AccessPolicy } from '../security/access.js';
import type { OwnerPermissions } from '../security/permissions.js';
import type { StoredConnector } from '../storage/config-store.js';
import { settlesWithin } from '../waiting.js';
import { type Attempt, environmentOf, requireOwner, type TaskRunner, type WorkerContext } from './context.js';
import { TaskHealth } from './health.js';
import { SinkRunner } from './sink-runner.js';
import { SourceRunner } from './source-runner.js';

/** How long a connector's code may take to stop before the worker continues without it. */
const stopTimeoutMs = 10_000;
/** A task that has run for this long restarts with the shortest delay again. */
const backoffResetMs = 60_000;
const permissionPollMs = 3_000;

/** Keeps one task running on this worker, and restarts it with backoff when it fails. */
export class TaskSupervisor {
  readonly stored: StoredConnector;
  readonly taskId: number;
  readonly #worker: WorkerContext;
  readonly #health: TaskHealth;
  readonly #stopping = new AbortController();
  readonly #backoff = { initialMs: 500, maxMs: 60_000 };
  readonly #batching = { sizeMax: 256 * 1024 };
  readonly #done: Promise<void>;
  #currentAttempt: AbortController | undefined;

  /** The task starts once `previous`, its previous instance on this worker, has stopped. */
  constructor(
    worker: WorkerContext,
    stored: StoredConnector,
    taskId: number,
    previous: Promise<void>,
    onStateChange: () => void,
  ) {
    this.stored = stored;
    this.taskId = taskId;
    this.#worker = worker;
    this.#health = new TaskHealth(() => performance.now(), onStateChange);
    this.#done = previous.then(() => (stored.state === 'PAUSED' ? this.#health.paused() : this.#supervise()));
  }

  get label(): string {
    return `${this.stored.name} task ${this.taskId}`;
  }

  get status(): TaskStatus {
    return { id: this.taskId, worker_id: this.#worker.workerId, ...this.#health.status };
  }

  stop(): Promise<void> {
    this.#stopping.abort();
    this.#currentAttempt?.abort();
    return this.#done;
  }

  async #supervise(): Promise<void> {
    const { signal } = this.#stopping;
    this.#health.assigned();
    for (let failureCount = 0; !signal.aborted; failureCount++) {
      const startedAtMs = performance.now();
      const outcome = await this.#runOnce();
      if (outcome === 'finished') return this.#health.finished();
      if (outcome === 'restarted' || performance.now() - startedAtMs > backoffResetMs) failureCount = 0;
      await sleep(systemClock, backoffMs(this.#backoff, failureCount), signal);
    }
  }

  /** Runs the task until it ends. Each run reads the secrets again, so a restart picks up a new password. */
  async #runOnce(): Promise<'finished' | 'restarted' | 'failed'> {
    const controller = new AbortController();
    const { signal } = controller;
    setMaxListeners(100, signal);
    this.#currentAttempt = controller;
    let secrets = new Secrets(new AccessPolicy());
    let hasFailed = false;
    const log = () => redactingLogger(this.#worker.log, this.label, secrets);
    const fail = (error: unknown) => {
      if (signal.aborted) return;
      hasFailed = true;
      log().warn(`failed and will restart: ${messageOf(error)}`);
      this.#health.failed(secrets.redact(traceOf(error)));
      controller.abort();
    };
    try {
      const environment = environmentOf(
        this.#worker,
        this.stored.name,
        await unlessAborted(requireOwner(this.#worker, this.stored), signal),
      );
      const parser = new ConnectorConfigParser(this.stored.rawConfig, environment);
      secrets = parser.reader.secrets;
      const config = await unlessAborted(parser.parse(), signal);
      if (config === undefined) throw new InvalidConfigError(parser.reader.errors);
      this.#watchPermissions(environment.permissions, signal).catch(fail);
      await this.#run({ ...this.#attemptOf(config, environment, signal, log()), fail, restart: () => controller.abort() });
    } catch (error) {
      fail(error);
    }
    const hasFinished = !signal.aborted;
    controller.abort();
    if (hasFinished) return 'finished';
    return hasFailed ? 'failed' : 'restarted';
  }

  /** Ends a task that has lost a permission even while it is idle. */
  async #watchPermissions(permissions: OwnerPermissions, signal: AbortSignal): Promise<void> {
    for (
      await sleep(systemClock, permissionPollMs, signal);
      !signal.aborted;
      await sleep(systemClock, permissionPollMs, signal)
    ) {
      if (!permissions.isEnforced && this.#worker.isSecured()) throw new Error('security was turned on');
      await permissions.confirm();
    }
  }

  async #run(attempt: Attempt<ConnectorConfig>): Promise<void> {
    const { config, context } = attempt;
    this.#backoff.maxMs = config.common['errors.retry.delay.max.ms'];
    this.#health.stallTimeoutMs = config.common['stall.timeout.ms'];
    const runner: TaskRunner =
      'source' in config ? new SourceRunner({ ...attempt, config }) : new SinkRunner({ ...attempt, config });
    const running = runner.run();
    await unlessAborted(running, context.signal).catch(attempt.fail);
    if (!(await settlesWithin(running, stopTimeoutMs)))
      context.log.warn(`did not stop within ${stopTimeoutMs} ms; continuing without it`);
    runner.destroy();
  }

  #attemptOf(
    config: ConnectorConfig,
    { access, permissions }: ConfigEnvironment,
    signal: AbortSignal,
    log: Logger,
  ): Omit<Attempt<ConnectorConfig>, 'fail' | 'restart'> {
    const { stored, taskId } = this;
    const worker = this.#worker;
    const health = this.#health;
    const context = {
      name: stored.name,
      config: config.own,
      taskId,
      taskCount: stored.tasks.length,
      signal,
      log,
      access,
      heartbeat(activity?: string) {
        if (signal.aborted) return;
        if (activity !== undefined) health.setActivity(config.secrets.redact(activity));
        health.progressed();
      },
      gauge: (name: string, value: number) => health.setGauge(name, value),
    };
    const useTopic = (topic: string) => void worker.statuses.set(statusKeys.topic(stored.name, topic), true);
    return { worker, stored, config, context, health, batching: this.#batching, permissions, useTopic };
  }
}
