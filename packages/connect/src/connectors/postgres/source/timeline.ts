// Promoting a standby starts a new timeline of the WAL. It shares its LSNs with the old timeline only up to the promotion: after
// that, the same LSN means different changes on each. PostgreSQL does not check which timeline a logical client's position
// belongs to.

import type { Database } from '../database.js';
import { formatLsn, parseLsn } from './pgoutput.js';
import type { Position } from './position.js';

export type Timeline = {
  readonly id: number;
  /** The LSN of the promotion that started it. Two standbys that are promoted independently can choose the same ID. */
  readonly startLsn: number;
};

/** The timelines that a server's WAL consists of. */
export interface History {
  readonly earlier: readonly (Timeline & { readonly endLsn: number })[];
  readonly current: Timeline;
}

/** Reads the server's timeline history. `connection` must be a replication connection. */
export async function readHistory(connection: Database): Promise<History> {
  const id = Number((await connection.row<{ timeline: unknown }>('IDENTIFY_SYSTEM')).timeline);
  const file = id === 1 ? '' : String((await connection.row<{ content: unknown }>(`TIMELINE_HISTORY ${id}`)).content);
  const earlier: History['earlier'][number][] = [];
  let startLsn = 0;
  // Each line of the history file has a timeline's ID and the LSN at which it ended.
  for (const [, earlierId, end = ''] of file.matchAll(/^(\d+)\t(\S+)/gm)) {
    earlier.push({ id: Number(earlierId), startLsn, endLsn: parseLsn(end) });
    startLsn = parseLsn(end);
  }
  return { earlier, current: { id, startLsn } };
}

/**
 * Returns why the history lacks some of the WAL that was read from `timeline` up to `position`, or undefined if it has all of it.
 */
export function findDivergence({ earlier, current }: History, timeline: Timeline, position: Position): string | undefined {
  const isSame = ({ id, startLsn }: Timeline) => id === timeline.id && startLsn === timeline.startLsn;
  if (isSame(current)) return undefined;
  const endLsn = earlier.find(isSame)?.endLsn;
  if (endLsn === undefined)
    return (
      `the server's timeline ${current.id} does not continue the timeline ${timeline.id} that the connector has read. ` +
      'If the server is a former primary, connect to the current one instead'
    );
  // The commit record of a partly delivered transaction starts at the position, so the WAL must extend beyond it.
  if (position.changes > 0 ? position.lsn < endLsn : position.lsn <= endLsn) return undefined;
  return (
    `the server was promoted at ${formatLsn(endLsn)}, but the connector has read its former primary up to ` +
    `${formatLsn(position.lsn)}, so the topics may hold changes that the database has lost. ` +
    'Setting synchronized_standby_slots on the primary prevents this'
  );
}
