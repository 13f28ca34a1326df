// Checks what the clients saw, against each other as it arrives and against the final logs at the end. The numbers are those
// of the anomalies in docs/internals/testing.md.
//
// ```
//    1  lost-write            an acknowledged record is not in the log, which continues past its offset
//    2  unseen-write          an acknowledged record lies beyond the end of the log
//    3  duplicate             one value is at two offsets
//    4  inconsistent-offsets  two values were seen at one offset, or a record is not where it was acknowledged
//   10  poll-skip             a consumer, or the group as a whole, jumped over offsets
//   11  nonmonotonic-poll     a consumer went back without a new assignment
//   12  nonmonotonic-send     a producer's later record is stored before an earlier one
//   13  zero-offset           a record was acknowledged with offset 0 and is stored elsewhere
//   14  stuck                 a client makes no progress on a healed cluster
//       read-then-lost        a consumer received a record that the log no longer has
//       lost-commit           a group member resumed before an acknowledged commit
//       client-error          a producer gave up on a record, or a consumer failed
// ```

/** @typedef {import('../../../bench/load/cluster/events.js').WorkloadEvent} WorkloadEvent */
/** @typedef {import('../../../bench/load/cluster/events.js').Read} Read */
/** @typedef {import('../../../bench/load/cluster/events.js').Commit} Commit */
/** @typedef {(kind: string, description: string) => void} OnViolation */

/** The history of all partitions. */
export class History {
  /** @type {Map<string, PartitionHistory>} */
  #partitions;
  #onViolation;
  acksCount = 0;
  readsCount = 0;
  commitsCount = 0;

  /** @param {readonly string[]} partitions @param {OnViolation} onViolation */
  constructor(partitions, onViolation) {
    this.#onViolation = onViolation;
    this.#partitions = new Map(
      partitions.map((name) => [name, new PartitionHistory((kind, text) => onViolation(kind, `${name}: ${text}`))]),
    );
  }

  /** Events of one client must arrive in order. Those of different clients need not. @param {WorkloadEvent} event */
  record(event) {
    switch (event.kind) {
      case 'ack':
        this.acksCount += 1;
        return this.#of(event.partition).onAck(event);
      case 'read':
        this.readsCount += 1;
        return this.#of(event.partition).onRead(event);
      case 'assign':
        return this.#of(event.partition).onAssign(event.client, event.atMs);
      case 'commit':
        if (event.ackedMs >= 0) this.commitsCount += 1;
        return this.#of(event.partition).onCommit(event);
      case 'flushed':
        return undefined;
      default:
        return this.#onViolation('client-error', `${event.client}: ${event.message}`);
    }
  }

  /** Notes an offset that the coordinator has returned. @param {string} name @param {number} offset */
  onFetchedOffset(name, offset) {
    this.#of(name).committed = Math.max(this.#of(name).committed, offset);
  }

  /** For each partition, the offset after the last record that any client has seen. */
  ends() {
    return new Map([...this.#partitions].map(([name, partition]) => [name, partition.end]));
  }

  /**
   * Describes a consumer that has not yet read up to the given ends, or a group that has not committed them.
   * @param {ReadonlyMap<string, number>} ends @param {readonly string[]} consumers @param {boolean} hasGroup
   */
  findLagging(ends, consumers, hasGroup) {
    for (const [name, end] of ends) {
      const partition = this.#of(name);
      const late = consumers.find((consumer) => partition.positionOf(consumer) < end);
      if (late !== undefined) return `consumer ${late} is at ${partition.positionOf(late)} of ${end} in ${name}`;
      if (hasGroup && partition.committed < end) return `the group has committed ${partition.committed} of ${end} in ${name}`;
    }
    return undefined;
  }

  /**
   * The leading values of a partition that the given consumers have read and the group has committed.
   * @param {string} name @param {readonly string[]} consumers
   */
  consumedValues(name, consumers) {
    const partition = this.#of(name);
    return partition.readBelow(Math.min(partition.committed, ...consumers.map((consumer) => partition.positionOf(consumer))));
  }

  /**
   * @param {string} partition
   * @param {readonly string[]} log The partition's final values, by offset.
   */
  checkAgainst(partition, log) {
    this.#of(partition).checkAgainst(log);
  }

  /** @param {string} name */
  #of(name) {
    const partition = this.#partitions.get(name);
    if (partition === undefined) throw new Error(`a client reported the unknown partition ${name}`);
    return partition;
  }
}

/**
 * The offsets that a group member read after one assignment.
 * @typedef {{ client: string, atMs: number, from: number, to: number }} GroupRun
 */

class PartitionHistory {
  #report;
  /** The offset of each acknowledged value. @type {Map<string, number>} */
  #acked = new Map();
  /** The first value that a consumer received at each offset. @type {string[]} */
  #read = [];
  /** The next offset that each consumer must receive. @type {Map<string, number>} */
  #positions = new Map();
  /** When each group member was assigned this partition, until it reads from it. @type {Map<string, number>} */
  #assignedAtMs = new Map();
  /** @type {GroupRun[]} */
  #groupRuns = [];
  /** @type {Map<string, GroupRun>} */
  #currentRuns = new Map();
  /** @type {Commit[]} */
  #commits = [];
  end = 0;
  committed = 0;

