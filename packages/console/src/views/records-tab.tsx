import type { Client } from '@millrace/client';
import { type Signal, useSignal } from '@preact/signals';
import { useEffect, useMemo, useRef } from 'preact/hooks';
import { count, recordRate } from '../format/numbers.js';
import { rowLimits, Tail } from '../live/tail.js';
import type { TopicMonitor } from '../live/topic-monitor.js';
import { parseFilter } from '../tail/filter.js';
import type { SelectedRecord } from '../tail/row.js';
import { countsText, summaryOf } from '../tail/summary.js';
import { useActions, useConsole } from './context.js';
import { JumpForm } from './jump-form.js';
import { RecordDetail } from './record-detail.js';
import { RecordList } from './record-list.js';

interface TailStateProps {
  readonly tail: Tail;
  readonly watch: TopicMonitor;
  readonly filter: string;
  readonly isFollowing: Signal<boolean>;
}

/** Lag below this many records is not shown. */
const visibleLagMin = 10_000;

function TailState({ tail, watch, filter, isFollowing }: TailStateProps) {
  const { link } = useConsole();
  const reading = tail.reading.value;
  const counts = tail.counts.value;
  const { label, advice } = summaryOf(reading, link.state.value === 'connected', tail.isSampling.value);
  const isBad = reading.phase.name === 'failed' || reading.phase.name === 'ended';
  return (
    <div class="tail-state">
      <span class={`state ${isBad ? 'bad' : reading.phase.name === 'live' && !reading.isPaused ? 'connected' : 'connecting'}`}>
        <span role="status" aria-label="Reading">
          {label}
        </span>
      </span>
      <span class="counts" title={`The list keeps the latest ${count(rowLimits.countMax)} records`}>
        {countsText(counts, !parseFilter(filter).isEmpty)}
      </span>
      <span class="muted">{recordRate(watch.usage.value?.recordRate)} appended</span>
      {counts.behind >= visibleLagMin && <span class="muted">{count(counts.behind)} behind</span>}
      {advice !== '' && <span class={isBad ? 'failure' : 'muted'}>{advice}</span>}
      {reading.phase.name === 'failed' && (
        <button type="button" onClick={() => tail.jump(tail.from.value, tail.partition.value)}>
          Try again
        </button>
      )}
      <span class="grow" />
      {!isFollowing.value && reading.phase.name === 'live' && (
        <button type="button" onClick={() => (isFollowing.value = true)}>
          Follow newest ↓
        </button>
      )}
    </div>
  );
}

export function RecordsTab({ client, watch }: { readonly client: Client; readonly watch: TopicMonitor }) {
  const tail = useMemo(() => new Tail(client, watch.name), [client, watch]);
  const filter = useSignal('');
  const selected = useSignal<SelectedRecord | undefined>(undefined);
  const isFollowing = useSignal(true);
  const field = useRef<HTMLInputElement>(null);
  const jump = (from: Parameters<Tail['jump']>[0], partition: number | undefined) => {
    isFollowing.value = from === 'end';
    selected.value = undefined;
    tail.jump(from, partition);
  };
  useEffect(() => {
    // Keep the filter text when the client is replaced because the cluster changed.
    tail.setFilter(filter.peek());
    tail.jump('end', undefined);
    return () => tail.close();
  }, [tail, filter]);
  const toggle = () => (tail.reading.value.isPaused || tail.reading.value.phase.name === 'held' ? tail.resume() : tail.pause());
  useActions({
    find: () => field.current?.focus(),
    pause: toggle,
    end: () => jump('end', tail.partition.value),
    beginning: () => jump('beginning', tail.partition.value),
  });
  const details = watch.details.value;
  const partitions = details.is === 'ready' ? details.value.partitions.length : undefined;
  return (
    <div class={selected.value === undefined ? 'records' : 'records with-detail'}>
      <div class="bar" role="toolbar" aria-label="Records">
        <PauseButton tail={tail} toggle={toggle} />
        <input
          ref={field}
          type="search"
          aria-label="Filter records"
          title={
            'All terms must match. Examples: "two words", -exclude, key:word, value:word, header:name=value. The node evaluates key=exact and key=prefix*.'
          }
          placeholder="Filter: words, -exclude, key=prefix*"
          value={filter.value}
          onInput={(event) => {
            filter.value = event.currentTarget.value;
            tail.setFilter(filter.value);
          }}
          onChange={() => {
            // The rows on screen were selected by the previous filter, so reread from the same position.
            if (tail.from.value !== 'end') jump(tail.from.value, tail.partition.value);
          }}
        />
        <JumpForm tail={tail} partitions={partitions} jump={jump} />
      </div>
      <TailState tail={tail} watch={watch} filter={filter.value} isFollowing={isFollowing} />
      {tail.decoder.problem.value && (
        <div class="banner" role="alert">
          Some {tail.decoder.problem.value}
        </div>
      )}
      <div class="panes">
        <RecordList tail={tail} filter={filter.value} selected={selected} isFollowing={isFollowing} />
        {selected.value !== undefined && (
          <RecordDetail decoder={tail.decoder} row={selected.value.row} onClose={() => (selected.value = undefined)} />
        )}
      </div>
    </div>
  );
}

function PauseButton({ tail, toggle }: { readonly tail: Tail; readonly toggle: () => void }) {
  const { phase, isPaused } = tail.reading.value;
  const isFinished = phase.name === 'ended' || phase.name === 'failed';
  const isHeld = phase.name === 'held';
  return (
    <button type="button" class={isHeld ? 'main' : ''} disabled={isFinished} title="Space" onClick={toggle}>
      {isHeld ? 'Next page' : isPaused ? 'Resume' : 'Pause'}
    </button>
  );
}
