// The commands that start with `millrace drive`.

import { posix } from 'node:path';
import type { Admin } from '@millrace/client/admin';
import type { DriveDescription } from '@millrace/protocol/admin/generated/api';
import { driveMovesMax, isOffline } from '../../model/drives.js';
import type { ExitReason } from '../../model/exit-codes.js';
import { adminAt, adminAtAny } from '../client/admin.js';
import { clientOptions, jsonOption, printResult } from '../client/bootstrap.js';
import { withGateway } from '../client/client-session.js';
import { columns, counted, nodesText, printable, sizeText } from '../client/columns.js';
import { followEvacuation, nodeArgument, nodeIdOf } from '../cluster/departure.js';
import { defineCommand, type Positional, type Terminal } from '../command.js';
import { UsageError } from '../usage-error.js';

type Drive = Pick<DriveDescription, 'nodeId' | 'path'>;

const pathArgument: Positional = { name: 'PATH', help: 'a data directory of that node, as millrace drive list shows it' };
const pollIntervalMs = 500;

/** The path is on another machine, so it cannot be resolved here. Only redundant slashes are removed. */
const pathOf = (text = '') => posix.normalize(text).replace(/(?<=.)\/$/, '');

export const driveList = defineCommand({
  summary: "List the nodes' drives, with their state, space and replicas",
  example: 'millrace drive list',
  options: {
    node: { kind: 'count', value: 'ID', min: 1, help: 'list only the drives of this node' },
    ...jsonOption,
    ...clientOptions,
  },
  run({ options }, terminal) {
    return withGateway(options, terminal, async (address) => {
      const admin = adminAt(address);
      const isWanted = ({ nodeId }: { readonly nodeId: number }) => nodeId === (options.node ?? nodeId);
      const [all, { nodes }] = await Promise.all([admin.describeDrives(), admin.describeCluster({ includeTopics: false })]);
      if (options.node !== undefined && !nodes.some(isWanted)) throw new UsageError(`the cluster has no node ${options.node}`);
      const drives = all.drives.filter(isWanted);
      const hasReported = (nodeId: number) => drives.some((drive) => drive.nodeId === nodeId && drive.dataSize !== undefined);
      const silent = nodes.filter(isWanted).flatMap(({ nodeId }) => (hasReported(nodeId) ? [] : [nodeId]));
      terminal.out(options.json ? `${JSON.stringify({ drives })}\n` : driveTable(drives));
      if (silent.length > 0)
        terminal.error(`millrace: no report from ${nodesText(silent)}, whose drives are left out or shown as last known\n`);
      return 'done';
    });
  },
});

function driveTable(drives: readonly DriveDescription[]): string {
  const rows = drives.map((drive) => {
    const { nodeId, path, totalSize, freeSize, dataSize, replicasCount, shardsCount, leavingCount, arrivingCount } = drive;
    const state = drive.isDraining ? `${drive.state},${replicasCount > 0 ? 'draining' : 'drained'}` : drive.state;
    const sizes = [totalSize, freeSize, dataSize].map((size) => (size === undefined || isOffline(drive) ? '-' : sizeText(size)));
    return [nodeId, path, state, ...sizes, replicasCount, shardsCount, leavingCount, arrivingCount];
  });
  const problems = drives.flatMap(({ problem, onlyCopiesCount }) => {
    const copies = onlyCopiesCount > 0 ? `; it holds the only complete copy of ${counted(onlyCopiesCount, 'partition')}` : '';
    return problem === undefined ? [] : [`${printable(problem)}${copies}\n`];
  });
  const heading = ['node', 'drive', 'state', 'size', 'free', 'data', 'replicas', 'shards', 'leaving', 'arriving'];
  return columns(heading, rows) + problems.join('');
}

