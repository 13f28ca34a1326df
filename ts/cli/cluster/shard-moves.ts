// `millrace cluster rebalance --shards`, and the table of replicas that it shares with `millrace shard list`. A node divides its
// replicas among shards, each of which has its own data thread.

import type { ReplicaShard } from '@millrace/protocol/admin/generated/api';
import type { ExitReason } from '../../model/exit-codes.js';
import { shardMovesMax } from '../../model/shard-moves.js';
import { adminAt } from '../client/admin.js';
import { type GatewayAddress, printResult } from '../client/bootstrap.js';
import { columns, counted } from '../client/columns.js';
import type { Terminal } from '../command.js';

export function shardTable(replicas: readonly ReplicaShard[], shardHeading: string): string {
  const hasDrives = replicas.some(({ drive }) => drive !== undefined);
  const rows = replicas.map(({ topic, partition, nodeId, shard, drive = '-' }) => {
    const cells = [topic, partition, nodeId, shard];
    return hasDrives ? [...cells, drive] : cells;
  });
  return columns(['topic', 'partition', 'node', shardHeading, ...(hasDrives ? ['drive'] : [])], rows);
}

export async function rebalanceShards(
  address: GatewayAddress,
  { execute, json }: { readonly execute: boolean; readonly json: boolean },
  terminal: Terminal,
): Promise<ExitReason> {
  const admin = adminAt(address);
  const { moves } = await admin.planShardMoves();
  if (execute && moves.length > 0) await admin.moveToShards({ moves });
  const more = moves.length === shardMovesMax ? '; run the command again for the rest' : '';
  const outcome = execute ? `moving ${counted(moves.length, 'replica')}${more}` : 'to run this plan, add --execute';
  const text = moves.length === 0 ? 'nothing to move\n' : `${shardTable(moves, 'to shard')}${outcome}\n`;
  return printResult(terminal, { json }, { moves }, text);
}
