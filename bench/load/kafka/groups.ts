import { joinGroup, syncGroup } from '@millrace/protocol/kafka/schema/classic-groups';
import { findCoordinator } from '@millrace/protocol/kafka/schema/group-admin';
import { offsetCommit } from '@millrace/protocol/kafka/schema/offsets';
import { sleep } from '../../harness/scenario.js';
import { KafkaConnection, type Login } from './connection.js';

/** Versions that both brokers support. JoinGroup v3 predates the MEMBER_ID_REQUIRED round trip. */
const versions = { find: 3, join: 3, sync: 3, commit: 7 } as const;
/** No heartbeats are sent, so the timeout is longer than any case. */
const sessionTimeoutMs = 900_000;
const protocolType = 'consumer';
/**
 * COORDINATOR_LOAD_IN_PROGRESS, COORDINATOR_NOT_AVAILABLE and NOT_COORDINATOR. They occur while the broker creates the
 * offsets topic for the first group.
 */
const retriableErrors = new Set([14, 15, 16]);
const readySecondsMax = 30;

/** The only member of its consumer group. */
interface Member {
  readonly groupId: string;
  readonly generationId: number;
  readonly memberId: string;
}

/** Single-member consumer groups that share a few connections, like many consumers in one process. */
export class Groups {
  readonly #connections: readonly KafkaConnection[];
  readonly #topic: string;
  #members: readonly (readonly Member[])[] = [];
  #offset = 0;

  private constructor(connections: readonly KafkaConnection[], topic: string) {
    this.#connections = connections;
    this.#topic = topic;
  }

  static async open(address: string, topic: string, connections: number, login?: Login): Promise<Groups> {
    const opening = Array.from({ length: connections }, () => KafkaConnection.open(address, undefined, login));
    return new Groups(await Promise.all(opening), topic);
  }

  /** Joins the groups and resolves when all are stable. Later commits use these groups. */
  async join(names: readonly string[]): Promise<void> {
    this.#members = await this.#onEach(async (connection, index) => {
      const members: Member[] = [];
      const own = names.filter((_, position) => position % this.#connections.length === index);
      for (const name of own) members.push(await joinAndSync(connection, name));
      return members;
    });
  }

  /** Sends `count` offset commits, round-robin over the groups and sequentially on each connection. */
  async commit(count: number): Promise<void> {
    this.#offset += 1;
    const committedOffset = this.#offset;
    // With fewer groups than connections, some connections are unused.
    const busy = this.#members.filter((members) => members.length > 0).length;
    await this.#onEach(async (connection, index) => {
      const members = this.#members[index] ?? [];
      const topics = [{ name: this.#topic, partitions: [{ partitionIndex: 0, committedOffset, committedMetadata: null }] }];
      for (let done = 0; members.length > 0 && done < count / busy; done++) {
        const { groupId, generationId, memberId } = members[done % members.length] as Member;
        const request = { groupId, generationIdOrMemberEpoch: generationId, memberId, topics };
        const response = await connection.request(offsetCommit, versions.commit, request);
        const errorCode = response.topics[0]?.partitions[0]?.errorCode;
        if (errorCode !== 0) throw new Error(`an offset commit was rejected with error code ${errorCode}`);
      }
    });
  }

  close(): void {
    for (const connection of this.#connections) connection.close();
  }

  #onEach<Result>(work: (connection: KafkaConnection, index: number) => Promise<Result>): Promise<readonly Result[]> {
    return Promise.all(this.#connections.map(work));
  }
}

async function joinAndSync(connection: KafkaConnection, groupId: string): Promise<Member> {
  await retryUntilReady(() => connection.request(findCoordinator, versions.find, { key: groupId, keyType: 0 }));
  const protocols = [{ name: 'range', metadata: new Uint8Array() }];
  const joining = { groupId, sessionTimeoutMs, rebalanceTimeoutMs: sessionTimeoutMs, memberId: '', protocolType, protocols };
  const { generationId, memberId } = await retryUntilReady(() => connection.request(joinGroup, versions.join, joining));
  const member = { groupId, generationId, memberId };
  const assignments = [{ memberId, assignment: new Uint8Array() }];
  await retryUntilReady(() => connection.request(syncGroup, versions.sync, { ...member, assignments }));
  return member;
}

export async function retryUntilReady<Response extends { readonly errorCode: number }>(
  send: () => Promise<Response>,
): Promise<Response> {
  for (const startTime = performance.now(); ; await sleep(20)) {
    const response = await send();
    if (response.errorCode === 0) return response;
    if (!retriableErrors.has(response.errorCode) || performance.now() - startTime > readySecondsMax * 1000)
      throw new Error(`a group request was rejected with error code ${response.errorCode}`);
  }
}