  /** @param {OnViolation} report */
  constructor(report) {
    this.#report = report;
  }

  /** @param {string} consumer */
  positionOf(consumer) {
    return this.#positions.get(consumer) ?? 0;
  }

  /** @param {number} offset */
  readBelow(offset) {
    return this.#read.slice(0, offset);
  }

  /** @param {{ offset: number, value: string }} ack */
  onAck({ offset, value }) {
    this.#acked.set(value, offset);
    this.end = Math.max(this.end, offset + 1);
  }

  /** @param {string} client @param {number} atMs */
  onAssign(client, atMs) {
    this.#assignedAtMs.set(client, atMs);
  }

  /** @param {Commit} commit */
  onCommit(commit) {
    this.#commits.push(commit);
    if (commit.ackedMs >= 0) this.committed = Math.max(this.committed, commit.offset);
  }

  /** @param {Read} read */
  onRead({ client, offset, value }) {
    const atMs = this.#assignedAtMs.get(client);
    const expected = atMs === undefined ? this.positionOf(client) : offset;
    if (offset !== expected)
      this.#report(offset > expected ? 'poll-skip' : 'nonmonotonic-poll', `${client} read ${offset} instead of ${expected}`);
    this.#positions.set(client, offset + 1);
    this.#assignedAtMs.delete(client);
    const run = atMs === undefined ? this.#currentRuns.get(client) : this.#startRun({ client, atMs, from: offset, to: offset });
    if (run !== undefined) run.to = offset + 1;

    this.end = Math.max(this.end, offset + 1);
    this.#read[offset] ??= value;
    if (this.#read[offset] !== value)
      this.#report('inconsistent-offsets', `${client} read ${value} at ${offset}, where ${this.#read[offset]} was read before`);
  }

  /** @param {readonly string[]} log */
  checkAgainst(log) {
    this.#checkAcks(log, this.#checkOrder(log));
    this.#read.forEach((value, offset) => {
      if (log[offset] !== value)
        this.#report('read-then-lost', `${value} was read at ${offset}, where the log has ${log[offset] ?? 'ended'}`);
    });
    this.#checkGroup();
  }

  /** @param {GroupRun} run */
  #startRun(run) {
    this.#groupRuns.push(run);
    this.#currentRuns.set(run.client, run);
    return run;
  }

  /** Returns the offset of each value. @param {readonly string[]} log */
  #checkOrder(log) {
    /** @type {Map<string, number>} */
    const offsets = new Map();
    /** @type {Map<string, number>} */
    const sequences = new Map();
    for (const [offset, value] of log.entries()) {
      const [producer = '', sequence] = value.split(':');
      const previous = sequences.get(producer) ?? -1;
      const earlier = offsets.get(value);
      if (earlier !== undefined) {
        this.#report('duplicate', `${value} is at ${earlier} and at ${offset}`);
        offsets.set(value, offset);
        continue;
      }
      if (!(Number(sequence) > previous))
        this.#report('nonmonotonic-send', `${value} at ${offset} follows ${producer}:${previous}`);
      offsets.set(value, offset);
      sequences.set(producer, Number(sequence));
    }
    return offsets;
  }

  /** @param {readonly string[]} log @param {ReadonlyMap<string, number>} offsets */
  #checkAcks(log, offsets) {
    for (const [value, acked] of this.#acked) {
      const stored = offsets.get(value);
      if (stored === undefined)
        this.#report(acked < log.length ? 'lost-write' : 'unseen-write', `${value} was acknowledged at ${acked} and is gone`);
      else if (acked >= 0 && log[acked] !== value)
        this.#report(
          acked === 0 ? 'zero-offset' : 'inconsistent-offsets',
          `${value} was acknowledged at ${acked} but is at ${stored}`,
        );
    }
  }

  #checkGroup() {
    let covered = 0;
    for (const { client, atMs, from, to } of this.#groupRuns.toSorted((a, b) => a.from - b.from)) {
      if (from > covered) this.#report('poll-skip', `${client} resumed at ${from}, but no member read ${covered}`);
      covered = Math.max(covered, to);
      const floor = this.#committedAtLeast(atMs);
      if (from < floor) this.#report('lost-commit', `${client} resumed at ${from} after ${floor} was committed`);
    }
  }

  /**
   * The lowest offset that the group can hold at a time. That is the last acknowledged commit, unless a lower one may have
   * replaced it: one that was sent later, or while it was in flight.
   * @param {number} atMs
   */
  #committedAtLeast(atMs) {
    const acked = this.#commits.filter(({ ackedMs }) => ackedMs >= 0 && ackedMs < atMs);
    const lastSentMs = acked.reduce((latest, { sentMs }) => Math.max(latest, sentMs), -1);
    if (lastSentMs < 0) return 0;
    const possible = this.#commits.filter(({ sentMs, ackedMs }) => Math.max(sentMs, ackedMs) >= lastSentMs);
    return possible.reduce((lowest, { offset }) => Math.min(lowest, offset), Number.POSITIVE_INFINITY);
  }
}
