import { setFlagsFromString } from 'node:v8';
import { type MessagePort, Worker } from 'node:worker_threads';
import { assert } from '@millrace/common/assert';
import type { Result } from '@millrace/common/result';
import type { ReplicaUsage } from '@millrace/protocol/admin/node-usage';
import type { Failure } from '@millrace/protocol/errors';
import type { PartitionName } from '@millrace/protocol/ids';
import type { ViewChange } from '../../cluster/view.js';
import type { HostResult, ShardAssignment } from '../../model/assignment.js';
import type { ConnectionUsage } from '../../model/ports.js';
import type { IsrProposal, ReplicaLogEnd, RoleUpdate } from '../../model/replication.js';
import type { ServiceName } from '../../model/services.js';
import type { HandoverCall, HandoverResult } from '../../model/shard-moves.js';
import type { AcceptedConnection } from '../../rpc/peer/hello.js';
import type { RepairCall, StepOutcome, Suspect } from '../../shard/repair.js';
import type { CleanedShard } from '../cleaner/scheduler.js';
import { exitOnFailure } from '../fault.js';
import type { DataThreadData } from '../http-library.js';
import type { ServiceStart } from '../services/messages.js';
import type { DataThreadStart } from './data-thread.js';
import type {
  CommandCall,
  FromDataThread,
  GatewayAddresses,
  ListenPurpose,
  NodeHealth,
  ThreadUsage,
  ToDataThread,
} from './messages.js';
import { remoteCleaning } from './remote-cleaning.js';
import { PendingRequests } from './requests.js';
import type { LogLine } from './thread-log.js';
import type { ThreadWiring } from './wiring.js';

export interface ThreadEvents {
  command(call: CommandCall): Promise<Result<unknown, Failure>>;
  assigned(number: number, shard: number, results: readonly HostResult[]): void;
  viewApplied(version: number): void;
  offline(shard: number, reason: string): void;
  isrProposals(proposals: readonly IsrProposal[]): void;
  noSpace(): void;
  suspects(suspects: readonly Suspect[]): void;
  coordinatorProblem(shard: number, problem: string): void;
  log(line: LogLine): void;
  usage(thread: DataThreadHost, usage: ThreadUsage): void;
}

type LifecycleStep = Exclude<
  FromDataThread['kind'],
  | 'assigned'
  | 'view-applied'
  | 'command'
  | 'offline'
  | 'isr-proposals'
  | 'log-ends'
  | 'cleaning'
  | 'handover'
  | 'repair'
  | 'suspects'
  | 'no-space'
  | 'coordinator-problem'
  | 'log'
  | 'usage'
  | 'replica-usage'
  | 'connections'
>;

/**
 * One sixth of V8's default. One tick's allocations still fit and collections are no longer, while 10,000 connections no
 * longer leave 2 KiB each of touched but empty heap.
 */
const maxYoungGenerationSizeMb = 8;

/**
 * Starts the data threads early, so that they load their code while this thread opens the data directory. Loading dominates
 * startup time. The threads are unreferenced, so they do not keep the process alive if startup fails.
 */
export function prepareThreads(count: number, workerData: DataThreadData): readonly Worker[] {
  // Applies to heaps created after this call. V8 treats a thread that allocates little as idle, which is true of ours even
  // under load, and pauses it for 20 ms to free a few MiB. See decision 0013.
  setFlagsFromString('--no-memory-reducer');
  // By default, V8 lets a heap grow to four times what the last full collection kept. If that ran during a large request, the
  // garbage of the next ones would exceed the memory bound in docs/SECURITY.md.
  setFlagsFromString('--heap-growing-percent=50');
  return Array.from({ length: count }, () => {
    const worker = new Worker(new URL('./data-worker.js', import.meta.url), {
      workerData,
      resourceLimits: { maxYoungGenerationSizeMb },
    });
    worker.unref();
    return worker;
  });
}

export function startServiceThread(workerData: ServiceStart, heapMiBMax: number): Worker {
  return new Worker(new URL('./service-worker.js', import.meta.url), {
    workerData,
    transferList: [...workerData.gateways, ...workerData.shards],
    resourceLimits: { maxOldGenerationSizeMb: heapMiBMax },
  });
}

/** The cluster thread's handle to a data thread. Each lifecycle step is requested once and acknowledged once. */
export class DataThreadHost {
  readonly #worker: Worker;
  readonly #steps = new Map<LifecycleStep, (message: FromDataThread) => void>();
  readonly #events: ThreadEvents;
  readonly #connectionRequests = new PendingRequests<readonly ConnectionUsage[]>();
  readonly #replicaUsageRequests = new PendingRequests<readonly ReplicaUsage[]>();
  readonly #logEndRequests = new PendingRequests<readonly ReplicaLogEnd[]>();
  readonly #cleaningRequests = new PendingRequests<unknown>();
  readonly #handoverRequests = new PendingRequests<HandoverResult>();
  readonly #repairRequests = new PendingRequests<StepOutcome>();
  #isClosing = false;

