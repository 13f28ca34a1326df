// The charts of the history that the nodes keep, with the texts that go with them.

import { parseDuration } from '@millrace/common/quantities';
import { eventText, gapText, type History, type HistoryEvent } from '@millrace/protocol/admin/history';
import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import { count, latency, short, sizeRate } from '../format/numbers.js';
import { dayAndTime } from '../format/times.js';
import { poll } from '../live/http.js';
import { messageOf } from '../live/loaded.js';
import { LoadStatus, Options } from '../parts/basics.js';
import { Chart, type ChartProps, MarkLetter } from '../parts/chart.js';
import { Table } from '../parts/table.js';
import { hashOf } from '../route.js';
import { useConsole } from './context.js';
import { useLoaded } from './use-loaded.js';

export const defaultRange = '1h';
const ranges = ['15m', defaultRange, '6h', '24h'];
const gapsShownMax = 5;

const capitalized = (text: string) => text.charAt(0).toUpperCase() + text.slice(1);

export function HistoryChart(props: Omit<ChartProps, 'theme'>) {
  return <Chart {...props} theme={useConsole().theme.renderVersion.value} />;
}

export function TrafficCharts(props: Pick<ChartProps, 'history' | 'onSelect'>) {
  const directions = [
    { label: 'In', figure: 'receivedRate' },
    { label: 'Out', figure: 'sentRate' },
  ] as const;
  const percentiles = [
    { label: 'p50', figure: 'produceP50Ms' },
    { label: 'p99', figure: 'produceP99Ms' },
  ] as const;
  return (
    <>
      <HistoryChart {...props} title="Throughput" lines={directions} format={sizeRate} isBinary />
      <HistoryChart {...props} title="Produce latency" lines={percentiles} format={(ms) => latency(ms / 1000)} />
    </>
  );
}

export function RangeSelect({ range, onChange }: { readonly range: string; readonly onChange: (range: string) => void }) {
  return (
    <label class="range">
      Period{' '}
      <select value={range} onChange={(event) => onChange(event.currentTarget.value)}>
        <Options of={[...new Set([...ranges, range])]} />
      </select>
    </label>
  );
}

/** Follows a history. After a failure the last one stays, and `problem` says why it is not being updated. */
export function useHistory<T extends History>(load: () => Promise<T>, inputs: readonly unknown[]) {
  const [problem, setProblem] = useState<string | undefined>(undefined);
  const loaded = useLoaded(() => {
    const loading = load();
    void loading.then(() => undefined, messageOf).then(setProblem);
    return loading;
  }, inputs);
  return { loaded, problem };
}

/** States what the charts leave out. */
export function Omissions({ history, problem }: { readonly history: History; readonly problem: string | undefined }) {
  const { gaps, fromMs, toMs, oldestMs } = history;
  const newest = gaps.toSorted((a, b) => b.toMs - a.toMs).slice(0, gapsShownMax);
  const start =
    oldestMs === undefined ? 'The first figures arrive within seconds.' : `The history starts at ${dayAndTime(oldestMs)}.`;
  return (
    <ul class="omissions" aria-label="Gaps in the history">
      {problem && <li class="banner">The charts are not being updated: {problem}</li>}
      {newest.map((gap) => (
        <li key={`${gap.nodeId} ${gap.fromMs}`}>
          <span class="gap" /> {capitalized(gapText(gap, dayAndTime))}.
        </li>
      ))}
      {gaps.length > newest.length && <li>{count(gaps.length - newest.length)} earlier gaps are shaded too.</li>}
      {(oldestMs ?? toMs) > fromMs && <li class="muted">{start}</li>}
    </ul>
  );
}

/** Lists the events, newest first. Each links to the overview of the minutes around it. */
export function Events({ history: { events, eventsDroppedUntilMs } }: { readonly history: History }) {
  const linkOf = ({ timeMs }: HistoryEvent) => hashOf({ view: 'overview', query: { at: String(timeMs), range: '15m' } });
  return (
    <>
      {events.length === 0 ? (
        <p class="muted">No failover, restart or config change was recorded in this period.</p>
      ) : (
        <Table label="Events" frame="short" class="multiline" columns={['Time', 'Event']}>
          {events.toReversed().map((event, index) => (
            <tr key={events.length - index}>
              <th scope="row" class="narrow">
                <a href={linkOf(event)}>{dayAndTime(event.timeMs)}</a>
              </th>
              <td class="wrapped">
                <MarkLetter event={event} /> {capitalized(eventText(event))}
              </td>
            </tr>
          ))}
        </Table>
      )}
      {eventsDroppedUntilMs !== undefined && (
        <p>There were too many events to keep. Some before {dayAndTime(eventsDroppedUntilMs)} may be missing.</p>
      )}
    </>
  );
}

interface RecentChartsProps {
  /** The node, topic or group. */
  readonly subject: string | number;
  readonly load: (durationMs: number | undefined) => Promise<History>;
  readonly children: (history: History) => ComponentChildren;
}

/** Charts that end at the present, as a part of another page. */
function RecentCharts({ subject, load, children }: RecentChartsProps) {
  const [range, setRange] = useState(defaultRange);
  const { loaded, problem } = useHistory(() => load(parseDuration(range)), [subject, range]);
  return (
    <div class="history">
      <RangeSelect range={range} onChange={setRange} />
      <LoadStatus loaded={loaded} what="history" />
      {loaded.is === 'ready' && (
        <>
          <div class="charts">{children(loaded.value)}</div>
          <Omissions history={loaded.value} problem={problem} />
          {loaded.value.events.length > 0 && (
            <details>
              <summary>Marked events ({count(loaded.value.events.length)})</summary>
              <Events history={loaded.value} />
            </details>
          )}
        </>
      )}
    </div>
  );
}

export function NodeCharts({ nodeId }: { readonly nodeId: number }) {
  return (
    <RecentCharts subject={nodeId} load={(durationMs) => poll('describeHistory', { durationMs, node: nodeId })}>
      {(history) => <TrafficCharts history={history} />}
    </RecentCharts>
  );
}

export function TopicChart({ topic }: { readonly topic: string }) {
  const lines = [{ label: 'All replicas', figure: 'appendedRate' }] as const;
  return (
    <RecentCharts subject={topic} load={(durationMs) => poll('describeTopicHistory', { topic, durationMs })}>
      {(history) => <HistoryChart title="Appended" lines={lines} history={history} format={sizeRate} isBinary />}
    </RecentCharts>
  );
}

/** `lag` is the group's present lag, which the history has only a few seconds later. */
export function GroupLagChart({ group, lag }: { readonly group: string; readonly lag: number | undefined }) {
  const lines = [{ label: 'Total', figure: 'lagRecords', current: lag }] as const;
  return (
    <RecentCharts subject={group} load={(durationMs) => poll('describeGroupHistory', { group, durationMs })}>
      {(history) => <HistoryChart title="Lag" lines={lines} history={history} format={short} />}
    </RecentCharts>
  );
}
