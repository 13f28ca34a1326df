import type { TopicVolume } from '@millrace/client/admin';
import { useSignal } from '@preact/signals';
import { count } from '../format/numbers.js';
import { dateTime, duration } from '../format/times.js';
import { admin } from '../live/http.js';
import { isDenied } from '../live/loaded.js';
import type { RecordsView } from '../tail/view.js';
import { useLoaded } from './use-loaded.js';

interface VolumeChartProps {
  readonly topic: string;
  readonly view: RecordsView;
  /** The volume is counted again when this changes. */
  readonly isEmpty: boolean;
  /** A tiered topic is counted less often, because that reads from its bucket. */
  readonly isTiered: boolean;
  readonly onRange: (fromMs: number, toMs: number) => void;
}

/** The topic's records over its whole retention. A drag chooses a time range, and a click the range of one bar. */
export function VolumeChart({ topic, view, isEmpty, isTiered, onRange }: VolumeChartProps) {
  const { partition } = view;
  const loaded = useLoaded(
    () => admin().describeTopicVolume({ topic, partition }),
    [partition, isEmpty, isTiered],
    undefined,
    isTiered ? 3_600_000 : 60_000,
  );
  // A token that is limited to some keys is denied this count, because it includes the records of other keys.
  if (isDenied(loaded)) return null;
  return (
    <figure class="volume" aria-label="Volume">
      {loaded.is === 'ready' && <Bars volume={loaded.value} view={view} onRange={onRange} />}
      {loaded.is === 'failed' && <p class="muted">Failed to count the records: {loaded.why}</p>}
    </figure>
  );
}

const minuteText = (ms: number) => dateTime(ms).slice(0, 16);

function Bars({ volume, view, onRange }: { readonly volume: TopicVolume } & Pick<VolumeChartProps, 'view' | 'onRange'>) {
  const { startMs, intervalMs, counts, partitionsCount, countedPartitions } = volume;
  /** Where the drag began and where the pointer is, in bars from the left edge. */
  const drag = useSignal<readonly [number, number] | undefined>(undefined);
  const timeAt = (bars: number) => Math.round(startMs + bars * intervalMs);
  const barsAt = (event: PointerEvent & { readonly currentTarget: Element }) => {
    const { left, width } = event.currentTarget.getBoundingClientRect();
    return Math.min(1, Math.max(0, (event.clientX - left) / width)) * counts.length;
  };
  const finishDrag = () => {
    if (drag.value === undefined) return;
    const left = Math.min(...drag.value);
    const right = Math.max(...drag.value);
    drag.value = undefined;
    if (right - left > counts.length / 400) onRange(timeAt(left), timeAt(right));
    else onRange(timeAt(Math.floor(left)), timeAt(Math.floor(left) + 1));
  };
  const { time, before }: Partial<Record<string, number>> = typeof view.at === 'object' ? view.at : {};
  const marked =
    (view.fromMs ?? view.toMs) === undefined ? [time ?? before] : [view.fromMs ?? startMs, view.toMs ?? timeAt(counts.length)];
  const chosen = drag.value ?? marked.flatMap((ms) => (ms === undefined ? [] : [(ms - startMs) / intervalMs]));
  const highest = Math.max(1, ...counts);
  const partly = countedPartitions < partitionsCount ? `Only ${countedPartitions} of ${count(partitionsCount)} partitions. ` : '';
  const summary = counts.length === 0 ? 'No records with timestamps' : `Up to ${count(highest)} per ${duration(intervalMs)}`;
  return (
    <>
      <svg
        role="img"
        aria-label={`Records over time. ${summary}.`}
        viewBox={`0 0 ${counts.length} 1`}
        preserveAspectRatio="none"
        onPointerDown={(event) => {
          event.currentTarget.setPointerCapture(event.pointerId);
          if (counts.length > 0 && event.button === 0) drag.value = [barsAt(event), barsAt(event)];
        }}
        onPointerMove={(event) => (drag.value &&= [drag.value[0], barsAt(event)])}
        onPointerUp={finishDrag}
        onPointerCancel={() => (drag.value = undefined)}
      >
        {counts.map((records, index) => {
          // A bar with few records stays visible.
          const height = records === 0 ? 0 : Math.max(0.04, records / highest);
          return (
            <rect key={index} x={index + 0.05} y={1 - height} width={0.9} height={height}>
              <title>{`${minuteText(timeAt(index))}: about ${count(records)} records`}</title>
            </rect>
          );
        })}
        {chosen.length > 0 && (
          <rect
            class="chosen"
            x={Math.min(...chosen)}
            width={Math.max(...chosen) - Math.min(...chosen) + counts.length / 1000}
            height={1}
          />
        )}
      </svg>
      <figcaption>
        <span>{minuteText(drag.value ? timeAt(Math.min(...drag.value)) : startMs)}</span>
        <span>{`${partly}${summary}${counts.length === 0 ? '' : '. Drag to choose a range.'}`}</span>
        <span>{minuteText(timeAt(drag.value ? Math.max(...drag.value) : counts.length))}</span>
      </figcaption>
    </>
  );
}
