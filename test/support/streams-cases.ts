import { hopping, type Stream, serdes, session, sliding, TestDriver, Topology, tumbling } from '@millrace/streams';

// Topologies and random inputs that are run through our test driver and through Kafka Streams'. The Java versions of the
// topologies are in test/conformance/streams/Reference.java.

export interface Case {
  readonly topology: string;
  /** The window size, the session gap, or how far a join looks back. */
  readonly size: number;
  /** The advance of hopping windows, or how far a join looks ahead. */
  readonly other: number;
  readonly grace: number;
  /** Otherwise, Kafka Streams gets stores that keep every window for as long as it is needed. */
  readonly hasDefaultRetention?: boolean;
  readonly input: readonly (readonly [topic: string, key: string | null, value: string | null, timestamp: number])[];
}

export type Output = [key: string | null, value: string | null, timestamp: number][];

const variants = (names: string[], kinds: string[]) => names.flatMap((name) => kinds.map((kind) => `${name} ${kind}`));

export const topologies = [
  ...['stateless', 'timer', 'count', 'reduce', 'regroup'],
  ...variants(['tumbling', 'hopping', 'sliding', 'session'], ['updates', 'final']),
  ...variants(['stream-stream', 'table-table'], ['inner', 'left', 'outer']),
  ...variants(['stream-stream'], ['left late', 'outer late']),
  ...variants(['stream-table', 'stream-global', 'foreign-key'], ['inner', 'left']),
];

const waitsForMatches = (topology: string) => /^stream-stream (left|outer)/.test(topology);

export function randomCase(topology: string, seed: number, length: number): Case {
  let state = Math.imul(seed, 0x9e3779b1);
  const below = (bound: number) => {
    state = (Math.imul(state, 1664525) + 1013904223) >>> 0;
    return Math.floor((state / 2 ** 32) * bound);
  };
  const size = 2 + below(12);
  const other = 1 + below(topology.startsWith('hopping') ? size : 12);
  const grace = below(3) * below(9);
  const isWindowed = / (updates|final)$/.test(topology);
  const topics = isWindowed || !topology.includes(' ') ? 'a' : 'ab';
  const delayMax = waitsForMatches(topology) && !topology.endsWith('late') ? grace : 2 * size + grace + 4;
  let time = below(2) * 1_700_000_000_000;
  const input = Array.from({ length }, (_, index): Case['input'][number] => {
    time += below(12) === 0 ? below(3 * size) : below(4);
    const key = below(25) === 0 ? null : 'xyz'.charAt(below(3));
    // Kafka Streams passes null values to some windowed aggregators. We drop them everywhere.
    const value = below(8) === 0 && !isWindowed ? null : `${'xxyyzz_'.charAt(below(7))}${1000 + index}`;
    return [topics.charAt(below(topics.length)), key, value, Math.max(0, time - (below(3) === 0 ? below(delayMax + 1) : 0))];
  });
  // Closes every window.
  input.push(['a', 'end', 'end', time + 1000]);
  return { topology, size, other, grace, input };
}

/** Runs a case. With `restartEvery`, the tasks are replaced after that many records, which must not change the output. */
export async function runCase(test: Case, restartEvery = Infinity): Promise<Output> {
  const topology = new Topology();
  build(topology, test).to('out', text);
  const driver = new TestDriver(topology);
  for (const [index, [topic, key, value, timestamp]] of test.input.entries()) {
    driver.input(topic, text).send(key, value, { timestamp });
    if ((index + 1) % restartEvery === 0) await driver.restart();
  }
  return driver
    .output('out', text)
    .read()
    .map(({ key, value, timestamp }) => [key, value, timestamp]);
}

