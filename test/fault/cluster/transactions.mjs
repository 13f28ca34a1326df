// The campaign's transactional clients, and the checks of their topics in the data directories of the stopped nodes.
import { appendFileSync } from 'node:fs';
import { join } from 'node:path';
import { TransactionLoad } from '../../support/transactions/load.mjs';
import { table } from '../../support/transactions/workload.mjs';
import { monotonicMs } from './built.mjs';
import { replay } from './compacted.mjs';
import { withPlantedFaults } from './planted.mjs';

/**
 * @typedef {Awaited<ReturnType<typeof import('../../support/transactions/transactors.mjs').installTransactor>>} StartTransactor
 */
/** @typedef {ReadonlyMap<import('./options.mjs').Library, StartTransactor>} Transactors */

export class Transactions {
  #directory;
  #options;
  #report;

  /** @param {string} directory @param {import('./options.mjs').Options} options @param {import('./report.mjs').Report} report */
  constructor(directory, options, report) {
    this.#directory = directory;
    this.#options = options;
    this.#report = report;
    this.load = new TransactionLoad(report.onViolation, (text) => this.#log(`${text}\n`));
  }

  /**
   * @param {import('../../support/transactions/load.mjs').Client} client
   * @param {Transactors} transactors
   * @param {import('./access.mjs').Access} access
   */
  start(client, transactors, access) {
    const { seconds, seed, plantsFaults } = this.#options;
    const clients = [...transactors].map(([name, start]) => {
      const [addresses, login] = [access.addressesFor(name).join(','), access.loginFor(name)];
      const open = () => start(addresses, { login, secondsMax: seconds + 600, onLog: (text) => this.#log(`${name}: ${text}`) });
      return [name, plantsFaults ? () => withPlantedFaults(open) : open];
    });
    return this.load.start(client, Object.fromEntries(clients), seed);
  }

  /**
   * Compaction makes replicas differ in bytes, so each is replayed by itself. A client reads only the leader.
   * @param {(name: string) => readonly import('./replicas.mjs').Replica[]} replicasOf
   */
  checkReplicas(replicasOf) {
    const partitions = Array.from({ length: table.partitions }, (_, partition) => replicasOf(`${table.topic}-${partition}`));
    let [storedCount, writtenCount] = [0, 0];
    for (const index of (partitions[0] ?? []).keys()) {
      const replicas = partitions.flatMap((all) => all[index] ?? []);
      const where = `the table on nodes ${replicas.map(({ nodeId }) => nodeId)}`;
      const replayed = replicas.map(({ batches }) => replay(batches));
      for (const offset of replayed.flatMap(({ openOffsets }) => openOffsets))
        this.#report.onViolation('hanging-transaction', `${where} has no marker for offset ${offset}`);
      this.load.checkTable(
        where,
        replayed.flatMap(({ committed }) => committed),
      );
      for (const { batches } of replicas) {
        storedCount += batches.reduce((sum, { recordsCount }) => sum + recordsCount, 0);
        writtenCount += batches.at(-1)?.end ?? 0;
      }
    }
    this.#report.print(`compaction removed ${writtenCount - storedCount} of the ${writtenCount} records in the table's replicas`);
  }

  printSummary() {
    const { history } = this.load;
    const outcomes = `${history.countOf('committed')} committed, ${history.countOf('aborted')} aborted`;
    console.log(`transactions: ${outcomes}, ${history.countOf('open')} abandoned, ${history.countOf('committing')} unknown`);
  }

  /** @param {string} text */
  #log(text) {
    appendFileSync(join(this.#directory, 'transactions.log'), `${monotonicMs()} ${text}`);
  }
}
