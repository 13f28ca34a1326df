import type { Subscription } from '../../../../ts/coordinator/groups/modern/state.js';
import { type HeartbeatResult, type ModernGroupType, memberEpochs } from '../../../../ts/model/groups/group-members.js';
import type { LoggedGroup } from './logged-group.js';
import { type Key, keysOf, ModelClient, parseKey, rebalanceTimeoutMs } from './model-client.js';

export interface ConsumerOptions {
  readonly type: ModernGroupType;
  readonly memberId: string;
  readonly instanceId: string | undefined;
  readonly assignor: string | undefined;
}

/**
 * A member of a consumer group or a share group. Like Java's, it sends only the fields that have changed, and all of them after
 * a lost response. Like a gateway, it keeps a long poll between heartbeats.
 */
export class ModelConsumer extends ModelClient {
  readonly #options: ConsumerOptions;
  #assigned: ReadonlySet<Key> = new Set();
  /** What the coordinator is known to have received. */
  #sent: { readonly subscription: Subscription; readonly owned: ReadonlySet<Key> } | undefined;
  #poll: { readonly crashesCount: number; isPending: boolean } | undefined;

  constructor(server: LoggedGroup, options: ConsumerOptions, subscription: Subscription) {
    super(server, options.instanceId, subscription);
    this.#options = options;
    this.memberId = options.memberId;
  }

  get #operation() {
    return this.#options.type === 'share' ? 'shareHeartbeat' : 'consumerHeartbeat';
  }

  get #identity() {
    return { memberId: this.memberId, instanceId: this.instanceId, clientId: 'c', clientHost: '/h' };
  }

  override leave(): void {
    const memberEpoch = this.instanceId === undefined ? memberEpochs.leave : memberEpochs.leaveTemporarily;
    this.server.send(this.#operation, { ...this.#identity, memberEpoch });
  }

  protected override sendNext(isSlow: boolean): void {
    if (!isSlow && this.owned.size > this.#assigned.size) this.owned = this.#assigned;
    const { subscription, owned, server } = this;
    const before = this.#sent;
    const { type, assignor } = this.#options;
    const [isSubscriptionKnown, isOwnedKnown] = [before?.subscription === subscription, before?.owned === owned];
    const ownedList = Array.from(owned, parseKey).map(({ topicId, partition }) => ({ topicId, partitions: [partition] }));
    const request = {
      ...this.#identity,
      memberEpoch: this.epoch,
      ...(!isSubscriptionKnown && { topics: subscription.topics }),
      ...(type === 'consumer' && {
        ...(!isSubscriptionKnown && { regex: subscription.regex ?? '' }),
        ...(!isOwnedKnown && { owned: ownedList }),
        ...(before === undefined && { rebalanceTimeoutMs, assignor }),
      }),
    };
    const poll = this.#poll;
    const expectsNoChange = poll?.isPending && poll.crashesCount === server.crashesCount && isSubscriptionKnown && isOwnedKnown;
    this.#poll = undefined;
    this.request(this.#operation, request, (response) => {
      if (!response.ok) return this.onRejected(response.error.error);
      const isChanged = response.value.memberEpoch !== this.epoch || response.value.assignment !== undefined;
      server.check(!(expectsNoChange && isChanged), `the poll of ${this.memberId} missed a change`);
      this.#sent = { subscription, owned };
      this.#accept(response.value);
    });
  }

  #accept({ memberId, memberEpoch, assignment }: HeartbeatResult): void {
    this.server.check(memberEpoch >= Math.max(this.epoch, 1), `${memberId} went from epoch ${this.epoch} to ${memberEpoch}`);
    this.epoch = memberEpoch;
    if (assignment !== undefined) {
      this.#assigned = new Set(keysOf(assignment));
      this.owned = new Set([...this.owned, ...this.#assigned]);
    }
    const poll = { crashesCount: this.server.crashesCount, isPending: true };
    this.#poll = poll;
    this.server.send('awaitChange', { memberId, memberEpoch, waitMs: 5_000 }, () => {
      poll.isPending = false;
    });
  }

  protected override onLost(): void {
    this.#sent = undefined;
  }

  protected override abandon(): void {
    this.epoch = memberEpochs.join;
    this.owned = new Set();
    this.#assigned = this.owned;
    this.#sent = undefined;
  }
}
