import type { GroupSettings } from '../../../../ts/coordinator/groups/machine/settings.js';
import type { ConsumerHeartbeat } from '../../../../ts/model/groups/group-members.js';
import { expectOk, type PendingResponse, Scenario } from './scenario.js';

type Fields = Partial<Omit<ConsumerHeartbeat, 'groupId'>>;

/** A scenario whose cluster has the topic `orders`, with four partitions. */
export function withOrders(settings: Partial<GroupSettings> = {}): Scenario {
  const scenario = new Scenario(settings);
  scenario.cluster.onChange(() => scenario.apply({ kind: 'cluster-changed' }));
  scenario.cluster.setTopic('orders', 4);
  return scenario;
}

/** A member of a consumer group that reads `orders`. It reports its last assignment as owned, and so revokes at once. */
export class ScenarioConsumer {
  readonly #scenario: Scenario;
  readonly #fields: Fields;
  readonly memberId: string;
  epoch = 0;
  owned: NonNullable<ConsumerHeartbeat['owned']> = [];

  constructor(scenario: Scenario, memberId: string, fields: Fields = {}) {
    this.#scenario = scenario;
    this.memberId = memberId;
    this.#fields = fields;
  }

  get partitions(): readonly number[] {
    return this.owned.flatMap(({ partitions }) => partitions);
  }

  /** Sends a full heartbeat, and ignores the response. */
  send(fields: Fields = {}): PendingResponse<'consumerHeartbeat'> {
    const { memberId, epoch: memberEpoch, owned } = this;
    const request = {
      memberId,
      memberEpoch,
      owned,
      clientId: 'c',
      clientHost: '/h',
      rebalanceTimeoutMs: 20_000,
      topics: ['orders'],
    };
    return this.#scenario.send('consumerHeartbeat', { ...request, ...this.#fields, ...fields });
  }

  /** Sends a full heartbeat, and adopts the response. */
  heartbeat(fields: Fields = {}): this {
    const { memberEpoch, assignment = [] } = expectOk(this.send(fields));
    this.epoch = memberEpoch;
    this.owned = assignment;
    return this;
  }

  commit(partition: number, more: object = {}): PendingResponse<'commit'> {
    const topics = [{ topic: 'orders', partitions: [{ partition, offset: 1, metadata: '' }] }];
    const claim = { memberId: this.memberId, generationId: this.epoch };
    return this.#scenario.send('commit', { ...claim, supportsGroupIdNotFound: true, topics, ...more });
  }
}

export function reconcile(...members: readonly ScenarioConsumer[]): void {
  for (let round = 0; round < 3; round++) for (const member of members) member.heartbeat();
}