export const driveDrain = defineCommand({
  summary: "Move a drive's replicas to the other drives of its node, and give it no new ones",
  example: 'millrace drive drain 1 /mnt/nvme1 --wait',
  positionals: [nodeArgument, pathArgument],
  options: {
    stop: { kind: 'flag', help: 'stop draining; the replicas that have moved stay where they are' },
    wait: { kind: 'flag', help: 'show the progress until the drive is empty; Ctrl-C ends only the waiting' },
    ...clientOptions,
  },
  run({ options, positionals: [node, path] }, terminal) {
    if (options.stop && options.wait) throw new UsageError('--stop and --wait exclude each other');
    const drive = { nodeId: nodeIdOf(node), path: pathOf(path) };
    return withGateway(options, terminal, async (address) => {
      await adminAt(address).drainDrive({ ...drive, isDraining: !options.stop });
      if (options.wait) return followDrain(adminAtAny([address]), drive, terminal);
      terminal.out(
        options.stop
          ? `${nameOf(drive)} takes replicas again\n`
          : `draining ${nameOf(drive)}; millrace drive list shows how far it is\n`,
      );
      return 'done';
    });
  },
});

const nameOf = ({ nodeId, path }: Drive) => `the drive ${path} of node ${nodeId}`;

async function followDrain(admin: Admin, drive: Drive, terminal: Terminal): Promise<ExitReason> {
  const outcome = await followEvacuation(terminal, '', pollIntervalMs, async () => {
    const drives = (await admin.describeDrives()).drives.filter(({ nodeId }) => nodeId === drive.nodeId);
    const found = drives.find(({ path }) => path === drive.path);
    if (found === undefined || found.replicasCount === 0) return 'done';
    const { replicasCount: left, problem } = found;
    const obstacle = drainObstacle(found, drives);
    if (obstacle !== undefined) return { failure: `${nameOf(drive)} still holds ${counted(left, 'replica')}: ${obstacle}` };
    if (drives.every(({ dataSize }) => dataSize === undefined)) return { left, cause: `; node ${drive.nodeId} does not respond` };
    return { left, cause: problem === undefined ? '' : `; ${problem}` };
  });
  if (outcome === 'done') terminal.out(`${nameOf(drive)} is empty; take it out of --data at the node's next restart\n`);
  return outcome;
}

/** Why a drain cannot finish without the operator. */
function drainObstacle(drive: DriveDescription, ofNode: readonly DriveDescription[]): string | undefined {
  if (!drive.isDraining) return 'another command has stopped the drain';
  if (!ofNode.some(({ state, isDraining }) => state === 'online' && !isDraining))
    return 'the node has no other working drive with free space. The drain continues once it has one';
  if (drive.onlyCopiesCount < drive.replicasCount) return undefined;
  const abandon = `millrace drive abandon ${drive.nodeId} ${drive.path}`;
  return `the drive is offline, and these partitions have no other complete copy. Bring the drive back, or give them up with ${abandon}\n${lossTable(drive).trimEnd()}`;
}

function lossTable({ onlyCopies, onlyCopiesCount }: DriveDescription): string {
  const rows = onlyCopies.map(({ topic, partition, otherReplicas }) => [
    topic,
    partition,
    otherReplicas.length === 0 ? 'all records' : `the records missing on ${nodesText(otherReplicas)}`,
  ]);
  const more = onlyCopiesCount - rows.length;
  return columns(['topic', 'partition', 'would lose'], rows) + (more > 0 ? `and ${counted(more, 'more partition')}\n` : '');
}

export const driveMove = defineCommand({
  summary: 'Copy a replica to another drive of its node, while it keeps serving',
  example: 'millrace drive move orders --partition 0 --node 1 --to /mnt/nvme1',
  positionals: [{ name: 'TOPIC', help: 'topic name' }],
  options: {
    partition: { kind: 'count', short: 'p', value: 'N', min: 0, max: 100_000, help: 'partition number' },
    node: { kind: 'count', value: 'ID', min: 1, help: 'the node that holds the replica' },
    to: { kind: 'text', value: 'PATH', help: "the new drive; naming the replica's current drive cancels a move" },
    ...jsonOption,
    ...clientOptions,
  },
  run({ options, positionals: [topic = ''] }, terminal) {
    const { partition, node: nodeId, to } = options;
    if (partition === undefined || nodeId === undefined || to === undefined)
      throw new UsageError('pass --partition, --node and --to');
    return withGateway(options, terminal, async (address) => {
      const move = { topic, partition, nodeId, path: pathOf(to) };
      await adminAt(address).moveToDrives({ moves: [move] });
      return printResult(terminal, options, move, `moving ${topic}-${partition} to ${nameOf(move)}\n`);
    });
  },
});

