import type { Client } from '@millrace/client';
import { keyTerm, queryLengthMax } from '@millrace/protocol/record-query';
import { type Signal, useSignal } from '@preact/signals';
import { useEffect, useLayoutEffect, useMemo, useRef } from 'preact/hooks';
import { count, counted, recordRate } from '../format/numbers.js';
import type { Direction } from '../live/search.js';
import { rowLimits, Tail } from '../live/tail.js';
import type { TopicMonitor } from '../live/topic-monitor.js';
import { Bar } from '../parts/basics.js';
import { hashOf, type Route } from '../route.js';
import { csvLines, jsonLines } from '../tail/export.js';
import { type RecordRow, type SelectedRecord, sourceOf } from '../tail/row.js';
import { countsText, searchText, summaryOf } from '../tail/summary.js';
import { liveView, queryOf, type RecordsView, viewOf } from '../tail/view.js';
import { useActions, useConsole } from './context.js';
import { JumpForm } from './jump-form.js';
import { KeyHistory } from './key-history.js';
import { RecordDetail } from './record-detail.js';
import { RecordList } from './record-list.js';
import { VolumeChart } from './volume-chart.js';

// A topic's Records tab, which follows new records live or searches the stored ones. It puts together the filter, the chart of
// the topic's volume, the list and the selected record's details.
//
// What to show is a `RecordsView`, which is kept in the URL. The controls change the URL through `show`, and a new URL reopens
// the `Tail` (../live/tail.ts), which reads the records. `watch` polls the topic's partitions and offsets.

const routeTo = (topic: string, view: RecordsView): Route => ({ view: 'topic', topic, tab: 'records', query: queryOf(view) });

const queryHelp = `All terms must match, and a term that starts with - excludes records.
key=exact, key=prefix*: the key
header.NAME=VALUE: a header
value.customer.id=42, value.total>100: a field of the decoded value
word, "two words", key:word, value:word, header:word: text in any case`;

export function RecordsTab({ client, watch }: { readonly client: Client; readonly watch: TopicMonitor }) {
  const app = useConsole();
  const topic = watch.name;
  const route = app.route.value;
  const hash = hashOf(route);
  const view = useMemo(() => viewOf((route.view === 'topic' && route.query) || {}, Date.now()), [hash]);
  const tail = useMemo(() => new Tail(client, topic), [client, watch]);
  const typed = useSignal(view.query);
  const selected = useSignal<SelectedRecord | undefined>(undefined);
  const isFollowing = useSignal(true);
  /** Whether the URL names one record that has not arrived yet. */
  const awaitsRecord = useRef(false);
  const field = useRef<HTMLInputElement>(null);

  const open = () => {
    const { at, partition, query } = view;
    typed.value = query;
    selected.value = undefined;
    isFollowing.value = at === 'live' || at === 'end' || (typeof at === 'object' && 'before' in at);
    tail.open(view);
    awaitsRecord.current = typeof at === 'object' && 'offset' in at && partition !== undefined && query === '';
  };
  useLayoutEffect(open, [tail, view]);
  useEffect(() => () => tail.stop(), [tail]);
  useEffect(
    () =>
      tail.renderVersion.subscribe(() => {
        const rows = awaitsRecord.current ? tail.rows.toArray() : [];
        const index = rows.findIndex(({ kind }) => kind === 'record');
        if (index < 0) return;
        awaitsRecord.current = false;
        selected.value = { number: tail.rows.first + index, row: rows[index] as RecordRow };
      }),
    [tail],
  );

  const show = (changes: Partial<RecordsView>) => {
    const target = routeTo(topic, { ...view, query: typed.value, ...changes });
    if (hashOf(target) === hash) open();
    else app.navigate(target);
  };
  const loadMore = (direction: Direction) => {
    isFollowing.value = false;
    const other = tail.loadMore(direction);
    if (other !== undefined) show(other);
  };
  /** A search starts over at the newest record. It keeps a time range or a partition that was chosen in the form. */
  const search = () => {
    const isOneRecord = typeof view.at === 'object' && 'offset' in view.at;
    const at = (view.fromMs ?? view.toMs) !== undefined ? 'beginning' : typed.value === '' ? 'live' : 'end';
    show({ at, partition: isOneRecord ? undefined : view.partition, isHistory: view.isHistory && typed.value === view.query });
  };
  const main = mainActionOf(tail, loadMore, open);
  const wholeTopic = { fromMs: undefined, toMs: undefined, isHistory: false };
  useActions({
    find: () => field.current?.focus(),
    pause: () => main.run?.(),
    end: () => show({ ...wholeTopic, at: 'live' }),
    beginning: () => show({ ...wholeTopic, at: 'beginning' }),
  });
  const details = watch.details.value.is === 'ready' ? watch.details.value.value : undefined;
  const isEmpty = details?.usage.every(({ logStartOffset, highWatermark }) => logStartOffset === highWatermark) ?? false;
  return (
    <div class={selected.value === undefined ? 'records' : 'records with-detail'}>
      <div class="bar" role="toolbar" aria-label="Records">
        <button
          type="button"
          class={main.label === 'Next page' ? 'main' : ''}
          disabled={!main.run}
          title="Space"
          onClick={main.run}
        >
          {main.label}
        </button>
        <form
          class="search"
          onSubmit={(event) => {
            event.preventDefault();
            search();
          }}
        >
          <input
            ref={field}
            type="search"
            aria-label="Filter records"
            title={queryHelp}
            placeholder="key=ann  header.trace=abc  value.total>100  words"
            maxLength={queryLengthMax}
            value={typed.value}
            onInput={(event) => {
              typed.value = event.currentTarget.value;
              if (view.at === 'live') app.replace(routeTo(topic, { ...view, query: typed.value }));
            }}
          />
          <button type="submit">Search</button>
        </form>
        <JumpForm key={JSON.stringify({ ...view, query: '' })} view={view} partitions={details?.partitions.length} show={show} />
      </div>
      <VolumeChart
        topic={topic}
        view={view}
        isEmpty={isEmpty}
        isTiered={details?.usage.some(({ tiering }) => tiering !== undefined) ?? false}
        onRange={(fromMs, toMs) => show({ at: 'beginning', fromMs, toMs })}
      />
      <TailState tail={tail} watch={watch} isFollowing={isFollowing} loadMore={loadMore} />
      <Omissions tail={tail} watch={watch} />
      <div class="panes">
        {view.isHistory ? <KeyHistory tail={tail} /> : <RecordList tail={tail} selected={selected} isFollowing={isFollowing} />}
        {selected.value !== undefined && (
          <RecordDetail decoder={tail.decoder} row={selected.value.row} onClose={() => (selected.value = undefined)}>
            <RecordLinks topic={topic} row={selected.value.row} />
          </RecordDetail>
        )}
      </div>
    </div>
  );
}