/** Outputs are compared in full and in order, except for two of the differences in streams-differences.ts. */
export function comparable({ topology }: Case, output: Output, source: 'kafka' | 'ours'): string[] {
  const lines = output.map((record) => JSON.stringify(record));
  // Kafka Streams forwards a new sliding window twice if it is both a left and a right window.
  if (topology === 'sliding updates' && source === 'kafka') return lines.filter((line, index) => line !== lines[index - 1]);
  if (!waitsForMatches(topology)) return lines;
  // Kafka Streams delays unmatched records, so only the matches have an order.
  const isMatch = (line: string) => !/null\+|\+null/.test(line);
  const matches = lines.filter(isMatch);
  // During that delay, a record that is later than the grace period can still match, which cancels the unmatched result.
  const isCancelled = (line: string) =>
    topology.endsWith('late') && matches.join().includes(/[xyz_]\d{4}/.exec(line)?.[0] ?? '!');
  return [...matches, ...lines.filter((line) => !isMatch(line) && !isCancelled(line)).sort()];
}

const text = { value: serdes.string };
const pair = (left: string | null, right: string | null) => `${left}+${right}`;
const append = (all: string, value: string) => all + value;
const initial = (value: string | null) => (value === null || value.startsWith('_') ? null : value.charAt(0));

function build(
  topology: Topology,
  { topology: name, size, other, grace: graceMs }: Case,
): Pick<Stream<string | null, string | null>, 'to'> {
  const [family, variant] = name.split(' ');
  const stream = (topic: string) => topology.stream(topic, text);
  const table = (topic: string) => topology.table(topic, text);
  const isInner = variant === 'inner';
  const foreignKey = { foreignKey: initial };
  switch (family) {
    case 'stateless': {
      const { x, rest } = stream('a')
        .filter((value) => value !== null)
        .branch({ x: (value) => value.startsWith('x') });
      const doubled = x.flatMap((value, key): [string | null, string][] => [
        [key, value],
        [value, `${key}`],
      ]);
      return doubled.merge(rest.map((value, key) => [initial(value), pair(key, value)]));
    }
    case 'timer':
      return stream('a').process<string, string>((context) => {
        let count = 0;
        context.schedule({ everyMs: size, clock: 'stream' }, () => context.forward('count', String(count)));
        return () => void count++;
      });
    case 'count':
      return stream('a').groupBy(initial).count().mapValues(String).toStream();
    case 'reduce':
      return stream('a').groupByKey().reduce(append).toStream();
    case 'regroup':
      return table('a')
        .filter((value) => !value.endsWith('0'))
        .groupBy(initial)
        .aggregate(
          () => '',
          append,
          (all, value) => all.replace(value, ''),
        )
        .toStream();
    case 'stream-stream': {
      const [a, b, window] = [stream('a'), stream('b'), { beforeMs: size, afterMs: other, graceMs }];
      return isInner ? a.join(b, pair, window) : variant === 'left' ? a.leftJoin(b, pair, window) : a.outerJoin(b, pair, window);
    }
    case 'stream-table':
      return isInner ? stream('a').join(table('b'), pair) : stream('a').leftJoin(table('b'), pair);
    case 'stream-global': {
      const b = topology.globalTable('b', text);
      return isInner ? stream('a').join(b, pair, foreignKey) : stream('a').leftJoin(b, pair, foreignKey);
    }
    case 'table-table': {
      const [a, b] = [table('a'), table('b')];
      return (isInner ? a.join(b, pair) : variant === 'left' ? a.leftJoin(b, pair) : a.outerJoin(b, pair)).toStream();
    }
    case 'foreign-key':
      return (
        isInner ? table('a').join(table('b'), pair, foreignKey) : table('a').leftJoin(table('b'), pair, foreignKey)
      ).toStream();
    default: {
      const windows =
        family === 'session'
          ? session({ gapMs: size, graceMs })
          : family === 'hopping'
            ? hopping({ sizeMs: size, advanceMs: other, graceMs })
            : (family === 'sliding' ? sliding : tumbling)({ sizeMs: size, graceMs });
      return stream('a')
        .groupByKey()
        .windowedBy(windows)
        .aggregate(() => '', append, { merge: append, emit: variant === 'final' ? 'final' : 'updates' })
        .toStream()
        .selectKey((_, { key, start, end }) => `${key}@${start}-${end}`);
    }
  }
}
