import { durationText, parseDuration, parseTimestamp } from '@millrace/common/quantities';
import {
  type ClusterHistory,
  eventText,
  forecastText,
  gapText,
  type HistoryGap,
  type HistoryPoint,
  historyDurationMaxMs,
  historyPointsMax,
  periodAround,
} from '@millrace/protocol/admin/history';
import { adminAt } from '../client/admin.js';
import { clientOptions, jsonOption, printResult } from '../client/bootstrap.js';
import { withGateway } from '../client/client-session.js';
import { columns, printable, sizeText } from '../client/columns.js';
import { defineCommand } from '../command.js';
import { UsageError } from '../usage-error.js';

export const clusterHistory = defineCommand({
  summary: "Show the cluster's throughput, latency, lag, disk space, failovers, restarts and config changes during the last day",
  example: 'millrace cluster history --at 03:00 --range 30m',
  options: {
    at: {
      kind: 'text',
      value: 'TIME',
      help: 'the middle of the period: a local time such as 03:00, a date and time, or a time ago such as 2h (default: the period ends now)',
    },
    range: { kind: 'text', value: 'DURATION', help: 'the length of the period, up to 24h (default: 1h)' },
    rows: { kind: 'count', value: 'N', min: 1, max: historyPointsMax, help: 'divide the period into about N rows (default: 30)' },
    node: { kind: 'count', value: 'ID', min: 1, help: 'only the figures of this node' },
    ...jsonOption,
    ...clientOptions,
  },
  run({ options }, terminal) {
    const { at, range = '1h', rows: points = 30, node } = options;
    const atMs = at === undefined ? undefined : parseTimestamp(at, Date.now());
    if (at !== undefined && atMs === undefined)
      throw new UsageError(`--at must be a time such as 03:00, 2026-01-31T03:00 or 2h, not "${at}"`);
    const durationMs = parseDuration(range) ?? 0;
    if (durationMs < 1000 || durationMs > historyDurationMaxMs)
      throw new UsageError(`--range must be a duration from 1s to 24h, such as 30m, not "${range}"`);
    const show = async (address: Parameters<typeof adminAt>[0]) => {
      const history = await adminAt(address).describeHistory({ ...periodAround(atMs, durationMs), points, node });
      return printResult(terminal, options, history, () => historyPage(history));
    };
    return withGateway(options, terminal, show, { isForStatus: true });
  },
});

/** Formats a local time as 2026-01-31 03:00:00. The Swedish locale happens to have that form. */
const timeText = (timeMs: number) => new Date(timeMs).toLocaleString('sv-SE');

function historyPage(history: ClusterHistory): string {
  const { fromMs, toMs, oldestMs, events, eventsDroppedUntilMs, gaps, worstGroup, drives } = history;
  const zone = Intl.DateTimeFormat().resolvedOptions().timeZone;
  const notes = [
    (oldestMs ?? toMs) > fromMs && (oldestMs ? `the history starts at ${timeText(oldestMs)}` : 'there are no figures yet'),
    ...gaps.map((gap) => gapText(gap, timeText)),
    worstGroup && `group ${printable(worstGroup.groupId)} had the most lag: ${worstGroup.lagRecords} records`,
    events.length === 0 && 'no failover, restart or config change was recorded in this period',
    eventsDroppedUntilMs && `there were too many events to keep; some before ${timeText(eventsDroppedUntilMs)} may be missing`,
  ];
  const eventRows = events.map((event) => [timeText(event.timeMs), eventText(event)]);
  const driveRows = drives.map((drive) => [
    drive.nodeId,
    drive.path,
    drive.state,
    sizeText(drive.headroomSize),
    forecastText(drive),
  ]);
  return [
    `from ${timeText(fromMs)} to ${timeText(toMs)} (${zone})\n`,
    figuresTable(history),
    notes.map((note) => (note ? `${note}\n` : '')).join(''),
    eventRows.length > 0 && columns(['time', 'event'], eventRows),
    driveRows.length > 0 && columns(['node', 'drive', 'state now', 'space left', 'full in'], driveRows),
  ]
    .filter(Boolean)
    .join('\n');
}

const gapPrefixes: Partial<Record<HistoryGap['reason'], string>> = {
  'partial-figures': 'part of ',
  'partial-lag': 'some lag of ',
};

function figuresTable({ points, stepMs, gaps, oldestMs = Number.POSITIVE_INFINITY }: ClusterHistory): string {
  const cell = (value: number | undefined, format: (value: number) => string | number) =>
    value === undefined ? '-' : format(value);
  const rowOf = (point: HistoryPoint) => [
    timeText(point.timeMs),
    ...[point.receivedRate, point.sentRate].map((rate) => cell(rate, (size) => `${sizeText(size)}/s`)),
    ...[point.produceP50Ms, point.produceP99Ms].map((latency) => cell(latency, (ms) => `${ms} ms`)),
    cell(point.lagRecords, Number),
    cell(point.lagMs, durationText),
    cell(point.headroomSize, sizeText),
    gaps
      .filter(({ fromMs, toMs }) => fromMs <= point.timeMs && point.timeMs < toMs)
      .map(({ nodeId, reason }) => `${gapPrefixes[reason] ?? ''}node ${nodeId}`)
      .join(', '),
  ];
  const rows = points.filter(({ timeMs }) => timeMs + stepMs > oldestMs).map(rowOf);
  const heading = ['time', 'in', 'out', 'produce p50', 'p99', 'lag', 'oldest lag', 'least space', 'leaves out'];
  return rows.length === 0 ? '' : columns(heading, rows);
}