/** What the first button and the space bar do in the list's current phase. */
function mainActionOf(
  tail: Tail,
  loadMore: (direction: Direction) => void,
  reopen: () => void,
): { label: string; run?: () => void } {
  const { phase, isPaused } = tail.reading.value;
  const goOn = () => loadMore(tail.direction);
  switch (phase.name) {
    case 'live':
      return { label: isPaused ? 'Resume' : 'Pause', run: () => tail.togglePause() };
    case 'searching':
      return { label: 'Cancel', run: () => tail.cancel() };
    case 'held':
      return { label: 'Next page', run: goOn };
    case 'cancelled':
      return { label: 'Continue', run: goOn };
    case 'failed':
      return {
        label: 'Try again',
        run: tail.searchCounts.value.progress !== undefined && tail.hasMore(tail.direction) ? goOn : reopen,
      };
    case 'incomplete':
      return { label: 'Try again', run: reopen };
    case 'done':
      return { label: 'Refresh', run: reopen };
    default:
      return { label: 'Pause' };
  }
}

interface TailStateProps {
  readonly tail: Tail;
  readonly watch: TopicMonitor;
  readonly isFollowing: Signal<boolean>;
  readonly loadMore: (direction: Direction) => void;
}

/** Lag below this many records is not shown. */
const visibleLagMin = 10_000;

