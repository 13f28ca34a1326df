// Pure state machine that decides whether the record list keeps reading. live/tail.ts acts on it.
//
// ```
// opening ─opened─► catching-up ─all ends reached─► live
//                      │   ▲
//            page full │   │ continue
//                      ▼   │
//                     held ┘          any ─ended─► ended   any ─failed─► failed
// ```
//
// Live records are sampled if they arrive too fast. Historical records are shown in full, one page at a time, because the
// point of jumping to an offset is to see what is there. Pausing is independent of the phase: it keeps the position and
// skips nothing.

export type Phase =
  | { readonly name: 'opening' }
  /** `ends` holds each partition's end offset when reading started. A partition is live once it gets there. */
  | { readonly name: 'catching-up'; readonly ends: ReadonlyMap<number, number>; readonly pageRemaining: number }
  | { readonly name: 'held'; readonly ends: ReadonlyMap<number, number> }
  | { readonly name: 'live' }
  | { readonly name: 'ended'; readonly why: string }
  | { readonly name: 'failed'; readonly why: string };

export interface ReadState {
  readonly phase: Phase;
  readonly isPaused: boolean;
}

export type ReadEvent =
  | { readonly type: 'opened'; readonly places: readonly PartitionRange[] }
  | { readonly type: 'batch'; readonly partition: number; readonly nextOffset: number; readonly shown: number }
  | { readonly type: 'pause' | 'continue' }
  | { readonly type: 'ended' | 'failed'; readonly why: string };

/** A partition's start offset and its current end offset. */
export interface PartitionRange {
  readonly partition: number;
  readonly offset: number;
  readonly end: number;
}

/** Number of records shown before reading waits for the user to continue. */
export const pageMax = 1_000;

export const initialState: ReadState = { phase: { name: 'opening' }, isPaused: false };

export function nextState(state: ReadState, event: ReadEvent): ReadState {
  const { phase } = state;
  switch (event.type) {
    case 'pause':
      return { ...state, isPaused: true };
    case 'continue':
      return { isPaused: false, phase: phase.name === 'held' ? catchUpPhase(phase.ends, pageMax) : phase };
    case 'ended':
    case 'failed':
      return { ...state, phase: { name: event.type, why: event.why } };
    case 'opened':
      return phase.name === 'opening' ? { ...state, phase: catchUpPhase(endsOf(event.places), pageMax) } : state;
    case 'batch':
      if (phase.name === 'held') return { ...state, phase: { ...phase, ends: remainingEnds(phase.ends, event) } };
      return phase.name === 'catching-up'
        ? { ...state, phase: catchUpPhase(remainingEnds(phase.ends, event), phase.pageRemaining - event.shown) }
        : state;
  }
}

export function mayRead({ phase, isPaused }: ReadState): boolean {
  return !isPaused && (phase.name === 'catching-up' || phase.name === 'live');
}

/** How many more records fit on the current page. Undefined when live, where records are sampled instead. */
export function pageCapacity({ phase }: ReadState): number | undefined {
  return phase.name === 'catching-up' ? phase.pageRemaining : undefined;
}

function endsOf(places: readonly PartitionRange[]): ReadonlyMap<number, number> {
  return new Map(places.filter(({ offset, end }) => offset < end).map(({ partition, end }) => [partition, end]));
}

function catchUpPhase(ends: ReadonlyMap<number, number>, pageRemaining: number): Phase {
  if (ends.size === 0) return { name: 'live' };
  return pageRemaining > 0 ? { name: 'catching-up', ends, pageRemaining } : { name: 'held', ends };
}

type Batch = Extract<ReadEvent, { readonly type: 'batch' }>;

function remainingEnds(ends: ReadonlyMap<number, number>, { partition, nextOffset }: Batch): ReadonlyMap<number, number> {
  const isReached = nextOffset >= (ends.get(partition) ?? Number.POSITIVE_INFINITY);
  return isReached ? new Map([...ends].filter(([other]) => other !== partition)) : ends;
}