export const driveRebalance = defineCommand({
  summary: "Even out the bytes, and then the replicas, over each node's drives; shows the plan unless --execute is given",
  example: 'millrace drive rebalance 1 --execute',
  positionals: [{ ...nodeArgument, help: `${nodeArgument.help} (default: all nodes)`, isOptional: true }],
  options: { execute: { kind: 'flag', help: 'start the moves' }, ...jsonOption, ...clientOptions },
  run({ options, positionals: [node] }, terminal) {
    const request = node === undefined ? {} : { node: nodeIdOf(node) };
    return withGateway(options, terminal, async (address) => {
      const admin = adminAt(address);
      const { moves } = await admin.planDriveMoves(request);
      if (options.execute && moves.length > 0)
        await admin.moveToDrives({ moves: moves.map(({ from: _, size: __, ...move }) => move) });
      const rows = moves.map(({ topic, partition, nodeId, size, from, path }) => [
        topic,
        partition,
        nodeId,
        sizeText(size),
        from,
        path,
      ]);
      const amount = `${counted(moves.length, 'replica')} (${sizeText(moves.reduce((sum, { size }) => sum + size, 0))})`;
      const more = moves.length === driveMovesMax ? '; run the command again for the rest' : '';
      const outcome = options.execute
        ? `moving ${amount}${more}; millrace drive list shows how far it is`
        : `to move ${amount}, add --execute`;
      const plan = `${columns(['topic', 'partition', 'node', 'size', 'from', 'to'], rows)}${outcome}\n`;
      terminal.out(options.json ? `${JSON.stringify({ moves })}\n` : moves.length === 0 ? 'nothing to move\n' : plan);
      const { drives } = await admin.describeDrives();
      const stillFull = drives.filter(
        ({ nodeId, path, state, replicasCount, leavingCount }) =>
          state === 'full' &&
          (request.node ?? nodeId) === nodeId &&
          replicasCount > 0 &&
          leavingCount === 0 &&
          !moves.some((move) => move.nodeId === nodeId && move.from === path),
      );
      for (const drive of stillFull)
        terminal.error(
          `millrace: ${nameOf(drive)} stays full, because no move to another drive of that node would help. Its topics take ${sizeText(drive.dataSize ?? 0)} of ${sizeText(drive.totalSize)}: delete other files, or shorten the retention\n`,
        );
      return stillFull.length > 0 ? 'failed' : 'done';
    });
  },
});

export const driveAbandon = defineCommand({
  summary: 'Give up the replicas on a lost drive, even those that hold the only copy of their records',
  example: 'millrace drive abandon 1 /mnt/nvme1 --yes',
  positionals: [nodeArgument, pathArgument],
  options: { yes: { kind: 'flag', help: 'do it; without this, the command only lists what would be lost' }, ...clientOptions },
  run({ options, positionals: [node, path] }, terminal) {
    const drive = { nodeId: nodeIdOf(node), path: pathOf(path) };
    return withGateway(options, terminal, async (address) => {
      const admin = adminAt(address);
      const { drives } = await admin.describeDrives();
      const lost = drives.filter((each) => each.nodeId === drive.nodeId && each.path === drive.path && isOffline(each));
      if (lost.length === 0)
        throw new UsageError(`node ${drive.nodeId} has no offline drive ${drive.path}; see millrace drive list`);
      const losses = lost.filter(({ onlyCopiesCount }) => onlyCopiesCount > 0).map(lossTable);
      terminal.out(losses.join('') || 'every partition on this drive has a complete copy on another node\n');
      if (!options.yes) throw new UsageError('nothing was changed; to give up these replicas for good, add --yes');
      const { replicasCount } = await admin.abandonDrive(drive);
      terminal.out(`gave up ${counted(replicasCount, 'replica')}, which the node creates again on its other drives\n`);
      return 'done';
    });
  },
});
