import { setFlagsFromString } from 'node:v8';
import { type MessagePort, Worker } from 'node:worker_threads';
import type { ViewChange } from '../cluster/view.js';
import { assert } from '../model/assert.js';
import type { HostAnswer, ShardAssignment } from '../model/assignment.js';
import type { ConnectionUse, Failure } from '../model/ports.js';
import type { Result } from '../model/result.js';
import type { DataThreadStart } from './data-thread.js';
import { endOnFailure } from './fault.js';
import type { CommandCall, FromDataThread, GatewayAddresses, NodeCondition, ThreadUsage, ToDataThread } from './messages.js';
import { Requests } from './requests.js';
import type { LogLine } from './thread-log.js';
import type { ThreadWiring } from './wiring.js';

export interface ThreadEvents {
  command(call: CommandCall): Promise<Result<unknown, Failure>>;
  assigned(number: number, shard: number, answers: readonly HostAnswer[]): void;
  viewed(version: number): void;
  fenced(shard: number, reason: string): void;
  noSpace(): void;
  groupsProblem(shard: number, problem: string): void;
  log(line: LogLine): void;
  usage(thread: DataThreadHost, usage: ThreadUsage): void;
}

type Once = Exclude<
  FromDataThread['kind'],
  'assigned' | 'viewed' | 'command' | 'fenced' | 'no-space' | 'groups-problem' | 'log' | 'usage' | 'connections'
>;

/**
 * Six times less than by default. What a turn allocates fits, collecting it is as short, and ten thousand connections do not leave 2 KiB
 * each of touched and empty heap behind them.
 */
const maxYoungGenerationSizeMb = 8;

/**
 * Threads that load their program while this one opens the data directory: most of a start is loading. They keep no process that finds
 * nothing to do for them.
 */
export function prepareThreads(count: number): readonly Worker[] {
  // For heaps that are made from here on. V8 takes a thread that allocates little for idle, as ours are under load, and stops it for 20 ms
  // to give some MiB back: decision 0046.
  setFlagsFromString('--no-memory-reducer');
  return Array.from({ length: count }, () => {
    const worker = new Worker(new URL('./data-worker.js', import.meta.url), { resourceLimits: { maxYoungGenerationSizeMb } });
    worker.unref();
    return worker;
  });
}

/** A data thread, as the cluster thread has it. Each of its steps is asked for once and answered once. */
export class DataThreadHost {
  readonly #worker: Worker;
  readonly #steps = new Map<Once, (message: FromDataThread) => void>();
  readonly #events: ThreadEvents;
  readonly #questions = new Requests<readonly ConnectionUse[]>();
  #isEnding = false;

  constructor(worker: Worker, start: DataThreadStart, events: ThreadEvents) {
    this.#events = events;
    this.#worker = worker;
    worker.ref();
    this.#worker.on('message', (message: FromDataThread) => this.#receive(message));
    this.#worker.on('error', endOnFailure);
    this.#worker.on('exit', (code) => {
      if (!this.#isEnding) endOnFailure(new Error(`a data thread ended with code ${code}`));
    });
    worker.postMessage(start, portsOf(start.wiring));
  }

  #send(message: ToDataThread): void {
    this.#worker.postMessage(message);
  }

  #receive(message: FromDataThread): void {
    switch (message.kind) {
      case 'assigned':
        this.#events.assigned(message.number, message.shard, message.answers);
        return;
      case 'viewed':
        this.#events.viewed(message.version);
        return;
      case 'command':
        return void this.#command(message.id, message.call);
      case 'fenced':
        this.#events.fenced(message.shard, message.reason);
        return;
      case 'no-space':
        this.#events.noSpace();
        return;
      case 'groups-problem':
        this.#events.groupsProblem(message.shard, message.problem);
        return;
      case 'log':
        this.#events.log(message.line);
        return;
      case 'usage':
        this.#events.usage(this, message.usage);
        return;
      case 'connections':
        this.#questions.answer(message.id, message.connections);
        return;
      default:
        this.#stepDone(message);
        return;
    }
  }

  async #command(id: number, call: CommandCall): Promise<void> {
    this.#send({ kind: 'answer', id, result: await this.#events.command(call) });
  }

  #stepDone(message: FromDataThread & { kind: Once }): void {
    const resolve = this.#steps.get(message.kind);
    assert(resolve !== undefined, `a data thread says "${message.kind}", which nobody asked for`);
    this.#steps.delete(message.kind);
    resolve(message);
  }

  #step<K extends Once>(kind: K): Promise<Extract<FromDataThread, { kind: K }>> {
    return new Promise((resolve) => {
      this.#steps.set(kind, resolve as (message: FromDataThread) => void);
    });
  }

  async opened(): Promise<void> {
    await this.#step('opened');
  }

  assign(number: number, assignment: ShardAssignment): void {
    this.#send({ kind: 'assign', number, assignment });
  }

  view(change: ViewChange): void {
    this.#send({ kind: 'view', change });
  }

  /** The addresses of its gateways, or why there is none. */
  async listen(): Promise<readonly Result<GatewayAddresses, string>[]> {
    this.#send({ kind: 'listen' });
    return (await this.#step('listening')).addresses;
  }

  setCondition(condition: NodeCondition): void {
    this.#send({ kind: 'condition', condition });
  }

  /** Those that move most in the next second. */
  connections(): Promise<readonly ConnectionUse[]> {
    return this.#questions.ask((id) => this.#send({ kind: 'list-connections', id }));
  }

  async drain(reason: string, reconnectAfterMs: number): Promise<void> {
    this.#send({ kind: 'drain', reason, reconnectAfterMs });
    await this.#step('drained');
  }

  /** What went wrong while closing, for the log. */
  async close(): Promise<readonly string[]> {
    this.#isEnding = true;
    this.#send({ kind: 'close' });
    const { problems } = await this.#step('closed');
    await this.#worker.terminate();
    return problems;
  }
}

/** The ports that travel with a thread's wiring. */
export function portsOf({ shards, gateways }: ThreadWiring): readonly MessagePort[] {
  return [...shards, ...gateways].flatMap(({ links }) => links.flatMap(({ port, groups }) => [port, groups]));
}
