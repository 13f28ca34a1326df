import { parseTimestamp } from '@millrace/common/quantities';
import { useSignal } from '@preact/signals';
import { useRef } from 'preact/hooks';
import { dateTime } from '../format/times.js';
import { Options } from '../parts/basics.js';
import { TextInput } from '../parts/field.js';
import { type JumpKind, parseJump } from '../tail/jump.js';
import type { RecordsView } from '../tail/view.js';
import { useActions } from './context.js';

// The form in a topic's Records tab that chooses where the list starts: the newest records, the beginning, an offset, a time or a
// range of times, in one partition or all. It edits a `RecordsView`, the description of the list that is kept in the URL.

type Kind = JumpKind | 'range';

const kinds: readonly (readonly [Kind, string])[] = [
  ['end', 'Newest (live)'],
  ['beginning', 'Beginning'],
  ['offset', 'Offset'],
  ['time', 'Time'],
  ['range', 'Time range'],
];
const fieldNames: Readonly<Record<Kind, readonly string[]>> = {
  end: [],
  beginning: [],
  offset: ['Offset'],
  time: ['Time'],
  range: ['From', 'Until'],
};
/** Maximum partitions in the dropdown. A longer list would be unusable. */
const listedMax = 2_000;

interface Choice {
  readonly kind: Kind;
  readonly texts: readonly string[];
}

function choiceOf({ at, fromMs, toMs }: RecordsView): Choice {
  if ((fromMs ?? toMs) !== undefined)
    return { kind: 'range', texts: [fromMs, toMs].map((ms) => (ms === undefined ? '' : dateTime(ms))) };
  if (typeof at === 'string') return { kind: at === 'beginning' ? at : 'end', texts: [] };
  return 'offset' in at
    ? { kind: 'offset', texts: [String(at.offset)] }
    : { kind: 'time', texts: [dateTime('time' in at ? at.time : at.before)] };
}

/** Returns the changes to the view, or what is wrong with the input. A range may leave one of its ends open. */
function parseChoice({ kind, texts }: Choice, nowMs: number): Partial<RecordsView> | string {
  const [first = '', second = ''] = texts;
  const given = kind === 'range' && first + second !== '' ? [first, second].filter((text) => text !== '') : [first];
  const jumps = given.map((text) => parseJump(kind === 'range' ? 'time' : kind, text, nowMs));
  for (const jump of jumps) {
    if (!jump.isValid) return jump.why;
    if (kind !== 'range')
      return { at: jump.from === 'end' ? 'live' : jump.from, fromMs: undefined, toMs: undefined, isHistory: false };
  }
  const fromMs = parseTimestamp(first, nowMs);
  const toMs = parseTimestamp(second, nowMs);
  return (fromMs ?? -1) < (toMs ?? Number.POSITIVE_INFINITY)
    ? { at: 'beginning', fromMs, toMs }
    : 'The range must end after it starts.';
}

interface JumpFormProps {
  /** The view that the form starts with. */
  readonly view: RecordsView;
  readonly partitions: number | undefined;
  readonly show: (changes: Partial<RecordsView>) => void;
}

export function JumpForm({ view, partitions, show }: JumpFormProps) {
  const choice = useSignal(choiceOf(view));
  const problem = useSignal('');
  const select = useRef<HTMLSelectElement>(null);
  useActions({ jump: () => select.current?.focus() });
  const { kind, texts } = choice.value;

  const choose = (chosen: Choice) => {
    choice.value = chosen;
    problem.value = '';
  };

  return (
    <form
      class="jump"
      aria-label="Jump"
      onSubmit={(event) => {
        event.preventDefault();
        const changes = parseChoice(choice.value, Date.now());
        if (typeof changes === 'string') problem.value = changes;
        else show(changes);
      }}
    >
      <label>
        <span>Partition</span>
        <select
          aria-label="Partition"
          value={view.partition?.toString() ?? ''}
          onChange={({ currentTarget: { value } }) => show({ partition: value === '' ? undefined : Number(value) })}
        >
          <option value="">All</option>
          <Options of={[...Array(Math.min(partitions ?? 0, listedMax)).keys()]} />
        </select>
      </label>
      <label>
        <span>Jump to</span>
        <select ref={select} value={kind} onChange={(event) => choose({ kind: event.currentTarget.value as Kind, texts: [] })}>
          <Options of={kinds} />
        </select>
      </label>
      {fieldNames[kind].map((name, index, names) => (
        <TextInput
          key={name}
          aria-label={name}
          aria-invalid={problem.value !== ''}
          placeholder={kind === 'offset' ? '12345' : `${name}: 14:30, 15m, 2026-01-31`}
          value={texts[index] ?? ''}
          onText={(input) => choose({ kind, texts: names.map((_, each) => (each === index ? input : (texts[each] ?? ''))) })}
        />
      ))}
      <button type="submit">Go</button>
      {problem.value !== '' && (
        <small class="problem" role="alert">
          {problem.value}
        </small>
      )}
    </form>
  );
}
