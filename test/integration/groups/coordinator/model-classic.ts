import { bytes, int32, list, rows, string } from '@millrace/protocol/kafka/field';
import type { Subscription } from '../../../../ts/coordinator/groups/modern/state.js';
import {
  type ClassicPartitions,
  decodeAssignment,
  decodeSubscription,
  encodeAssignment,
} from '../../../../ts/coordinator/groups/records/consumer-protocol.js';
import { VersionedCodec } from '../../../../ts/coordinator/groups/records/stored.js';
import type { GroupRejection, JoinResult } from '../../../../ts/model/groups/group-requests.js';
import type { LoggedGroup } from './logged-group.js';
import { type Key, keysOf, ModelClient, parseKey, rebalanceTimeoutMs, sessionTimeoutMs } from './model-client.js';

const subscriptionCodec = new VersionedCodec(
  'subscription',
  { topics: list(string), userData: bytes.nullable(), owned: rows({ topic: string, partitions: list(int32) }) },
  { last: 1 },
);

export function encodeSubscription(topics: readonly string[], owned: ClassicPartitions = []): Uint8Array {
  return subscriptionCodec.encode(1, { topics, userData: null, owned });
}

/** A member of the classic protocol. An eager one gives up all partitions before it joins; a cooperative one keeps them. */
export class ModelClassic extends ModelClient {
  readonly #isEager: boolean;
  #next: 'join' | 'sync' | 'heartbeat' = 'join';
  #joined: JoinResult | undefined;
  /** The inputs of the last join. A change of the subscription or the topics needs another. */
  #joinedWith: { readonly subscription: Subscription; readonly version: number; readonly owned: readonly Key[] } | undefined;

  constructor(server: LoggedGroup, instanceId: string | undefined, isEager: boolean, subscription: Subscription) {
    super(server, instanceId, subscription);
    this.#isEager = isEager;
  }

  get isSynced(): boolean {
    return this.#next === 'heartbeat';
  }

  get #claim() {
    return { memberId: this.memberId, instanceId: this.instanceId, generationId: this.epoch };
  }

  override leave(): void {
    if (this.instanceId === undefined) this.server.send('leave', { members: [{ memberId: this.memberId }] });
  }

  protected override sendNext(): void {
    const isCurrent =
      this.#joinedWith?.subscription === this.subscription && this.#joinedWith.version === this.server.cluster.version;
    if (this.#next === 'sync') this.#sync();
    else if (this.#next === 'join' || !isCurrent) this.#join();
    else this.request('heartbeat', this.#claim, (response) => response.ok || this.#onError(response.error));
  }

  #join(): void {
    if (this.#isEager) this.owned = new Set();
    const { subscription, memberId, instanceId } = this;
    this.#next = 'join';
    // As in Kafka, a static member that restarts causes no rebalance, even if partitions were added since the last assignment.
    // This model client then sends a second JoinGroup, so the test can still require an owner for every partition.
    const isRestart = instanceId !== undefined && memberId === '';
    const version = (isRestart ? this.server.assignedVersion : undefined) ?? this.server.cluster.version;
    this.#joinedWith = { subscription, version, owned: [...this.owned] };
    const metadata = encodeSubscription(subscription.topics, this.#named([...this.owned]));
    const protocols = (this.#isEager ? ['a', 'b'] : ['b', 'a']).map((name) => ({ name, metadata }));
    const details = { clientId: 'c', clientHost: '/h', sessionTimeoutMs, rebalanceTimeoutMs, protocolType: 'consumer' };
    // Without `skipAssignment`, a static member that restarts with other topics is treated like any follower.
    const features = { requiresKnownMemberId: !this.#isEager, canSkipAssignment: false };
    this.request('join', { memberId, instanceId, protocols, ...details, ...features }, (response) => {
      if (!response.ok) return this.#onError(response.error);
      this.#joined = response.value;
      this.memberId = response.value.memberId;
      this.epoch = response.value.generationId;
      this.#next = 'sync';
    });
  }

  #sync(): void {
    const request = { ...this.#claim, protocolName: this.#joined?.protocolName, assignments: this.#assign() };
    this.request('sync', request, (response) => {
      if (!response.ok) return this.#onError(response.error);
      this.owned = new Set(this.#keysOf(decodeAssignment(response.value.assignment)?.assigned ?? []));
      this.#next = this.#joinedWith?.owned.every((key) => this.owned.has(key)) ? 'heartbeat' : 'join';
    });
  }

  /** The leader's round-robin assignment. A partition that another member still claims goes to no member in this generation. */
  #assign() {
    const members = (this.#joined?.members ?? []).map(({ memberId, metadata }) => {
      const { topics = [], owned = [] } = decodeSubscription(metadata) ?? {};
      return { memberId, topics, claimed: this.#keysOf(owned), assigned: [] as Key[] };
    });
    if (members.length > 0) this.server.assignedVersion = this.server.cluster.version;
    for (const name of new Set(members.flatMap(({ topics }) => topics))) {
      const subscribers = members.filter(({ topics }) => topics.includes(name));
      const { topicId, partitionsCount = 0 } = this.server.cluster.topic(name) ?? {};
      for (let partition = 0; partition < partitionsCount; partition++) {
        const [key, owner] = [`${topicId}/${partition}`, subscribers[partition % subscribers.length]];
        if (members.every((each) => each === owner || !each.claimed.includes(key))) owner?.assigned.push(key);
      }
    }
    return members.map(({ memberId, assigned }) => ({ memberId, assignment: encodeAssignment(this.#named(assigned)) }));
  }

  #named(keys: readonly Key[]): ClassicPartitions {
    return keys.map(parseKey).flatMap(({ topicId, partition }) => {
      const topic = this.server.cluster.topicById(topicId)?.name;
      return topic === undefined ? [] : [{ topic, partitions: [partition] }];
    });
  }

  #keysOf(named: ClassicPartitions): Key[] {
    return named.flatMap(({ topic, partitions }) => {
      const topicId = this.server.cluster.topic(topic)?.topicId;
      return topicId === undefined ? [] : keysOf([{ topicId, partitions }]);
    });
  }

  #onError({ error, memberId }: GroupRejection): void {
    this.#next = 'join';
    if (error === 'member-id-required') this.memberId = memberId ?? '';
    // A generation that has no assignment yet is not stored, so a crash takes it back.
    else if (error === 'illegal-generation') this.abandon();
    // Nor is the new ID of a static member that restarts during a classic rebalance. It is fenced, and must restart again.
    else if (error === 'unknown-member-id' || (error === 'fenced-instance-id' && this.server.crashesCount > 0)) {
      this.onRejected(error);
      this.memberId = '';
    } else this.server.check(error === 'rebalance-in-progress', `${this.memberId} got the fatal error ${error}`);
  }

  protected override onLost(): void {
    if (this.#next === 'sync') this.#next = 'join';
  }

  protected override abandon(): void {
    this.owned = new Set();
    this.#next = 'join';
  }
}
