// Lets several machines run one test. They exchange messages through a topic of the cluster under test, so none opens a port.
//
// The machines are equals. Each takes the workload and the credentials from its own command line, and a message can only say that
// a machine has reached a step, with its figures, or that it has left. All machines read all figures, so they reach the same
// result.

import { createHash, randomUUID } from 'node:crypto';
import { sleep, unlessAborted } from '@millrace/common/async';
import { systemClock } from '@millrace/common/clock';
import { messageOf } from '@millrace/common/result';
import { count, object, oneOf, optional, parseJson, type TypeOf, text, union } from '../rpc/schema.js';
import { type Driver, type OnRecord, type Writer, writeRecord } from './driver.js';
import { type MachineResult, machineResultSchema } from './result.js';

const messageSchema = union(
  object({ type: oneOf('joined'), machine: text, settingsHash: text }),
  object({ type: oneOf('reached'), machine: text, step: count, result: optional(machineResultSchema) }),
  object({ type: oneOf('left'), machine: text, failure: optional(text) }),
);

type Message = TypeOf<typeof messageSchema>;

interface Machine {
  readonly settingsHash: string;
  /**
   * The latest step that the machine has reached, and its latest result. It cannot be more than one step ahead of this machine.
   */
  step: number;
  result: MachineResult | undefined;
  hasLeft: boolean;
}

/** How long a machine waits for the others to join or to reach a step. */
const waitMs = 10 * 60_000;
const leaveMs = 15_000;

export class Machines {
  readonly #driver: Driver;
  readonly #topic: string;
  readonly #count: number;
  readonly #abort: (reason: Error) => void;
  readonly #id = randomUUID();
  /** The first machines that joined, up to the expected number, in the order of the topic. */
  readonly #machines = new Map<string, Machine>();
  #writer: Writer | undefined;
  #isTopicOurs = false;
  #hasForeignRecord = false;
  #isSurplus = false;
  /** The offset after the last message that has been read. */
  #readUntil = 0;
  #step = 0;
  #changed = Promise.withResolvers<void>();

  /** `abort` is called if another machine gives up. */
  constructor(driver: Driver, topic: string, count: number, abort: (reason: Error) => void) {
    this.#driver = driver;
    this.#topic = topic;
    this.#count = count;
    this.#abort = abort;
  }

