// The console's first page: the cluster's present problems, and what it did during a period of the last day.

import { parseDuration, parseTimestamp } from '@millrace/common/quantities';
import type { ClusterStatus } from '@millrace/protocol/admin/cluster-status';
import {
  type ClusterHistory,
  type DriveForecast,
  forecastText,
  historyDurationMaxMs,
  periodAround,
} from '@millrace/protocol/admin/history';
import { useMemo } from 'preact/hooks';
import { counted, short, size } from '../format/numbers.js';
import { dayAndTime, duration } from '../format/times.js';
import { poll } from '../live/http.js';
import { Bar, LoadStatus } from '../parts/basics.js';
import { Table } from '../parts/table.js';
import { hashOf, type Query } from '../route.js';
import { useConsole } from './context.js';
import { DriveStateText } from './drives.js';
import { NodeLoads, Problems } from './health.js';
import { defaultRange, Events, HistoryChart, Omissions, RangeSelect, TrafficCharts, useHistory } from './history-charts.js';

/** The query has `range`, the length of the period, and `at`, its middle. Without `at`, the period ends at the present. */
export function Overview({ query = {} }: { readonly query: Query | undefined }) {
  const app = useConsole();
  const { at = '', range = defaultRange } = query;
  const status = app.cluster.status.value;
  const show = (changed: Query) => app.navigate({ view: 'overview', query: { ...query, ...changed } });
  const period = useMemo(() => periodOf(at, range), [at, range]);
  const onSubmit = (event: SubmitEvent) => {
    event.preventDefault();
    const text = String(new FormData(event.currentTarget as HTMLFormElement).get('at')).trim();
    // The URL gets the instant, because "03:00" means another time tomorrow or in another zone.
    show({ at: String(parseTimestamp(text, Date.now()) ?? text) });
  };
  const atMs = parseTimestamp(at, Date.now());
  return (
    <section aria-labelledby="overview-title">
      <div class="bar">
        <h1 id="overview-title">Overview</h1>
        <span class="grow" />
        <RangeSelect range={range} onChange={(chosen) => show({ range: chosen })} />
        <form class="bar" aria-label="Go to a time" onSubmit={onSubmit}>
          <label>
            around <input key={at} name="at" size={18} placeholder="now, or 03:00" defaultValue={atMs ? dayAndTime(atMs) : at} />
          </label>
          <button type="submit">Show</button>
          <button type="button" disabled={at === ''} onClick={() => show({ at: undefined })}>
            Now
          </button>
        </form>
      </div>
      <LoadStatus loaded={status} what="cluster status" next="Retrying every second." />
      {typeof period === 'string' && (
        <p class="banner" role="alert">
          {period}
        </p>
      )}
      {status.is === 'ready' && typeof period !== 'string' && <Report status={status.value} period={period} show={show} />}
    </section>
  );
}

/** Returns the request for the period, or an error message. */
function periodOf(at: string, range: string): ReturnType<typeof periodAround> | string {
  const atMs = parseTimestamp(at, Date.now());
  const durationMs = parseDuration(range) ?? 0;
  if (at !== '' && atMs === undefined) return `"${at}" is not a time. Enter one such as 03:00, 2026-01-31 14:30 or 2h (ago).`;
  if (durationMs < 1000 || durationMs > historyDurationMaxMs) return `The period must be between 1s and 24h, not "${range}".`;
  return periodAround(atMs, durationMs);
}

interface ReportProps {
  readonly status: ClusterStatus;
  readonly period: ReturnType<typeof periodAround>;
  readonly show: (changed: Query) => void;
}

function Report({ status, period, show }: ReportProps) {
  const { loaded, problem } = useHistory(() => poll('describeHistory', period), [period]);
  const history = loaded.is === 'ready' ? loaded.value : undefined;
  const onSelect = (fromMs: number, toMs: number) =>
    show({
      at: String(Math.round((fromMs + toMs) / 2)),
      range: `${Math.ceil(Math.min(toMs - fromMs, historyDurationMaxMs) / 60_000)}m`,
    });
  return (
    <>
      <Problems />
      <LoadStatus loaded={loaded} what="history" />
      {history && (
        <>
          <Charts history={history} onSelect={onSelect} />
          <Omissions history={history} problem={problem} />
          <div class="charts">
            <div class="history">
              <h2>Events</h2>
              <Events history={history} />
            </div>
            <div class="history">
              <h2>Disk space now</h2>
              <DiskSpace drives={history.drives} status={status} />
            </div>
          </div>
        </>
      )}
      <div class="history">
        <h2>Load now</h2>
        <NodeLoads />
      </div>
    </>
  );
}

function Charts(props: { readonly history: ClusterHistory; readonly onSelect: (fromMs: number, toMs: number) => void }) {
  const { worstGroup } = props.history;
  return (
    <>
      <div class="charts">
        <TrafficCharts {...props} />
        <HistoryChart {...props} title="Consumer lag" lines={[{ label: 'Records', figure: 'lagRecords' }]} format={short} />
        <HistoryChart
          {...props}
          title="Space until full"
          lines={[{ label: 'Fullest drive', figure: 'headroomSize' }]}
          format={size}
          isBinary
        />
      </div>
      {worstGroup && (
        <p>
          The group with the most lag in this period was{' '}
          <a href={hashOf({ view: 'group', groupId: worstGroup.groupId })}>{worstGroup.groupId}</a>, with{' '}
          {counted(worstGroup.lagRecords, 'record')}.
        </p>
      )}
    </>
  );
}

function DiskSpace({ drives, status }: { readonly drives: readonly DriveForecast[]; readonly status: ClusterStatus }) {
  return (
    <Table label="Disk space" frame="short" columns={['Node', 'Until full', 'Space left', 'Drive']}>
      {status.nodes.flatMap(({ nodeId }) => {
        const own = drives.filter((drive) => drive.nodeId === nodeId);
        return (own.length > 0 ? own : [undefined]).map((drive) => (
          <tr key={`${nodeId} ${drive?.path}`}>
            <th scope="row">{nodeId}</th>
            {drive ? <DriveCells drive={drive} /> : <td colSpan={3}>Unknown: the node does not respond</td>}
          </tr>
        ));
      })}
    </Table>
  );
}

function DriveCells({ drive }: { readonly drive: DriveForecast }) {
  const { path, state, totalSize, headroomSize, trendMs } = drive;
  return (
    <>
      <td title={`At the rate of the last ${duration(trendMs)}`}>
        {state === 'online' ? forecastText(drive) : <DriveStateText state={state} />}
      </td>
      <td>
        <Bar label={`Used space of ${path}`} part={1 - headroomSize / totalSize} isAlarming={state !== 'online'}>
          {size(headroomSize)}
        </Bar>
      </td>
      <td>{path}</td>
    </>
  );
}
