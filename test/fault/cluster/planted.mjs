// A transactional client that misbehaves in ways that look like faults of the cluster. It shows that each check can fail.
import { setTimeout as sleep } from 'node:timers/promises';
import { table } from '../../support/transactions/workload.mjs';

/** @typedef {import('../../support/transactions/transactors.mjs').Write} Write */
/** @typedef {import('../../support/transactions/workload.mjs').Transactor} Transactor */

/** Long enough for transactions of different clients to read from each other. */
const pollDelayMs = 400;

/** Losing these tears a transaction, loses the values of a key, and keeps deleted keys. @param {Write} write */
const isDropped = ({ key, value }) => value === null || value.endsWith('/1') || key?.endsWith('.-7') === true;

/** @param {() => Transactor} open @returns {Promise<Transactor>} */
export async function withPlantedFaults(open) {
  const transactor = open();
  // Left open for longer than the campaign waits. It is in the offsets topic, where it holds back no record.
  await transactor.call('init', { id: `hanging-${Math.random()}`, timeoutMs: 600_000 });
  await transactor.call('begin');
  await transactor.call('sendOffset', { group: 'hanging', topic: table.topic, offset: 0 });
  return {
    get hasExited() {
      return transactor.hasExited;
    },
    kill: () => transactor.kill(),
    async call(name, /** @type {any} */ args) {
      if (name === 'assign') return transactor.call(name, { ...args, isolation: 'read_uncommitted' });
      if (name === 'send')
        return transactor.call(name, { writes: args.writes.filter((/** @type {Write} */ one) => !isDropped(one)) });
      if (name === 'poll') await sleep(pollDelayMs);
      return transactor.call(name, args);
    },
  };
}
