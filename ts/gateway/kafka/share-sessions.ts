import { failed, ok, type Result } from '@millrace/common/result';
import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import { shareLimits } from '@millrace/protocol/shares';
import { type FetchedShare, partitionKeyOf, type SharedPartition, type ShareMember } from '../../model/groups/share-records.js';
import type { Shares } from '../operations/shares.js';

/** Session epochs that have a special meaning in a request. */
export const shareSessionEpochs = { open: 0, close: -1 } as const;

/** Counts the share sessions of one thread's connections, in partitions. */
export class ShareSessionBudget {
  static readonly max = 250_000;
  used = 0;
}

/** A session itself counts as this many partitions, which covers the longest group ID. */
const sessionCost = 100;
const connectionCostMax = shareLimits.partitionsMax + 10 * sessionCost;
const epochMax = 2 ** 31 - 1;

/** A member's share session with this node. */
export class ShareSession {
  readonly member: ShareMember;
  /** The partitions to fetch. */
  readonly partitions = new Map<string, SharedPartition>();
  /** The partitions that have delivered records. The member may hold some even after it has removed the partition. */
  readonly #delivered = new Map<string, SharedPartition>();
  readonly #shares: Pick<Shares, 'release'>;
  nextEpoch = 1;
  #isEnded = false;

  constructor(member: ShareMember, shares: Pick<Shares, 'release'>) {
    this.member = member;
    this.#shares = shares;
  }

  /**
   * Notes the partitions that have delivered records. If the session has ended during the fetch, those records are released.
   */
  onFetched(fetched: readonly FetchedShare[]): void {
    for (const { topicId, partition, result } of fetched) {
      const key = { topicId, partition };
      if (result.ok && this.#delivered.size < shareLimits.partitionsMax) this.#delivered.set(partitionKeyOf(key), key);
    }
    if (this.#isEnded) this.end(() => undefined);
  }

  /** Releases the records that the member still holds. */
  end(done: () => void): void {
    const partitions = [...new Map([...this.partitions, ...this.#delivered]).values()];
    this.#isEnded = true;
    this.partitions.clear();
    this.#delivered.clear();
    this.#shares.release(this.member, partitions, done);
  }
}

interface SessionChanges {
  readonly added: readonly SharedPartition[];
  readonly forgotten: readonly SharedPartition[];
}

/** The share sessions of one connection, usually at most one. As in Kafka, they end with the connection. */
export class ShareSessions {
  readonly #shares: Pick<Shares, 'release'>;
  readonly #budget: ShareSessionBudget;
  /** A session that is being closed is no longer here. */
  #sessions: ShareSession[] = [];
  #cost = 0;

  constructor(shares: Pick<Shares, 'release'>, budget: ShareSessionBudget) {
    this.#shares = shares;
    this.#budget = budget;
  }

  /**
   * Opens or advances a session, or returns a Kafka error code. Only a ShareFetch request has `changes`, and only it can open
   * a session. After the epoch that closes a session, the caller must end it.
   */
  resolve(member: ShareMember, epoch: number, changes?: SessionChanges): Result<ShareSession, number> {
    const found = this.#sessions.find(({ member: own }) => own.groupId === member.groupId && own.memberId === member.memberId);
    if (epoch === shareSessionEpochs.open) return changes === undefined ? invalidEpoch : this.#open(found, member, changes);
    if (found === undefined) return failed(kafkaErrors.SHARE_SESSION_NOT_FOUND.code);
    if (epoch === shareSessionEpochs.close) {
      this.#remove(found);
      return ok(found);
    }
    if (epoch !== found.nextEpoch) return invalidEpoch;
    found.nextEpoch = epoch === epochMax ? 1 : epoch + 1;
    return changes === undefined ? ok(found) : this.#change(found, changes);
  }

  close(): void {
    for (const session of this.#sessions) this.#end(session);
  }

  /** A member that opens its session again keeps its locks. */
  #open(found: ShareSession | undefined, member: ShareMember, { added }: SessionChanges): Result<ShareSession, number> {
    const session = found ?? new ShareSession(member, this.#shares);
    if (found === undefined) this.#sessions.push(session);
    session.partitions.clear();
    session.nextEpoch = 1;
    return this.#change(session, { added, forgotten: [] });
  }

  #change(session: ShareSession, { added, forgotten }: SessionChanges): Result<ShareSession, number> {
    const { partitions } = session;
    for (const { topicId, partition } of added) partitions.set(partitionKeyOf({ topicId, partition }), { topicId, partition });
    for (const each of forgotten) partitions.delete(partitionKeyOf(each));
    const costBefore = this.#cost;
    this.#account();
    if (this.#cost <= costBefore || (this.#cost <= connectionCostMax && this.#budget.used <= ShareSessionBudget.max))
      return ok(session);
    partitions.clear();
    this.#end(session);
    return failed(kafkaErrors.SHARE_SESSION_LIMIT_REACHED.code);
  }

  #end(session: ShareSession): void {
    this.#remove(session);
    session.end(() => undefined);
  }

  #remove(session: ShareSession): void {
    this.#sessions = this.#sessions.filter((each) => each !== session);
    this.#account();
  }

  #account(): void {
    const cost = this.#sessions.reduce((sum, { partitions }) => sum + sessionCost + partitions.size, 0);
    this.#budget.used += cost - this.#cost;
    this.#cost = cost;
  }
}

const invalidEpoch = failed(kafkaErrors.INVALID_SHARE_SESSION_EPOCH.code);
