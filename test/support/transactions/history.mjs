// Checks the transactions of workload.mjs, as they happen and against the final logs. One process observes all clients, so
// the order of calls is the order in real time. The numbers are those of the anomalies in docs/internals/testing.md.
//
// ```
//    5  aborted-read               a committed reader received a record whose transaction had not asked to commit
//    6  circular-information-flow  transactions read each other's records
//    7  torn-transaction           only some of a transaction's records, or its records but not its offset, are committed
//    1  lost-write                 none of the records of a committed transaction are there
//    3  duplicate                  a record is committed twice
//   10  inconsistent-read          a committed reader did not receive the committed records in their order
//       lost-last-value            a key of the compacted topic lacks its last committed value
//       resurrected-key            a key has a value although it was deleted, or never committed
// ```

/** @typedef {(kind: string, description: string) => void} OnViolation */

/**
 * @typedef {object} Transaction
 * @property {string} id CLIENT:NUMBER. A transaction commits its number as its client's consumed offset.
 * @property {string} client
 * @property {number} number
 * @property {'open' | 'committing' | 'committed' | 'aborted'} state It stays `committing` if the outcome is unknown.
 * @property {number} begunMs
 * @property {readonly string[]} values Its records in the plain topic, each ID/INDEX.
 * @property {ReadonlyMap<string, string | null>} changes Its records in the compacted topic. Each key has only one client.
 */

/** The committed values of each partition of the plain topic. @typedef {readonly (readonly string[])[]} Logs */

export class TransactionHistory {
  #report;
  /** In the order in which they began. @type {Map<string, Transaction>} */
  #transactions = new Map();
  /** The transactions whose records each transaction has read. @type {Map<Transaction, Set<Transaction>>} */
  #sources = new Map();
  /** What each reader has received from each partition. @type {Map<string, string[][]>} */
  #reads = new Map();
  /**
   * Offsets that a client fetched when its transactions up to `last` had ended. @type {{ last: Transaction, offset: number }[]}
   */
  #offsets = [];

  /** @param {OnViolation} report */
  constructor(report) {
    this.#report = report;
  }

  /** @param {Transaction} transaction Its owner keeps its state up to date. */
  onBegin(transaction) {
    this.#transactions.set(transaction.id, transaction);
  }

  /** @param {string} reader @param {{ partition: number, value: string }} record @param {Transaction} [within] */
  onRead(reader, { partition, value }, within) {
    const reads = this.#reads.get(reader) ?? [];
    this.#reads.set(reader, reads);
    reads[partition] ??= [];
    reads[partition].push(value);
    const source = this.sourceOf(value);
    if (source?.state !== 'committing' && source?.state !== 'committed')
      this.#report('aborted-read', `${reader} read ${value}, whose transaction is ${source?.state ?? 'unknown'}`);
    if (within !== undefined && source !== undefined && source !== within)
      this.#sources.set(within, (this.#sources.get(within) ?? new Set()).add(source));
  }

  /** @param {Transaction} last @param {number} offset */
  onOffsetFetched(last, offset) {
    this.#offsets.push({ last, offset });
  }

  /** @param {string} value */
  sourceOf(value) {
    return this.#transactions.get(value.slice(0, value.indexOf('/')));
  }

