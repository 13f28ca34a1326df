// Decides whether a backtracking engine, such as V8's, can take more than linear time for a regular expression.
//
// The expression becomes an automaton with one state for each character or class in it (Glushkov's construction), and one more
// that stands for the search: it skips any character and tries again. The engine walks every path that fails. Their total length
// is linear in the input unless some text can lead from a state p to p, from p to q, and from q to q (Weber and Seidl, 1991):
// repeating that text then gives a new path through q's loop for each repetition. Paths that reach a state from which the match
// is certain do not count, because the engine never backtracks from there.
//
// The answer errs only on the safe side: it ignores which alternative is tried first, and assumes that an assertion can go either
// way. It takes each match to be searched for once, as `exec`, `replace`, `split` and `matchAll` do.

import { type AST, parseRegExpLiteral, visitRegExpAST } from '@eslint-community/regexpp';

interface State {
  /** The source text, for messages. */
  readonly raw: string;
  /** The characters that lead into this state, as one bit for each character of the sample. */
  readonly characters: bigint;
  /** A state is listed once for each way to reach it. */
  readonly next: State[];
}

/** The automaton of a part of the expression. */
interface Part {
  readonly first: readonly State[];
  readonly last: readonly State[];
  /** The states of `last` after which no assertion has to hold. */
  readonly certain: readonly State[];
  /** The number of ways to match the empty string, and whether one of them needs no assertion. */
  readonly emptyCount: number;
  readonly isOptional: boolean;
}

const empty: Part = { first: [], last: [], certain: [], emptyCount: 1, isOptional: true };
const assertion: Part = { ...empty, isOptional: false };

/** A larger count, as in `{1,500}`, is treated as unlimited. */
const countMax = 32;

/** Returns why the literal, such as `/\s+$/g`, may take more than linear time, or `undefined` if it cannot. */
export function superLinearReason(literal: string): string | undefined {
  const ast = parseRegExpLiteral(literal);
  const builder = new Builder(ast);
  const whole = builder.alternatives(ast.pattern.alternatives);
  if (builder.unsupported !== undefined) return `the cost of ${builder.unsupported} cannot be checked`;
  const search: State = { raw: 'the search for a start', characters: -1n, next: [...whole.first] };
  if (!ast.flags.sticky) search.next.push(search);
  const certain = new Set(whole.certain);
  const mayFail = (state: State) => !certain.has(state);
  const loops = [search, ...builder.states].filter((state) => leadsTo(state, state, () => true));
  for (const q of loops.filter((state) => state !== search && mayFail(state))) {
    const twice = q.next.find((state, index) => q.next.indexOf(state) !== index && mayFail(state) && leadsTo(state, q, mayFail));
    if (twice !== undefined) return `nested repetitions can match ${twice.raw} in several ways`;
    const p = loops.find((state) => state !== q && sharesText(state, q, mayFail));
    if (p !== undefined) return `${p.raw} and a repetition of ${q.raw} can pass over the same text`;
  }
  return undefined;
}

function leadsTo(from: State, to: State, isUsable: (state: State) => boolean): boolean {
  const reached = new Set(from.next.filter(isUsable));
  for (const state of reached) for (const next of state.next.filter(isUsable)) reached.add(next);
  return reached.has(to);
}

/** Whether one text leads from p to p, from p to q and from q to q. It follows the three paths in step. */
function sharesText(p: State, q: State, mayFail: (state: State) => boolean): boolean {
  const ids = new Map<State, number>();
  const idOf = (state: State) => ids.get(state) ?? ids.set(state, ids.size).size - 1;
  const reached = new Map<string, readonly [State, State, State]>([['start', [p, p, q]]]);
  for (const [staying, crossing, looping] of reached.values())
    for (const a of staying.next)
      for (const b of crossing.next.filter(mayFail))
        for (const c of looping.next.filter(mayFail)) {
          if ((a.characters & b.characters & c.characters) === 0n) continue;
          if (a === p && b === q && c === q) return true;
          reached.set([a, b, c].map(idOf).join(), [a, b, c]);
        }
  return false;
}

class Builder {
  readonly states: State[] = [];
  unsupported: string | undefined;
  readonly #flags: AST.Flags;
  /** Latin-1, one character of each other kind, and every character that the expression names, with its neighbours. */
  readonly #sample: readonly string[];

