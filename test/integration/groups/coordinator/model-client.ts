import type { TopicId } from '@millrace/protocol/ids';
import type { Subscription } from '../../../../ts/coordinator/groups/modern/state.js';
import type { GroupError } from '../../../../ts/model/groups/group-errors.js';
import type { TopicPartitions } from '../../../../ts/model/groups/group-members.js';
import type { GroupOperation, GroupOperations, GroupResponse } from '../../../../ts/model/groups/group-requests.js';
import type { LoggedGroup } from './logged-group.js';

export const sessionTimeoutMs = 10_000;
/** Longer than any run. A member that exceeds it is removed while it still uses its partitions. */
export const rebalanceTimeoutMs = 3_600_000;

/** A partition, as `TOPIC_ID/NUMBER`. */
export type Key = string;

export function keysOf(topics: readonly TopicPartitions[]): Key[] {
  return topics.flatMap(({ topicId, partitions }) => partitions.map((partition) => `${topicId}/${partition}`));
}

export function parseKey(key: Key): { readonly topicId: TopicId; readonly partition: number } {
  const [topicId, partition] = key.split('/');
  return { topicId: topicId as TopicId, partition: Number(partition) };
}

/**
 * One process that follows a group protocol correctly, with one request at a time. It uses its partitions until it gives them up
 * or its lease ends: the session timeout, counted from when it sent its last successful request.
 */
export abstract class ModelClient {
  protected readonly server: LoggedGroup;
  readonly instanceId: string | undefined;
  subscription: Subscription;
  memberId = '';
  /** The member epoch or the generation. */
  epoch = 0;
  owned: ReadonlySet<Key> = new Set();
  #leaseEndMs = Number.POSITIVE_INFINITY;
  #request: { readonly crashesCount: number; handleResponse?: () => void } | undefined;

  constructor(server: LoggedGroup, instanceId: string | undefined, subscription: Subscription) {
    this.server = server;
    this.instanceId = instanceId;
    this.subscription = subscription;
  }

  /** Handles a response that has arrived, or sends the next request. A slow client puts off its revocations. */
  go(isSlow: boolean): void {
    const request = this.#request;
    if (request === undefined) this.sendNext(isSlow);
    else if (request.handleResponse !== undefined) {
      this.#request = undefined;
      request.handleResponse();
      this.checkLease();
    } else if (request.crashesCount !== this.server.crashesCount) this.loseResponse();
  }

  loseResponse(): void {
    if (this.#request !== undefined) this.onLost();
    this.#request = undefined;
  }

  checkLease(): void {
    if (this.server.nowMs < this.#leaseEndMs) return;
    this.#leaseEndMs = Number.POSITIVE_INFINITY;
    this.#request = undefined;
    this.abandon();
  }

  abstract leave(): void;
  protected abstract sendNext(isSlow: boolean): void;
  protected abstract onLost(): void;
  /** Drops all partitions and prepares to join again. */
  protected abstract abandon(): void;

  protected request<V extends GroupOperation>(
    operation: V,
    request: Omit<GroupOperations[V]['request'], 'groupId'>,
    handle: (response: GroupResponse<V>) => void,
  ): void {
    const { nowMs: sentAtMs, crashesCount } = this.server;
    const sent: { readonly crashesCount: number; handleResponse?: () => void } = { crashesCount };
    this.#request = sent;
    this.server.send(operation, request, (response) => {
      sent.handleResponse = () => {
        if (response.ok) this.#leaseEndMs = sentAtMs + sessionTimeoutMs;
        handle(response);
      };
    });
  }

  /** The coordinator has no reason to reject a member whose lease is running. */
  protected onRejected(error: GroupError): void {
    this.server.check(this.owned.size === 0, `${this.memberId} got ${error} while it owned partitions`);
    this.abandon();
  }
}