  /** @param {Transaction['state']} state */
  countOf(state) {
    return [...this.#transactions.values()].filter((transaction) => transaction.state === state).length;
  }

  /** Describes a partition that a reader has not read to its end. @param {string} reader @param {Logs} logs */
  findUnread(reader, logs) {
    const counts = logs.map((_, partition) => this.#reads.get(reader)?.[partition]?.length ?? 0);
    const late = logs.findIndex((log, partition) => (counts[partition] ?? 0) < log.length);
    return late < 0 ? undefined : `${reader} has read ${counts[late]} of ${logs[late]?.length} records of partition ${late}`;
  }

  /** @param {Logs} logs */
  checkLogs(logs) {
    const stored = this.#storedIn(logs);
    for (const transaction of this.#transactions.values()) this.#checkAtomicity(transaction, stored.get(transaction) ?? []);
    this.#checkOffsets(stored);
    this.#checkReaders(logs);
    const cycle = findCycle(this.#sources);
    if (cycle !== undefined) this.#report('circular-information-flow', cycle.map(({ id }) => id).join(' read from '));
  }

  /**
   * @param {string} where Names the reader or the replica.
   * @param {ReadonlyMap<string, string | null>} table The latest committed value of each key of the compacted topic.
   * @param {Logs} logs They show which of the transactions with an unknown outcome were committed.
   */
  checkTable(where, table, logs) {
    const stored = this.#storedIn(logs);
    const committed = [...this.#transactions.values()].filter((one) => one.state === 'committed' || stored.has(one));
    const expected = new Map(committed.flatMap(({ changes }) => [...changes]));
    for (const key of new Set([...expected.keys(), ...table.keys()])) {
      const [wanted, found] = [expected.get(key) ?? null, table.get(key) ?? null];
      if (wanted === found) continue;
      if (wanted === null) this.#report('resurrected-key', `${where} has ${key} = ${found}, which must not exist`);
      else this.#report('lost-last-value', `${where} has ${key} = ${found} instead of ${wanted}`);
    }
  }

  /** @param {Logs} logs */
  #storedIn(logs) {
    /** @type {Map<Transaction | undefined, string[]>} */
    const stored = new Map();
    for (const value of logs.flat()) {
      const source = this.sourceOf(value);
      stored.set(source, [...(stored.get(source) ?? []), value]);
    }
    return stored;
  }

  /** @param {Transaction} transaction @param {readonly string[]} stored */
  #checkAtomicity({ id, state, values }, stored) {
    const distinctCount = new Set(stored).size;
    if (distinctCount < stored.length) this.#report('duplicate', `${id} has the committed records ${stored}`);
    if (stored.length === 0) {
      if (state === 'committed') this.#report('lost-write', `${id} was committed and is gone`);
    } else if (state === 'open' || state === 'aborted') {
      this.#report('aborted-read', `the final read returned ${stored}, although ${id} never asked to commit`);
    } else if (distinctCount < values.length) {
      this.#report('torn-transaction', `${id} wrote ${values.length} records, and only ${stored} are committed`);
    }
  }

  /** @param {ReadonlyMap<Transaction | undefined, unknown>} stored */
  #checkOffsets(stored) {
    for (const { last, offset } of this.#offsets) {
      let expected = last.number;
      const isCommitted = () => {
        const transaction = this.#transactions.get(`${last.client}:${expected}`);
        return transaction !== undefined && (transaction.state === 'committed' || stored.has(transaction));
      };
      while (expected >= 0 && !isCommitted()) expected -= 1;
      if (offset !== expected)
        this.#report('torn-transaction', `after ${last.id} the consumed offset was ${offset}, but the records say ${expected}`);
    }
  }

  /** @param {Logs} logs */
  #checkReaders(logs) {
    for (const [reader, reads] of this.#reads) {
      reads.forEach((values, partition) => {
        const at = values.findIndex((value, index) => value !== logs[partition]?.[index]);
        if (at >= 0)
          this.#report('inconsistent-read', `${reader} read ${values[at]} instead of ${logs[partition]?.[at] ?? 'nothing'}`);
      });
    }
  }
}

/**
 * Returns a path that ends where it starts, if the graph has one.
 * @template Vertex @param {ReadonlyMap<Vertex, ReadonlySet<Vertex>>} edges
 */
function findCycle(edges) {
  /** @type {Set<Vertex>} */
  const cleared = new Set();
  /** @param {Vertex} vertex @param {readonly Vertex[]} path @returns {readonly Vertex[] | undefined} */
  const visit = (vertex, path) => {
    if (cleared.has(vertex)) return undefined;
    if (path.includes(vertex)) return [...path.slice(path.indexOf(vertex)), vertex];
    for (const next of edges.get(vertex) ?? []) {
      const cycle = visit(next, [...path, vertex]);
      if (cycle !== undefined) return cycle;
    }
    cleared.add(vertex);
    return undefined;
  };
  // Most edges point to earlier vertices, so this order keeps the recursion shallow.
  for (const vertex of edges.keys()) {
    const cycle = visit(vertex, []);
    if (cycle !== undefined) return cycle;
  }
  return undefined;
}
