/** Counts the members that the share partitions of one shard remember, once per partition. */
export interface AdmissionsTotal {
  count: number;
}

/**
 * The members that have recently used one share partition.
 *
 * The coordinator does not announce that a group was reset or deleted. Both need an empty group, so a member that the share
 * partition has not seen gets records only after the coordinator has accepted a write of the partition's state, which it would
 * reject after a reset. The member is then *admitted*. That write also stores the session timeout of an *SDK worker*, a member
 * that uses Millrace's own client, for the next leader.
 */
export class Admissions {
  readonly #total: AdmissionsTotal;
  readonly #members = new Map<string, { isAdmitted: boolean; isActive: boolean; readonly sessionTimeoutMs: number }>();

  constructor(total: AdmissionsTotal) {
    this.#total = total;
  }

  get memberIds(): readonly string[] {
    return [...this.#members.keys()];
  }

  /** 0 if no member is an SDK worker. */
  get sessionTimeoutMsMax(): number {
    return [...this.#members.values()].reduce((max, { sessionTimeoutMs }) => Math.max(max, sessionTimeoutMs), 0);
  }

  has(memberId: string): boolean {
    return this.#members.has(memberId);
  }

  isAdmitted(memberId: string): boolean {
    return this.#members.get(memberId)?.isAdmitted === true;
  }

  /** Notes that the member is active, and returns whether it has to be admitted. */
  touch(memberId: string, sessionTimeoutMs = 0): boolean {
    const member = this.#members.get(memberId);
    if (member !== undefined && sessionTimeoutMs <= member.sessionTimeoutMs) {
      member.isActive = true;
      return false;
    }
    if (member === undefined) this.#total.count += 1;
    this.#members.set(memberId, { isAdmitted: false, isActive: true, sessionTimeoutMs });
    return true;
  }

  /** Returns a function that admits these members. It does not admit one that was removed and has returned meanwhile. */
  prepare(memberIds: readonly string[]): () => void {
    const members = memberIds.flatMap((memberId) => this.#members.get(memberId) ?? []);
    return () => {
      for (const member of members) member.isAdmitted = true;
    };
  }

  remove(memberId: string): void {
    if (this.#members.delete(memberId)) this.#total.count -= 1;
  }

  /** Removes the members that have not been active since the last call. */
  removeIdle(): void {
    for (const [memberId, member] of this.#members) {
      if (member.isActive) member.isActive = false;
      else this.remove(memberId);
    }
  }

  clear(): void {
    this.#total.count -= this.#members.size;
    this.#members.clear();
  }
}
