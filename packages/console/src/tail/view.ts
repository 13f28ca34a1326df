// What the records tab shows. The URL holds all of it, so that every view can be shared.

import type { AdminRequest } from '@millrace/client/admin';
import { parseCount, parseTimestamp } from '@millrace/common/quantities';
import { queryLengthMax } from '@millrace/protocol/record-query';
import { utc } from '../format/times.js';
import type { Query } from '../route.js';

/** Where the list starts. From `end` and `before` it grows towards older records, and from the others towards newer ones. */
export type Start =
  'live' | 'beginning' | 'end' | { readonly offset: number } | { readonly time: number } | { readonly before: number };

export interface RecordsView {
  readonly query: string;
  /** `undefined` stands for all partitions. */
  readonly partition: number | undefined;
  readonly at: Start;
  /** The range of timestamps to list. `toMs` is exclusive. */
  readonly fromMs: number | undefined;
  readonly toMs: number | undefined;
  /** Whether the records are shown as the versions of a key. */
  readonly isHistory: boolean;
  /** What is wrong with the URL. */
  readonly problem?: string;
}

export const liveView: RecordsView = {
  query: '',
  partition: undefined,
  at: 'live',
  fromMs: undefined,
  toMs: undefined,
  isHistory: false,
};

export function viewOf(query: Query, nowMs: number): RecordsView {
  const invalid: string[] = [];
  const read = (name: string, parse: (text: string) => number | undefined) => {
    const value = query[name] === undefined ? undefined : parse(query[name]);
    if (query[name] !== undefined && value === undefined) invalid.push(name);
    return value;
  };
  const [partition, offset] = ['partition', 'offset'].map((name) => read(name, parseCount));
  const [time, before, fromMs, toMs] = ['time', 'before', 'from', 'to'].map((name) =>
    read(name, (text) => parseTimestamp(text, nowMs)),
  );
  const { q = '', at: edge, history } = query;
  if (q.length > queryLengthMax) invalid.push('q');
  if (invalid.length > 0)
    return { ...liveView, at: 'beginning', problem: `The URL has an invalid value for ${invalid.join(' and ')}.` };
  const isHistory = history !== undefined;
  const starts: readonly (Start | false)[] = [
    offset !== undefined && { offset },
    time !== undefined && { time },
    before !== undefined && { before },
    (edge === 'end' || isHistory) && 'end',
    (edge === 'beginning' || (fromMs ?? toMs) !== undefined) && 'beginning',
  ];
  return { query: q, partition, at: starts.find((start) => start !== false) ?? 'live', fromMs, toMs, isHistory };
}

export function queryOf({ query, partition, at, fromMs, toMs, isHistory }: RecordsView): Query {
  const { offset, time, before }: Partial<Record<string, number>> = typeof at === 'object' ? at : {};
  const timeText = (ms: number | undefined) => (ms === undefined ? undefined : utc(ms));
  return {
    q: query,
    partition: partition?.toString(),
    at: at === 'beginning' || at === 'end' ? at : undefined,
    offset: offset?.toString(),
    time: timeText(time),
    before: timeText(before),
    from: timeText(fromMs),
    to: timeText(toMs),
    history: isHistory ? 'true' : undefined,
  };
}

export type SearchFields = Omit<AdminRequest<'searchRecords'>, 'topic'>;

/** The search for the records on one side of the view's start, or `undefined` if that side has none. */
export function searchOf(
  view: RecordsView,
  direction: 'forward' | 'backward',
  partitionsCount: number,
): SearchFields | undefined {
  const { query, partition, at, fromMs, toMs } = view;
  if (at === (direction === 'forward' ? 'end' : 'beginning')) return undefined;
  const { offset, time, before }: Partial<Record<string, number>> = typeof at === 'object' ? at : {};
  const all = offset === undefined ? undefined : Array.from({ length: partitionsCount }, (_, index) => index);
  const range = direction === 'forward' ? { startOffset: offset } : { endOffset: offset };
  const partitions = (partition === undefined ? all : [partition])?.map((each) => ({ partition: each, ...range }));
  return { query, partitions, direction, fromMs, toMs, atMs: time ?? before };
}