  constructor(ast: AST.RegExpLiteral) {
    const codes = new Set([...Array(256).keys(), 0x17f, 0x300, 0x660, 0x2028, 0x212a, 0x4e00, 0xd800, 0xfeff, 0xffff, 0x1f600]);
    visitRegExpAST(ast, {
      onCharacterEnter: ({ value }) =>
        void codes
          .add(value - 1)
          .add(value)
          .add(value + 1),
    });
    this.#flags = ast.flags;
    this.#sample = [...codes].filter((code) => code >= 0 && code <= 0x10ffff).map((code) => String.fromCodePoint(code));
  }

  alternatives(alternatives: readonly AST.Alternative[]): Part {
    return either(alternatives.map(({ elements }) => elements.map((element) => this.#element(element)).reduce(join, empty)));
  }

  #element(node: AST.Element): Part {
    if (node.type === 'Group' || node.type === 'CapturingGroup') return this.alternatives(node.alternatives);
    if (node.type === 'Quantifier') return this.#repetition(node);
    if (node.type === 'Assertion') return this.#assertion(node);
    if (node.type === 'Backreference') this.unsupported = node.raw;
    return this.#state(node.type === 'Backreference' ? '[]' : node.raw);
  }

  #repetition({ element, min, max }: AST.Quantifier): Part {
    const required = Array.from({ length: min }, () => this.#element(element));
    // JavaScript does not let an optional repetition match the empty string.
    const optional = (part: Part): Part => ({ ...part, emptyCount: 1, isOptional: true });
    let rest = empty;
    if (max > countMax && max > min) {
      rest = optional(this.#element(element));
      for (const state of rest.last) state.next.push(...rest.first);
    } else for (let count = min; count < max; count++) rest = optional(join({ ...this.#element(element), emptyCount: 0 }, rest));
    return [...required, rest].reduce(join, empty);
  }

  #assertion(node: AST.Assertion): Part {
    // The states of a lookahead are a dead end: even if it holds, the engine goes on from where it began.
    if (node.kind === 'lookahead') return { ...assertion, first: this.alternatives(node.alternatives).first };
    if (node.kind === 'lookbehind')
      visitRegExpAST(node, {
        onQuantifierEnter: ({ max }) => {
          if (max === Number.POSITIVE_INFINITY) this.unsupported = node.raw;
        },
      });
    if (node.kind !== 'start' && node.kind !== 'end') return assertion;
    // No text that repeats can pass the start or the end of the input.
    if (!this.#flags.multiline) return this.#state('[]');
    const isFirst = node.parent.parent?.type === 'Pattern' && node.start === node.parent.start;
    return node.kind === 'start' && isFirst ? this.#state('[\\n\\r\\u2028\\u2029]') : assertion;
  }

  #state(raw: string): Part {
    const pattern = new RegExp(`^${raw}`, this.#flags.raw.replace(/[gym]/g, ''));
    const characters = BigInt(`0b${this.#sample.map((character) => Number(pattern.test(character))).join('')}`);
    const state = { raw, characters, next: [] };
    this.states.push(state);
    return { first: [state], last: [state], certain: [state], emptyCount: 0, isOptional: false };
  }
}

function either(parts: readonly Part[]): Part {
  return {
    first: parts.flatMap(({ first }) => first),
    last: parts.flatMap(({ last }) => last),
    certain: parts.flatMap(({ certain }) => certain),
    emptyCount: parts.reduce((sum, { emptyCount }) => sum + emptyCount, 0),
    isOptional: parts.some(({ isOptional }) => isOptional),
  };
}

function join(left: Part, right: Part): Part {
  // At most two copies are kept, because the check only asks whether there is more than one way.
  const repeated = (states: readonly State[], count: number) => Array.from({ length: Math.min(count, 2) }, () => states).flat();
  for (const state of left.last) state.next.push(...right.first);
  return {
    first: [...left.first, ...repeated(right.first, left.emptyCount)],
    last: [...right.last, ...repeated(left.last, right.emptyCount)],
    certain: [...right.certain, ...(right.isOptional ? left.certain : [])],
    emptyCount: left.emptyCount * right.emptyCount,
    isOptional: left.isOptional && right.isOptional,
  };
}
