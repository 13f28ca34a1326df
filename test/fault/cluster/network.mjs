// The campaign's private network: one namespace per node, all on a bridge in the campaign's own namespace, where the clients
// run. Packets are filtered as they arrive, so a sender learns nothing from its own kernel.
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { promisify } from 'node:util';

const run = promisify(execFile);

/** The host of the clients. Every other host is identified by its node ID. */
export const clientHost = 0;
const ports = { kafka: 9092, gateway: 9080, peer: 9070 };

/**
 * Blocks packets in one direction. `drop` loses all of them. `drop-dialled` loses only those of the peer connections that
 * `from` has dialled. `drop-large` loses only those above 1200 bytes, as a wrong MTU does, so heartbeats still pass.
 * `drop-some` loses one in a hundred. `refuse` responds with TCP resets, as if the process were dead.
 * @typedef {{ from: number, to: number, how: 'drop' | 'drop-dialled' | 'drop-large' | 'drop-some' | 'refuse' }} Block
 */

const actions = {
  drop: 'drop',
  'drop-dialled': `tcp dport ${ports.peer} drop`,
  'drop-large': 'meta length gt 1200 drop',
  'drop-some': 'numgen random mod 100 == 0 drop',
  refuse: 'meta l4proto tcp reject with tcp reset',
};

/** @param {number} host */
export function ipOf(host) {
  return `10.77.0.${100 + host}`;
}

/** @param {number} nodeId @param {keyof typeof ports} service */
export function addressOf(nodeId, service) {
  return `${ipOf(nodeId)}:${ports[service]}`;
}

/** @param {readonly number[]} senders @param {readonly number[]} receivers @param {Block['how']} how */
export function towards(senders, receivers, how) {
  return senders.flatMap((from) => receivers.map((to) => ({ from, to, how })));
}

/** @param {readonly number[]} some @param {readonly number[]} others @param {Block['how']} how */
export function between(some, others, how) {
  return [...towards(some, others, how), ...towards(others, some, how)];
}

export class Network {
  /**
   * For each node, the process that keeps its namespace alive across restarts.
   * @type {Map<number, number | undefined>}
   */
  #holders = new Map();
  #tablesCount = 0;

  /** @param {readonly number[]} nodeIds */
  async create(nodeIds) {
    await this.#shell(clientHost, 'ip link add hub type bridge', ...configure('hub', clientHost));
    for (const nodeId of nodeIds) {
      const holder = spawn('unshare', ['--net', 'sh', '-c', 'echo; exec cat'], { stdio: ['pipe', 'pipe', 'inherit'] });
      await once(holder.stdout, 'readable');
      this.#holders.set(nodeId, holder.pid);
      const link = `node${nodeId}`;
      await this.#shell(clientHost, `ip link add ${link} up master hub type veth peer name eth0 netns ${holder.pid}`);
      await this.#shell(nodeId, ...configure('eth0', nodeId));
    }
  }

  /**
   * Returns the program and arguments that run a command on a host. The command keeps the process ID.
   * @param {number} host @param {readonly string[]} command
   * @returns {[string, string[]]}
   */
  commandOn(host, command) {
    return ['nsenter', [`--net=/proc/${host === clientHost ? process.pid : this.#holders.get(host)}/ns/net`, ...command]];
  }

  /**
   * Applies the blocks, and returns a function that removes them. Blocks of different calls are independent.
   * @param {readonly Block[]} blocks
   */
  async block(blocks) {
    this.#tablesCount += 1;
    const table = `table inet fault${this.#tablesCount}`;
    const receivers = [...new Set(blocks.map(({ to }) => to))];
    const onReceivers = async (/** @type {(host: number) => string} */ script) => {
      await Promise.all(receivers.map((host) => run(...this.commandOn(host, ['nft', script(host)]))));
    };
    await onReceivers((host) => {
      const rules = blocks.filter(({ to }) => to === host).map(({ from, how }) => `ip saddr ${ipOf(from)} ${actions[how]};`);
      return `${table} { chain input { type filter hook input priority 0; ${rules.join(' ')} }; }`;
    });
    return () => onReceivers(() => `delete ${table}`);
  }

  /** @param {number} host @param {readonly string[]} commands */
  async #shell(host, ...commands) {
    await run(...this.commandOn(host, ['sh', '-ec', commands.join('\n')]));
  }
}

/** @param {string} link @param {number} host */
function configure(link, host) {
  return [`ip address add ${ipOf(host)}/24 dev ${link}`, `ip link set ${link} up`, 'ip link set lo up'];
}