  constructor(worker: Worker, start: DataThreadStart, events: ThreadEvents) {
    this.#events = events;
    this.#worker = worker;
    worker.ref();
    this.#worker.on('message', (message: FromDataThread) => this.#receive(message));
    this.#worker.on('error', exitOnFailure);
    this.#worker.on('exit', (code) => {
      if (!this.#isClosing) exitOnFailure(new Error(`a data thread exited unexpectedly with code ${code}`));
    });
    worker.postMessage(start, portsOf(start.wiring));
  }

  #send(message: ToDataThread): void {
    this.#worker.postMessage(message);
  }

  #receive(message: FromDataThread): void {
    switch (message.kind) {
      case 'assigned':
        this.#events.assigned(message.number, message.shard, message.results);
        return;
      case 'view-applied':
        this.#events.viewApplied(message.version);
        return;
      case 'command':
        return void this.#command(message.id, message.call);
      case 'offline':
        this.#events.offline(message.shard, message.reason);
        return;
      case 'isr-proposals':
        this.#events.isrProposals(message.proposals);
        return;
      case 'log-ends':
        this.#logEndRequests.complete(message.id, message.ends);
        return;
      case 'cleaning':
        this.#cleaningRequests.complete(message.id, message.result);
        return;
      case 'handover':
        this.#handoverRequests.complete(message.id, message.result);
        return;
      case 'repair':
        this.#repairRequests.complete(message.id, message.outcome);
        return;
      case 'suspects':
        this.#events.suspects(message.suspects);
        return;
      case 'no-space':
        this.#events.noSpace();
        return;
      case 'coordinator-problem':
        this.#events.coordinatorProblem(message.shard, message.problem);
        return;
      case 'log':
        this.#events.log(message.line);
        return;
      case 'usage':
        this.#events.usage(this, message.usage);
        return;
      case 'replica-usage':
        this.#replicaUsageRequests.complete(message.id, message.replicas);
        return;
      case 'connections':
        this.#connectionRequests.complete(message.id, message.connections);
        return;
      default:
        this.#stepDone(message);
        return;
    }
  }

  async #command(id: number, call: CommandCall): Promise<void> {
    this.#send({ kind: 'command-result', id, result: await this.#events.command(call) });
  }

  #stepDone(message: FromDataThread & { kind: LifecycleStep }): void {
    const resolve = this.#steps.get(message.kind);
    assert(resolve !== undefined, `unexpected "${message.kind}" message from a data thread`);
    this.#steps.delete(message.kind);
    resolve(message);
  }

  #step<K extends LifecycleStep>(kind: K): Promise<Extract<FromDataThread, { kind: K }>> {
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

  roles(update: RoleUpdate): void {
    this.#send({ kind: 'roles', update });
  }

  /** Returns the log ends of partitions that belong to one of this thread's shards. */
  logEnds(shard: number, names: readonly PartitionName[]): Promise<readonly ReplicaLogEnd[]> {
    return this.#logEndRequests.start((id) => this.#send({ kind: 'log-ends', id, shard, names }));
  }

  /** The compaction interface of one of this thread's shards. */
  cleaning(shard: number): CleanedShard {
    return remoteCleaning((call) => this.#cleaningRequests.start((id) => this.#send({ kind: 'cleaning', id, shard, call })));
  }

  handOver(shard: number, call: HandoverCall): Promise<HandoverResult> {
    return this.#handoverRequests.start((id) => this.#send({ kind: 'handover', id, shard, call }));
  }

  /** Runs a step of the scrub or of a repair on one of this thread's shards. */
  repair(shard: number, name: PartitionName, call: RepairCall): Promise<StepOutcome> {
    return this.#repairRequests.start((id) => this.#send({ kind: 'repair', id, shard, name, call }));
  }

  view(change: ViewChange): void {
    this.#send({ kind: 'view', change });
  }

  /** Passes a connection from another node to the thread, which closes its descriptor. */
  adopt(connection: AcceptedConnection): void {
    this.#send({ kind: 'peer-connection', connection });
  }

  attachService(name: ServiceName, port: MessagePort): void {
    this.#worker.postMessage({ kind: 'service', name, port } satisfies ToDataThread, [port]);
  }

  attachTier(shard: number, port: MessagePort): void {
    this.#worker.postMessage({ kind: 'tier', shard, port } satisfies ToDataThread, [port]);
  }

  pauseReplication(isPaused: boolean): void {
    this.#send({ kind: 'pause-replication', isPaused });
  }

  /** Starts listening. Returns the addresses of each of the thread's gateways, or an error message. */
  async listen(purpose: ListenPurpose): Promise<readonly Result<GatewayAddresses, string>[]> {
    this.#send({ kind: 'listen', purpose });
    return (await this.#step('listening')).addresses;
  }

  setHealth(health: NodeHealth): void {
    this.#send({ kind: 'health', health });
  }

  replicaUsage(): Promise<readonly ReplicaUsage[]> {
    return this.#replicaUsageRequests.start((id) => this.#send({ kind: 'replica-usage', id }));
  }

  /** Returns the thread's busiest connections over the next second. */
  connections(): Promise<readonly ConnectionUsage[]> {
    return this.#connectionRequests.start((id) => this.#send({ kind: 'list-connections', id }));
  }

  async drain(reason: string, reconnectAfterMs: number): Promise<void> {
    this.#send({ kind: 'drain', reason, reconnectAfterMs });
    await this.#step('drained');
  }

  /** Stops the thread. Returns any errors that occurred while closing, for logging. */
  async close(): Promise<readonly string[]> {
    this.#isClosing = true;
    this.#send({ kind: 'close' });
    const { problems } = await this.#step('closed');
    await this.#worker.terminate();
    return problems;
  }
}

/** The message ports to transfer along with a thread's wiring. */
export function portsOf({ shards, gateways }: ThreadWiring): readonly MessagePort[] {
  return [...shards, ...gateways].flatMap(({ links }) =>
    links.flatMap(({ port, groups, transactions, shares }) => [port, groups, transactions, shares]),
  );
}