function TailState({ tail, watch, isFollowing, loadMore }: TailStateProps) {
  const { link } = useConsole();
  const reading = tail.reading.value;
  const { name: phase } = reading.phase;
  const counts = tail.counts.value;
  const { at, query, partition, fromMs, toMs } = tail.view.value;
  const isNarrowed = typeof at === 'object' || (partition ?? fromMs ?? toMs) !== undefined;
  const { label, advice } = summaryOf(reading, link.state.value === 'connected', tail.isSampling.value);
  const isBad = phase === 'failed' || phase === 'ended' || phase === 'incomplete';
  const isGood = (phase === 'live' && !reading.isPaused) || phase === 'done';
  const isSearch = at !== 'live' && phase !== 'live' && (query !== '' || (fromMs ?? toMs) !== undefined);
  const { progress = { searched: Number.NaN, total: 0 } } = tail.searchCounts.value;
  const text = isSearch ? searchText(tail.searchCounts.value) : countsText(counts, query !== '');
  return (
    <div class="tail-state">
      <span class={`state ${isBad ? 'bad' : isGood ? 'connected' : 'connecting'}`}>
        <span role="status" aria-label="Reading">
          {label}
        </span>
      </span>
      <span class="counts" title={`The list keeps ${count(rowLimits.countMax)} records`}>
        {isSearch && progress.searched < progress.total ? (
          <Bar label="Search progress" part={progress.searched / progress.total}>
            {text}
          </Bar>
        ) : (
          text
        )}
      </span>
      {phase === 'live' && <span class="muted">{recordRate(watch.usage.value?.recordRate)} appended</span>}
      {counts.behind >= visibleLagMin && <span class="muted">{count(counts.behind)} behind</span>}
      {advice !== '' && <span class={isBad ? 'failure' : 'muted'}>{advice}</span>}
      {at === 'live' && query !== '' && (
        <span class="muted">This filters recent and new records. Press Enter to search all.</span>
      )}
      {isSearch && query !== '' && isNarrowed && (
        <span class="muted">
          This searches a part of the topic.{' '}
          <a href={hashOf(routeTo(tail.topic, { ...liveView, query, at: 'end' }))}>Search all of it</a>
        </span>
      )}
      <span class="grow" />
      {!isFollowing.value && phase === 'live' && (
        <button type="button" onClick={() => (isFollowing.value = true)}>
          Follow newest ↓
        </button>
      )}
      {(['backward', 'forward'] as const).map(
        (direction) =>
          tail.hasMore(direction) && (
            <button key={direction} type="button" disabled={phase === 'searching'} onClick={() => loadMore(direction)}>
              {direction === 'forward' ? 'Newer' : 'Older'}
            </button>
          ),
      )}
      {tail.rows.count > 0 &&
        (['JSON', 'CSV'] as const).map((format) => (
          <button key={format} type="button" title="Saves the listed records" onClick={() => void download(tail, format)}>
            Export {format}
          </button>
        ))}
    </div>
  );
}

async function download({ topic, rows, decoder }: Tail, format: 'JSON' | 'CSV'): Promise<void> {
  const records = rows.toArray().filter((row) => row.kind === 'record');
  await decoder.load(records.map(sourceOf));
  const decode = decoder.shown.bind(decoder);
  const link = document.createElement('a');
  link.href = URL.createObjectURL(new Blob(format === 'CSV' ? csvLines(records, decode) : jsonLines(topic, records, decode)));
  link.download = `${topic}.${format === 'CSV' ? 'csv' : 'jsonl'}`;
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), 60_000);
}

/** Says which records the list may lack, and why. */
function Omissions({ tail, watch }: { readonly tail: Tail; readonly watch: TopicMonitor }) {
  const gaps = tail.gaps.value;
  const { undecoded } = tail.searchCounts.value;
  const details = watch.details.value;
  const usage = details.is === 'ready' && tail.reading.value.phase.name === 'done' ? details.value.usage : [];
  const heldBack = usage.reduce((sum, { highWatermark, lastStableOffset }) => sum + highWatermark - lastStableOffset, 0);
  return (
    <>
      {gaps.length > 0 && (
        <div class="banner" role="alert">
          The list may lack records, because parts of the topic could not be read.
          <ul>
            {gaps.slice(0, 5).map(({ partition, error }, index) => (
              <li key={index}>{`Partition ${partition}: ${error.message}`}</li>
            ))}
            {gaps.length > 5 && <li>…</li>}
          </ul>
        </div>
      )}
      {undecoded > 0 && (
        <div class="banner" role="alert">
          {`The search could not decode ${counted(undecoded, 'record')}, which may match too. `}
          Fields are read from JSON, and from values with a schema that you may read, up to 2 MiB.
        </div>
      )}
      {tail.decoder.problem.value && (
        <div class="banner" role="alert">
          Some {tail.decoder.problem.value}
        </div>
      )}
      {heldBack > 0 && (
        <p class="muted">
          Not searched: {counted(heldBack, 'record')} in or behind <a href="#/transactions">open transactions</a>.
        </p>
      )}
    </>
  );
}

function RecordLinks({ topic, row: { partition, offset, timestamp, key } }: { readonly topic: string; readonly row: RecordRow }) {
  const linkTo = (view: Partial<RecordsView>) => hashOf(routeTo(topic, { ...liveView, ...view }));
  return (
    <p class="record-links">
      <a href={linkTo({ partition, at: { offset } })}>Link to this record</a>
      {key.bytes !== null && <a href={linkTo({ query: keyTerm(key.bytes), isHistory: true })}>History of this key</a>}
      {timestamp >= 0 && <a href={linkTo({ at: { time: timestamp } })}>All partitions at this time</a>}
    </p>
  );
}
