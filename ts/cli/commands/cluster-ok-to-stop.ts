import { setTimeout as sleep } from 'node:timers/promises';
import type { StopCheck } from '@millrace/client/admin';
import { adminAt, isTransient } from '../client/admin.js';
import { clientOptions, type GatewayAddress, jsonOption } from '../client/bootstrap.js';
import { withGateway } from '../client/client-session.js';
import { columns, counted, nodesText } from '../client/columns.js';
import { timeoutOption, waitSecondsOf } from '../cluster/await-health.js';
import { nodeIdOf } from '../cluster/departure.js';
import { defineCommand, type Terminal } from '../command.js';
import { UsageError } from '../usage-error.js';

const pollIntervalMs = 500;
const partitionsShownMax = 20;

export const clusterOkToStop = defineCommand({
  summary: 'Exit with 0 only if stopping these nodes keeps the quorum, and every partition at min.insync.replicas or above',
  example: 'millrace cluster ok-to-stop 2 --wait --timeout 300',
  positionals: [{ name: 'NODE', help: 'the ID of a node, or several IDs with commas between them', isOptional: true }],
  options: {
    rack: { kind: 'text', value: 'NAME', help: 'check for stopping all nodes of this rack' },
    'ignore-topic': {
      kind: 'list',
      value: 'NAME',
      help: 'a topic that may become unavailable, such as one with a single replica',
    },
    wait: { kind: 'flag', help: 'repeat the check until it passes, as between the steps of a rolling restart' },
    ...timeoutOption,
    ...jsonOption,
    ...clientOptions,
  },
  run({ options, positionals: [list] }, terminal) {
    const { rack } = options;
    if (list === undefined && rack === undefined) throw new UsageError('missing argument NODE, or --rack NAME');
    const request = { nodes: list?.split(',').map(nodeIdOf).join(), rack, ignoreTopics: options['ignore-topic'].join() };
    const endMs = performance.now() + 1000 * waitSecondsOf(options);
    return withGateway(options, terminal, async (address, others) => {
      const check = await checkUntil(endMs, (each) => adminAt(each).checkStop(request), [address, ...others], terminal);
      if (options.json) terminal.out(`${JSON.stringify(check)}\n`);
      else if (check.isOk) terminal.out(`ok to stop ${nodesText(check.nodeIds)}\n`);
      if (check.isOk) return 'done';
      terminal.error(`millrace: not ok to stop ${nodesText(check.nodeIds)}: ${reasonsOf(check)}\n${detailsOf(check)}`);
      return 'failed';
    });
  },
});

/** Repeats the check until it passes, until waiting cannot help, or until `endMs`. After an error it asks the next address. */
async function checkUntil(
  endMs: number,
  ask: (address: GatewayAddress) => Promise<StopCheck>,
  addresses: readonly GatewayAddress[],
  terminal: Terminal,
): Promise<StopCheck> {
  for (let failuresCount = 0, reported = ''; ; await sleep(pollIntervalMs)) {
    let reasons: string;
    try {
      const check = await ask(addresses[failuresCount % addresses.length] as GatewayAddress);
      if (check.isOk || check.tooFewReplicasCount > 0 || hasTooFewVoters(check) || performance.now() >= endMs) return check;
      reasons = reasonsOf(check);
    } catch (error) {
      if (!isTransient(error) || performance.now() >= endMs) throw error;
      failuresCount += 1;
      reasons = error.message;
    }
    if (reasons !== reported) terminal.error(`millrace: waiting: ${reasons}\n`);
    reported = reasons;
  }
}

function hasTooFewVoters({ nodeIds, quorum }: StopCheck): boolean {
  return quorum.voters.filter((voter) => !nodeIds.includes(voter)).length < quorum.required;
}

function reasonsOf({ quorum: { voters, remaining, required }, partitionsCount, unavailable }: StopCheck): string {
  const left = remaining.length === 0 ? 'none' : `only ${nodesText(remaining)}`;
  return [
    remaining.length < required && `the quorum needs ${required} of the voters ${voters.join(',')}, and ${left} would be left`,
    partitionsCount > 0 && `${counted(partitionsCount, 'partition')} would have too few in-sync replicas`,
    unavailable.length > 0 &&
      `${nodesText(unavailable)} ${unavailable.length > 1 ? 'are' : 'is'} down or not responding to every other node`,
  ]
    .filter((reason) => reason !== false)
    .join('; ');
}

function detailsOf(check: StopCheck): string {
  const { partitions, partitionsCount, tooFewReplicasCount } = check;
  const rows = partitions
    .slice(0, partitionsShownMax)
    .map(({ topic, partition, replicas, inSyncReplicas, remaining, required }) => {
      return [topic, partition, replicas.join(), inSyncReplicas.join() || '-', remaining.join() || '-', required];
    });
  return [
    rows.length > 0 && columns(['topic', 'partition', 'replicas', 'isr', 'isr afterwards', 'minimum'], rows),
    partitionsCount > rows.length && `${counted(partitionsCount - rows.length, 'partition')} not shown\n`,
    tooFewReplicasCount > 0 &&
      `waiting cannot help ${counted(tooFewReplicasCount, 'partition')} with too few replicas on other nodes: add replicas with ` +
        'millrace topic alter NAME --replication-factor N, stop fewer nodes, or accept the outage with --ignore-topic NAME\n',
    hasTooFewVoters(check) &&
      'waiting cannot help the quorum, which has too few voters on other nodes: stop fewer nodes, or see millrace cluster voters\n',
  ]
    .filter((part) => part !== false)
    .join('');
}
