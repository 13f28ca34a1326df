// Checks what docs/live-data.md promises for a table whose status is `live`, at every moment of a run.
//
// A write is acknowledged at 10 s, and the table does not get it. If the table's node has fallen silent before that, the table must be
// stale by 12 s. If the node goes on sending heartbeats, it must itself declare the table stale by 12 s. Only when it does both in
// turn do the times add up: after a last heartbeat at 11.5 s, the table must be stale by 13.5 s.

import type { Table } from '@millrace/client';
import { TableLink } from '../../packages/client/src/core/table/link.js';
import type { Report } from './report.js';
import { network } from './runtime/network.js';

/** The documented 2 s. The SDK lets a heartbeat be 10 ms later than that. */
const lagMsMax = 2010;
/** A table is also checked whenever its status or its contents change. */
const pollMs = 100;

/** An acknowledged write. The values of a key ascend. */
export interface Write {
  readonly value: number;
  readonly ackedMs: number;
}

interface LiveTableOptions {
  readonly name: string;
  readonly intervalMs: number;
  /** The acknowledged writes of each key, oldest first. */
  readonly writes: ReadonlyMap<string, readonly Write[]>;
  readonly report: Report;
}

/** Opens a table, and reports a violation whenever it is live without a write that it must have. */
export function openCheckedTable(
  open: () => Table<string, number>,
  { name, intervalMs, writes, report }: LiveTableOptions,
): Table<string, number> {
  const { table, connection } = openWithConnection(open);
  /** When the node sent the last heartbeat that has arrived. */
  let heartbeatMs = Number.NEGATIVE_INFINITY;
  connection.listen({
    onNotification: (message) => {
      if (message.body === 'heartbeat') heartbeatMs = connection.localTimeOf(message.heartbeat.nowMs);
    },
  });
  const check = () => {
    const [nowMs, allowedMs] = [performance.now(), lagMsMax + intervalMs + network.longestDelayMs];
    for (const [key, ofKey] of writes) {
      const shown = table.get(key);
      const missing = ofKey[ofKey.findLastIndex(({ value }) => value <= (shown ?? -1)) + 1];
      if (missing === undefined) continue;
      const { value, ackedMs } = missing;
      if (heartbeatMs - ackedMs <= allowedMs && nowMs - Math.max(ackedMs, heartbeatMs) <= allowedMs) continue;
      const ages = `${value} was acknowledged ${Math.round(nowMs - ackedMs)} ms ago, and its last heartbeat sent ${Math.round(nowMs - heartbeatMs)} ms ago`;
      report.onViolation('live-but-behind', `${name}: a live table has ${shown} for ${key}; ${ages}`);
    }
  };
  const checkIfLive = () => table.status === 'live' && check();
  let wasLive = false;
  table.on('status', (status) => {
    if (wasLive || status === 'live') check();
    wasLive = status === 'live';
  });
  table.on('change', checkIfLive);
  setInterval(checkIfLive, pollMs);
  return table;
}

/** A client does not expose its connection, but a new table at once asks its link whether that is open. */
function openWithConnection(open: () => Table<string, number>) {
  const { opened } = TableLink.prototype;
  const links: TableLink[] = [];
  TableLink.prototype.opened = function (signal) {
    links.push(this);
    return opened.call(this, signal);
  };
  const table = open();
  TableLink.prototype.opened = opened;
  return { table, connection: (links[0] as TableLink).context.connection };
}
