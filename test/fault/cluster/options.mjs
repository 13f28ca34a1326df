import { resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { faultGroups, faultKinds, hasFaultsOf, plantedLoss } from './schedule.mjs';

/** @typedef {import('./schedule.mjs').FaultKind} FaultKind */
/** @typedef {import('../../../bench/load/cluster/workload.js').Library} Library */
/** @typedef {Exclude<ReturnType<typeof parseOptions>, string>} Options */

/** @type {readonly Library[]} */
const libraries = ['sdk', 'java', 'librdkafka'];

/** `seconds` only limits the lifetime of the clients and sizes the disks. */
const acceptanceCluster = { nodesCount: 7, votersCount: 3, drivesCount: 2, isSecure: true, faults: [], seconds: 1200 };

const usage = `usage: npm run sim -- --target cluster [OPTIONS]

  --seed S          chooses the schedule of faults
  --seconds N       how long to inject faults
  --nodes N         3 or 5 (default: 3)
  --shards N        shards per node (default: 2, and 3 on every second node)
  --drives N        drives per node, which are drained in turn during the faults; the group drive needs at least 2 (default: 1)
  --secure          TLS, logins and ACLs, on nodes from millrace init --secure
  --faults KIND,…   kinds, or groups of them (default: all)
${Object.entries(faultGroups)
  .map(([group, kinds]) => `                      ${group}: ${kinds.join(', ')}`)
  .join('\n')}
  --faults none     saturate every core instead, and fail on any election or fencing
  --faults ${plantedLoss} restore old copies of all data directories, which must fail
  --resize          drain two nodes, or undo that, before each fault; needs --nodes 5
  --acceptance      operate seven secured nodes with two drives each by the steps in acceptance.mjs, instead of a schedule
  --clients NAME,…  ${libraries.join(', ')} (default: all)
  --transactions NAME,…  the clients that also run transactions, or none (default: the same as --clients)
  --plant           make the transactional clients misbehave, which must fail
  --rate N          records per second of each producer (default: 200, or 1000 without faults)
  --log-level LEVEL of the nodes (default: info)
  --directory DIR   where the data and the logs go (default: target/cluster-faults)
  --keep            keep them even if the run passes`;

/**
 * Returns the options, or an error message with the usage.
 * @param {readonly string[]} args
 */
export function parseOptions(args) {
  try {
    return parseOrThrow(args);
  } catch (error) {
    return `${error instanceof Error ? error.message : error}\n\n${usage}`;
  }
}

/** @param {readonly string[]} args */
function parseOrThrow(args) {
  const { values } = parseArgs({
    args: [...args],
    options: {
      seed: { type: 'string', default: '1' },
      seconds: { type: 'string', default: '60' },
      nodes: { type: 'string', default: '3' },
      shards: { type: 'string' },
      drives: { type: 'string', default: '1' },
      faults: { type: 'string' },
      acceptance: { type: 'boolean', default: false },
      clients: { type: 'string', default: libraries.join(',') },
      transactions: { type: 'string' },
      secure: { type: 'boolean', default: false },
      resize: { type: 'boolean', default: false },
      plant: { type: 'boolean', default: false },
      rate: { type: 'string' },
      'log-level': { type: 'string', default: 'info' },
      directory: { type: 'string', default: fileURLToPath(new URL('../../../target/cluster-faults', import.meta.url)) },
      keep: { type: 'boolean', default: false },
    },
  });
  const groups = new Map(Object.entries(faultGroups));
  const drivesCount = integerOf('drives', values.drives, 1, 4);
  const possible = faultKinds.filter((kind) => drivesCount > 1 || !hasFaultsOf('drive', [kind]));
  const kinds = values.faults?.split(',').flatMap((word) => groups.get(word) ?? word) ?? possible;
  /** @type {readonly FaultKind[]} */
  const faults = values.faults === 'none' ? [] : listOf('faults', kinds.join(','), [...faultKinds, plantedLoss]);
  const transactors = values.transactions ?? values.clients;
  if (values.resize && values.nodes !== '5') throw new Error('--resize needs --nodes 5');
  if (drivesCount === 1 && hasFaultsOf('drive', faults)) throw new Error('the faults of the group drive need --drives 2 or more');
  const nodesCount = Number(listOf('nodes', values.nodes, ['3', '5'])[0]);
  const scheduled = ['seconds', 'nodes', 'drives', 'faults', 'resize', 'plant'].find((name) =>
    args.some((arg) => arg.startsWith(`--${name}`)),
  );
  if (values.acceptance && scheduled !== undefined) throw new Error(`--acceptance cannot be used with --${scheduled}`);
  return {
    seed: integerOf('seed', values.seed, 0, 2 ** 32),
    seconds: integerOf('seconds', values.seconds, 1, 7200),
    nodesCount,
    votersCount: nodesCount,
    drivesCount,
    isAcceptance: values.acceptance,
    shardsCount: values.shards === undefined ? undefined : integerOf('shards', values.shards, 1, 8),
    isSecure: values.secure,
    faults,
    libraries: listOf('clients', values.clients, libraries),
    transactors: transactors === 'none' ? [] : listOf('transactions', transactors, libraries),
    resizes: values.resize,
    plantsFaults: values.plant,
    rate: integerOf('rate', values.rate ?? (faults.length === 0 ? '1000' : '200'), 10, 20_000),
    logLevel: values['log-level'],
    directory: resolve(values.directory),
    keeps: values.keep,
    ...(values.acceptance && acceptanceCluster),
  };
}

/** @param {string} name @param {string} text @param {number} min @param {number} max */
function integerOf(name, text, min, max) {
  const value = Number(text);
  if (Number.isInteger(value) && value >= min && value <= max) return value;
  throw new Error(`--${name} must be an integer from ${min} to ${max}, not "${text}"`);
}

/** @template {string} T @param {string} name @param {string} text @param {readonly T[]} known */
function listOf(name, text, known) {
  return text.split(',').map((word) => {
    const found = known.find((one) => one === word);
    if (found === undefined) throw new Error(`--${name} must be among ${known.join(', ')}, not "${word}"`);
    return found;
  });
}
