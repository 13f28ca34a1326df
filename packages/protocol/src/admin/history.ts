// The history that nodes keep of their main figures and of the cluster's events, and its texts for the CLI and the console.

import { counted, durationText } from '@millrace/common/quantities';
import type { DriveForecast, HistoryEvent, HistoryGap } from './generated/api.js';

export type { ClusterHistory, DriveForecast, History, HistoryEvent, HistoryGap, HistoryPoint } from './generated/api.js';

export const historyDurationMaxMs = 86_400_000;
export const historyDurationDefaultMs = 3_600_000;
export const historyPointsMax = 360;
/** A drive's forecast is unreliable until it rests on this much time, for which the alert MillraceDiskFullSoon waits too. */
export const trendMinMs = 1_800_000;

/** The kinds of events that concern a node. `failover` means that the controller has fenced a node that was not stopping. */
export const nodeEventKinds = ['failover', 'node-returned', 'node-stopped', 'node-started', 'node-removed'] as const;

export const historyEventKinds = [
  ...nodeEventKinds,
  'replicas-failed',
  'leaders-moved',
  'settings-changed',
  'topic-configured',
  'group-configured',
  'acls-changed',
  'quotas-changed',
] as const;

export const historyGapReasons = ['no-response', 'no-figures', 'partial-figures', 'removed', 'partial-lag'] as const;

/** Describes an event in one sentence, without a capital or a full stop. */
export function eventText(event: HistoryEvent): string {
  const { movedCount = 0, offlineCount = 0, names = [], namesCount = 0 } = event;

  const details = [
    movedCount > 0 && `${counted(movedCount, 'partition')} got a new leader`,
    offlineCount > 0 && `${counted(offlineCount, 'partition')} went offline`,
    ...names,
    namesCount > names.length && `and ${namesCount - names.length} more`,
  ].filter(Boolean);
  return details.length === 0 ? headlineOf(event) : `${headlineOf(event)}: ${details.join(', ')}`;
}

function headlineOf({ kind, nodeId, topic, groupId, isNew, hasCrashed }: HistoryEvent): string {
  switch (kind) {
    case 'failover':
      return `node ${nodeId} failed over`;
    case 'node-returned':
      return `node ${nodeId} could be reached again`;
    case 'node-stopped':
      return `node ${nodeId} was stopped`;
    case 'node-started':
      return `node ${nodeId} ${isNew ? 'joined the cluster' : hasCrashed ? 'restarted after a crash' : 'restarted'}`;
    case 'node-removed':
      return `node ${nodeId} was removed from the cluster`;
    case 'replicas-failed':
      return `replicas on node ${nodeId} failed over`;
    case 'leaders-moved':
      return 'leaders changed';
    case 'settings-changed':
      return `the settings of ${nodeId === undefined ? 'all nodes' : `node ${nodeId}`} changed`;
    case 'topic-configured':
      return `the configs of topic ${topic} changed`;
    case 'group-configured':
      return `the configs of ${groupId === undefined ? 'a group with a very long ID' : `group ${groupId}`} changed`;
    case 'acls-changed':
      return 'the ACLs changed';
    case 'quotas-changed':
      return 'the quotas changed';
    default:
      // A later release may add kinds.
      return kind;
  }
}

/** Says what a gap leaves out of the figures, without a capital or a full stop. */
export function gapText({ nodeId, reason, fromMs, toMs }: HistoryGap, timeText: (timeMs: number) => string): string {
  const period = `from ${timeText(fromMs)} to ${timeText(toMs)}`;
  if (reason === 'partial-lag') return `node ${nodeId} did not know the lag of all its groups ${period}, so the lag is too low`;
  if (reason === 'partial-figures') return `node ${nodeId} recorded nothing for a part of the time ${period}`;
  const causes = { 'no-response': 'does not respond', 'no-figures': 'recorded nothing', removed: 'was removed' };
  return `the figures ${period} leave out node ${nodeId}, which ${causes[reason]}`;
}

/** The request for a period whose middle is `atMs`. Without that, the period ends at the present. Defaults are left out. */
export function periodAround(atMs: number | undefined, durationMs: number) {
  return {
    durationMs: durationMs === historyDurationDefaultMs ? undefined : durationMs,
    toMs: atMs === undefined ? undefined : Math.round(atMs + durationMs / 2),
  };
}

/** The time until a drive is full, or why there is none. */
export function forecastText({ state, trendMs, fullInMs }: DriveForecast): string {
  if (state !== 'online') return '-';
  if (trendMs === 0) return 'not known yet';
  if (fullInMs === undefined) return 'not filling';
  const text = fullInMs > 365 * 86_400_000 ? 'over a year' : durationText(fullInMs);
  return trendMs < trendMinMs ? `${text} (trend of only ${Math.round(trendMs / 60_000)} min)` : text;
}