  /** Waits until all machines have joined. Throws if their `settings` differ. */
  async join(settings: unknown, replicationFactor: number, signal: AbortSignal): Promise<void> {
    const topic = this.#topic;
    this.#isTopicOurs = await this.#driver.createTopic(topic, {
      partitions: 1,
      replicationFactor,
      configs: { 'cleanup.policy': 'delete' },
    });
    const settingsHash = createHash('sha256').update(JSON.stringify(settings)).digest('hex');
    const writer = await unlessAborted(this.#driver.openWriter(topic, 1), signal);
    await this.#readExisting(signal);
    this.#writer = writer;
    await unlessAborted(this.#post({ type: 'joined', machine: this.#id, settingsHash }), signal);
    const differs = () => [...this.#machines.values()].some((machine) => machine.settingsHash !== settingsHash);
    await this.#until(
      () => this.#isSurplus || differs() || (this.#machines.size === this.#count && this.#machines.has(this.#id)),
      'join',
      signal,
    );
    if (this.#isSurplus)
      throw new Error(
        `the test has its ${this.#count} machines already; choose another --test-name, or delete the topic ${topic} if that test was killed`,
      );
    if (differs()) throw new Error('the machines were given different workloads or options; run the same command on each');
  }

  /** Waits until all machines have reached the next step, and returns the results that they have given for it. */
  async reachStep(result: MachineResult | undefined, signal: AbortSignal): Promise<MachineResult[]> {
    const step = ++this.#step;
    await unlessAborted(this.#post({ type: 'reached', machine: this.#id, step, result }), signal);
    const machines = [...this.#machines.values()];
    await this.#until(
      () => machines.every((machine) => machine.step >= step),
      result ? 'finish' : 'connect their clients',
      signal,
    );
    return machines.flatMap((machine) => machine.result ?? []);
  }

  /** Tells the others that this machine is done. The machine that created the topic deletes it once the others have left. */
  async leave(failure: string | undefined): Promise<string | undefined> {
    const timeout = AbortSignal.timeout(leaveMs);
    try {
      if (!this.#isSurplus) await unlessAborted(this.#post({ type: 'left', machine: this.#id, failure }), timeout);
      if (this.#isTopicOurs && !this.#hasForeignRecord)
        await this.#until(() => [...this.#machines.values()].every(({ hasLeft }) => hasLeft), 'leave', timeout);
      // The others need a moment to receive their acknowledgements and to disconnect.
      if (this.#isTopicOurs) await sleep(systemClock, 500);
    } catch {
      // A machine that was killed never leaves, and the topic must be deleted all the same.
    }
    if (!this.#isTopicOurs && (failure === undefined || !(await this.#hasRecreatedTopic()))) return undefined;
    return this.#driver.deleteTopic(this.#topic).then(
      () => undefined,
      (error: unknown) => `The topic ${this.#topic} could not be deleted: ${messageOf(error)}`,
    );
  }

  /**
   * Whether this machine's last message has auto-created the topic again, after another machine deleted it. The new topic then
   * ends before the offset up to which this machine has read.
   */
  async #hasRecreatedTopic(): Promise<boolean> {
    if (this.#hasForeignRecord || !this.#machines.has(this.#id)) return false;
    const end = await unlessAborted(this.#driver.offsetAt(this.#topic, 'end'), AbortSignal.timeout(leaveMs)).catch(
      () => undefined,
    );
    return end !== undefined && end < this.#readUntil;
  }

  /** Starts the reader, and waits for the records that the topic has already. They show whether it belongs to another program. */
  async #readExisting(signal: AbortSignal): Promise<void> {
    const topic = this.#topic;
    const offsetAt = (position: 'beginning' | 'end') => unlessAborted(this.#driver.offsetAt(topic, position), signal);
    let [next, end] = this.#isTopicOurs ? [0, 0] : [await offsetAt('beginning'), await offsetAt('end')];
    const onRecord: OnRecord = (bytes, from, until, _partition, offset) => {
      next = offset + 1;
      this.#readUntil = Math.max(this.#readUntil, next);
      this.#receive(parseJson(messageSchema, bytes.subarray(from, until)));
    };
    await unlessAborted(this.#driver.openReader({ topic, partitions: [0] }, onRecord), signal);
    await this.#until(() => next >= end, 'join', signal);
    signal.throwIfAborted();
  }

  async #post(message: Message): Promise<void> {
    if (this.#writer !== undefined && !this.#hasForeignRecord)
      await writeRecord(this.#writer, Buffer.from(JSON.stringify(message)));
  }

  #receive(message: Message | undefined): void {
    const machine = this.#machines.get(message?.machine ?? '');
    this.#hasForeignRecord ||= message === undefined;
    if (message === undefined) this.#abort(new Error(`the topic ${this.#topic} has a record from another program or version`));
    else if (message.type === 'joined' && this.#machines.size < this.#count)
      this.#machines.set(message.machine, { settingsHash: message.settingsHash, step: 0, result: undefined, hasLeft: false });
    else if (message.type === 'joined') this.#isSurplus ||= message.machine === this.#id;
    else if (machine !== undefined && message.type === 'reached') {
      machine.step = message.step;
      machine.result = message.result ?? machine.result;
    } else if (machine !== undefined && message.type === 'left') {
      machine.hasLeft = true;
      if (message.failure !== undefined) this.#abort(new Error(`another machine gave up: ${message.failure}`));
    }
    this.#changed.resolve();
    this.#changed = Promise.withResolvers<void>();
  }

  async #until(isDone: () => boolean, activity: string, signal: AbortSignal): Promise<void> {
    const timedOut = Promise.withResolvers<'timed-out'>();
    const cancel = systemClock.after(waitMs, () => timedOut.resolve('timed-out'));
    try {
      while (!isDone()) {
        if ((await unlessAborted(Promise.race([this.#changed.promise, timedOut.promise]), signal)) === 'timed-out')
          throw new Error(`not all ${this.#count} machines were able to ${activity} within ${waitMs / 60_000} minutes`);
      }
    } finally {
      cancel();
    }
  }
}
