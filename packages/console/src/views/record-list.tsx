// biome-ignore-all lint/a11y/useSemanticElements: a table element would announce the rendered row count, not the total
// biome-ignore-all lint/a11y/useFocusableInteractive: the grid is a single tab stop and identifies the selected row

import { isInternalTopic } from '@millrace/protocol/internal-topics';
import { type Signal, useSignal } from '@preact/signals';
import { useEffect, useLayoutEffect, useRef } from 'preact/hooks';
import type { Tail } from '../live/tail.js';
import { Empty } from '../parts/basics.js';
import { rangeOf, scrollToRow, type Viewport } from '../tail/range.js';
import type { SelectedRecord } from '../tail/row.js';
import { DialogButton } from './action-dialog.js';
import { useActions } from './context.js';
import { lineId, RecordLine, rowHeight } from './record-line.js';

// The scrolling list in a topic's Records tab. Its rows come from a `Tail` (../live/tail.ts), which reads or searches the topic
// and keeps a bounded buffer of rows, numbered from `first` up to `end`.
//
// Rows are added and evicted at both ends, which moves the others. If 100 rows are evicted from the top while the user is
// reading, the list scrolls up by 100 row heights, so the same rows stay on screen.

interface RecordListProps {
  readonly tail: Tail;
  readonly selected: Signal<SelectedRecord | undefined>;
  readonly isFollowing: Signal<boolean>;
}

const columns = ['Time', 'Partition', 'Offset', 'Key', 'Value'];

/**
 * A virtual list that renders only the visible rows. In follow mode it keeps the newest row in view. Otherwise the visible
 * rows stay in place as rows are added or evicted.
 */
export function RecordList({ tail, selected, isFollowing }: RecordListProps) {
  const box = useRef<HTMLDivElement>(null);
  const viewport = useSignal<Viewport>({ scrollTop: 0, height: 600 });
  const renderedFirst = useRef(tail.rows.first);
  const lastTop = useRef(0);
  // Reading the signal makes this component re-render when the rows change.
  const renderVersion = tail.renderVersion.value;
  const { first, end } = tail.rows;

  const updateViewport = () => {
    const element = box.current;
    if (element === null) return;
    lastTop.current = element.scrollTop;
    // The header takes up one row's height.
    viewport.value = { scrollTop: element.scrollTop, height: element.clientHeight - rowHeight };
  };
  const scrollTo = (top: number) => {
    const element = box.current;
    if (element === null) return;
    element.scrollTop = top;
    updateViewport();
  };

  useEffect(() => {
    const element = box.current;
    if (element === null) return;
    const observer = new ResizeObserver(updateViewport);
    observer.observe(element);
    return () => observer.disconnect();
  });

  // Adjust the scroll position after each render of the rows.
  useLayoutEffect(() => {
    const dropped = first - renderedFirst.current;
    renderedFirst.current = first;
    if (isFollowing.value) scrollTo((end - first) * rowHeight);
    // After older rows were asked for, the list shows where they meet the others.
    else if (dropped < 0 && selected.value === undefined) scrollTo(-dropped * rowHeight - viewport.value.height / 2);
    else if (dropped < 0 || (dropped > 0 && viewport.value.scrollTop > 0))
      scrollTo(Math.max(0, viewport.value.scrollTop - dropped * rowHeight));
    // If the list shrank, the browser moved the scroll position. Record it so that it is not mistaken for user scrolling.
    else updateViewport();
  }, [renderVersion, first, end, isFollowing.value]);

  const onScroll = () => {
    const element = box.current;
    if (element === null) return;
    const isAtEnd = element.scrollTop + element.clientHeight >= element.scrollHeight - rowHeight;
    // Only scrolling up leaves follow mode, and only scrolling down to the end enters it. Added or evicted rows do neither.
    if (element.scrollTop < lastTop.current - 1) isFollowing.value = false;
    else if (isAtEnd && element.scrollTop > lastTop.current) isFollowing.value = true;
    updateViewport();
  };

  const select = (number: number) => {
    const row = tail.rows.at(number);
    if (row?.kind !== 'record') return;
    selected.value = { number, row };
    isFollowing.value = false;
    scrollTo(scrollToRow(number, tail.rows.first, rowHeight, viewport.value));
  };

  const step = (by: 1 | -1) => {
    const { first: oldest, end: newest } = tail.rows;
    const from = selected.value === undefined ? (by > 0 ? oldest - 1 : newest) : Math.max(oldest - 1, selected.value.number);
    for (let number = from + by; number >= oldest && number < newest; number += by) {
      if (tail.rows.at(number)?.kind === 'record') return select(number);
    }
  };
  useActions({ next: () => step(1), previous: () => step(-1) });

  const range = rangeOf(first, end, rowHeight, viewport.value);
  const numbers = Array.from({ length: range.to - range.from }, (_, index) => range.from + index);
  return (
    <div class="record-list">
      <div
        ref={box}
        class="grid"
        role="grid"
        aria-label="Records"
        aria-rowcount={end - first + 1}
        aria-colcount={columns.length}
        aria-activedescendant={selected.value === undefined ? undefined : lineId(selected.value.number)}
        tabIndex={0}
        onScroll={onScroll}
      >
        <div class="grid-head" role="rowgroup">
          <div class="grid-row" role="row" aria-rowindex={1}>
            {columns.map((name) => (
              <span key={name} role="columnheader" class={`cell ${name.toLowerCase()}`}>
                {name}
              </span>
            ))}
          </div>
        </div>
        <div class="grid-body" role="rowgroup">
          <div style={{ height: `${(end - first) * rowHeight}px`, position: 'relative' }} role="presentation">
            <div style={{ transform: `translateY(${range.top}px)` }} role="presentation">
              {numbers.map((number) => (
                <RecordLine
                  decoder={tail.decoder}
                  key={number}
                  number={number}
                  index={number - first + 2}
                  row={tail.rows.at(number)}
                  isSelected={selected.value?.number === number}
                  select={select}
                />
              ))}
            </div>
          </div>
        </div>
      </div>
      {end === first && <EmptyList tail={tail} />}
    </div>
  );
}

export function EmptyList({ tail }: { readonly tail: Tail }) {
  const { phase } = tail.reading.value;
  const filter = tail.view.value.query;
  if (phase.name === 'opening') return <Empty title="Opening…" />;
  if (phase.name === 'failed') {
    return (
      <Empty title="Failed to read records" isAlert>
        <p>{phase.why}</p>
        <p>Try again, or jump to another position.</p>
      </Empty>
    );
  }
  if (phase.name !== 'live') return <Empty title={phase.name === 'done' ? 'No records match' : 'No records found so far'} />;
  return (
    <Empty title={filter === '' ? 'Waiting for records' : 'No recent record matches the filter'}>
      <p>New records appear here as they are produced.</p>
      {filter === '' && !isInternalTopic(tail.topic) && (
        <p>
          <DialogButton dialog="produce" label="Produce record" />
        </p>
      )}
    </Empty>
  );
}
