import { type ConnectOptions, type GroupConsumerOptions, text } from '@millrace/client/internal/core/index';
import { systemClock } from '@millrace/common/clock';
import type { ErrorName } from '@millrace/protocol/errors';
import type { ClientMessage, GroupOffset, JoinGroupRequest, ServerMessage } from '@millrace/protocol/proto/generated/messages';
import type { Draft } from '@millrace/protocol/proto/messages';
import { connectToModel, until } from './model-client.js';
import { ModelServer } from './model-server.js';
import { wireError } from './model-session.js';

/** A scripted coordinator for one consumer of topic `t`. The test decides every assignment. */
class ModelGroup {
  /** The requests that changed something, such as `commit 0@5` and `ack 2`. */
  readonly log: string[] = [];
  readonly committed = new Map<number, number>();
  readonly joins: JoinGroupRequest[] = [];
  /** Requests of these types fail. */
  readonly errors = new Map<ClientMessage['body'], ErrorName>();
  leaseMs = 40_000;
  readonly #server: ModelServer;
  #sequence = 0;
  #acknowledgedSequence = 0;
  #pendingOffsets: readonly GroupOffset[] = [];

  constructor(server: ModelServer) {
    this.#server = server;
    server.intercept = (message) => {
      const error = this.errors.get(message.body);
      return error === undefined ? this.#handle(message) : { error: wireError(error) };
    };
  }

  get memberId(): string {
    return this.joins.at(-1)?.memberId ?? '';
  }

  assign(...partitions: readonly number[]): void {
    const sequence = ++this.#sequence;
    const topics = [{ topic: 't', topicId: this.#server.topic('t').topicIdBytes, partitions }];
    this.#server.notify({ groupAssignment: { memberId: this.memberId, memberEpoch: sequence, sequence, topics } });
  }

  /** Resolves once the latest assignment has been acknowledged. */
  acknowledged(): Promise<void> {
    return until(() => this.#acknowledgedSequence === this.#sequence);
  }

  askForHeartbeat(): void {
    this.#server.notify({ groupHeartbeatDue: { memberId: this.memberId } });
  }

  endMembership(error: ErrorName): void {
    this.#server.notify({ groupMemberEnded: { memberId: this.memberId, error: wireError(error) } });
  }

  #handle(message: ClientMessage): Draft<ServerMessage> | undefined {
    const { leaseMs } = this;
    const producer = { producerId: 1, producerEpoch: 0 };
    switch (message.body) {
      case 'joinGroup':
        this.joins.push(message.joinGroup);
        this.#sequence = this.#acknowledgedSequence = 0;
        return { joinGroup: { leaseMs } };
      case 'groupHeartbeat': {
        const { acknowledgedSequence } = message.groupHeartbeat;
        if (acknowledgedSequence > this.#acknowledgedSequence) this.log.push(`ack ${acknowledgedSequence}`);
        this.#acknowledgedSequence = acknowledgedSequence;
        return { groupHeartbeat: { leaseMs } };
      }
      case 'leaveGroup':
        this.log.push(`leave ${this.joins.findIndex(({ memberId }) => memberId === message.leaveGroup.memberId) + 1}`);
        return { leaveGroup: {} };
      case 'commitOffsets':
        this.#commit(message.commitOffsets.offsets);
        return { commitOffsets: {} };
      case 'fetchOffsets': {
        const offsets = [...this.committed].map(([partition, offset]) => ({ topic: 't', partition, position: { offset } }));
        return { fetchOffsets: { offsets } };
      }
      case 'initTransactions':
        return { initTransactions: { producer } };
      case 'sendOffsets':
        this.log.push(`send with epoch ${message.sendOffsets.memberEpoch}`);
        this.#pendingOffsets = message.sendOffsets.offsets;
        return { sendOffsets: {} };
      case 'endTransaction':
        if (message.endTransaction.isCommit) this.#commit(this.#pendingOffsets);
        this.#pendingOffsets = [];
        return { endTransaction: { producer } };
      default:
        return undefined;
    }
  }

  #commit(offsets: readonly GroupOffset[]): void {
    for (const { partition, position } of offsets) this.committed.set(partition, position?.offset ?? -1);
    this.log.push(`commit ${offsets.map(({ partition, position }) => `${partition}@${position?.offset}`).join(' ')}`);
  }
}

type Options = Partial<GroupConsumerOptions<string | null, string | null>>;

/**
 * A consumer that has joined, and has no partitions yet. It commits automatically only at handovers, unless `options` says
 * otherwise.
 */
export async function joinModelGroup(options: Options = {}, connectOptions: ConnectOptions = {}) {
  const server = new ModelServer();
  server.create('t', 3);
  const group = new ModelGroup(server);
  /** Time that passed without any timer firing, as it does for a frozen process. */
  const skipped = { monotonicMs: 0, wallMs: 0 };
  /** The callbacks of the pending timers, by their delay, so that a test can fire them early. */
  const timers = new Map<() => void, number>();
  const clock = {
    after: (delayMs: number, callback: () => void) => {
      const cancel = () => {
        timers.delete(fire);
        cancelTimer();
      };
      const fire = () => {
        cancel();
        callback();
      };
      const cancelTimer = systemClock.after(delayMs, fire);
      timers.set(fire, delayMs);
      return cancel;
    },
    monotonicMs: () => systemClock.monotonicMs() + skipped.monotonicMs,
    wallMs: () => systemClock.wallMs() + skipped.wallMs,
  };
  const { client } = await connectToModel(server, { closeTimeoutMs: 0, ...connectOptions }, clock);
  const producer = client.producer();
  /** Appends one batch with a record for each character, which is its key and its value. */
  const append = (partition: number, keys: string) =>
    Promise.all([...keys].map((key) => producer.send({ topic: 't', partition, key, value: key })));
  const errors: string[] = [];
  const note = (what: string) => (partitions: readonly { partition: number }[]) =>
    void group.log.push(`${what} ${partitions.map(({ partition }) => partition)}`);
  const consumer = client.consumer({
    group: 'g',
    topics: ['t'],
    from: 'beginning',
    autoCommitIntervalMs: 3_600_000,
    keyDeserializer: text.deserialize,
    valueDeserializer: text.deserialize,
    onPartitionsRevoked: note('revoked'),
    onPartitionsLost: note('lost'),
    onError: ({ code }) => errors.push(code),
    ...options,
  });
  const joined = (count: number) => until(() => group.joins.length === count && consumer.memberId !== undefined);
  await joined(1);
  let records: AsyncIterator<{ partition: number; offset: number }> | undefined;
  /** Continues the consumer's loop, and returns the next record as `partition@offset`. */
  const next = async () => {
    records ??= consumer[Symbol.asyncIterator]();
    const { done, value } = await records.next();
    return done ? 'done' : `${value.partition}@${value.offset}`;
  };
  /** Resolves after the client has handled everything that the server has sent so far, and what follows from it at once. */
  const settle = async () => {
    for (let round = 0; round < 6; round++) await client.admin.ping();
  };
  /** Fires the timers that have this delay, `count` times in a row. */
  const fireTimers = (delayMs: number, count: number) => {
    for (let round = 0; round < count; round++) for (const [fire, ms] of [...timers]) if (ms === delayMs) fire();
  };
  return { server, group, client, consumer, append, errors, skipped, joined, next, settle, fireTimers };
}
