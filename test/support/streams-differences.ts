import type { Case, Output } from './streams-cases.js';

// The smallest input for each place where we differ from Kafka Streams on purpose, with both outputs in full. Kafka Streams runs
// these with its default retention. docs/streams/differences.md gives the reasons.

interface Difference {
  readonly name: string;
  readonly test: Case;
  readonly kafka: Output;
  readonly ours: Output;
}

/** Each input is `topic key value timestamp`, and each output `key value timestamp`. */
function difference(name: string, test: Partial<Case>, input: string[], kafka: string[], ours: string[]): Difference {
  const fields = (line: string) =>
    line.split(' ').map((field) => (field === 'null' ? null : /^\d+$/.test(field) ? +field : field));
  const defaults = { topology: '', size: 10, other: 10, grace: 0, hasDefaultRetention: true };
  return {
    name,
    test: { ...defaults, ...test, input: input.map(fields) as unknown as Case['input'] },
    kafka: kafka.map(fields) as Output,
    ours: ours.map(fields) as Output,
  };
}

export const differences: readonly Difference[] = [
  difference(
    'a final tumbling window survives a jump of stream time',
    { topology: 'tumbling final' },
    ['a k A 100', 'a k B 120', 'a k C 130'],
    ['k@120-130 B 120'],
    ['k@100-110 A 100', 'k@120-130 B 120'],
  ),
  difference(
    'a final hopping window survives a jump of stream time',
    { topology: 'hopping final', other: 5 },
    ['a k A 100', 'a k B 110'],
    ['k@100-110 A 100'],
    ['k@95-105 A 100', 'k@100-110 A 100'],
  ),
  difference(
    'a final sliding window survives a jump of stream time',
    { topology: 'sliding final' },
    ['a k A 100', 'a k B 130', 'a k C 131'],
    ['k@120-130 B 130'],
    ['k@90-100 A 100', 'k@120-130 B 130'],
  ),
  difference(
    'a session is extended in its last open millisecond, whatever other keys do',
    { topology: 'session final' },
    ['a k A 100', 'a other B 110', 'a k C 110', 'a end D 200'],
    ['k@100-100 A 100', 'k@110-110 C 110', 'other@110-110 B 110'],
    ['k@100-110 AC 110', 'other@110-110 B 110'],
  ),
  difference(
    'a sliding window that is both a left and a right window is forwarded once',
    { topology: 'sliding updates' },
    ['a k A 95', 'a k B 100', 'a k C 111'],
    ['k@85-95 A 95', 'k@96-106 B 100', 'k@90-100 AB 100', 'k@101-111 C 111', 'k@101-111 C 111'],
    ['k@85-95 A 95', 'k@96-106 B 100', 'k@90-100 AB 100', 'k@101-111 C 111'],
  ),
  difference(
    'a time window ignores a null value',
    { topology: 'tumbling updates' },
    ['a k A 100', 'a k null 100'],
    ['k@100-110 A 100', 'k@100-110 Anull 100'],
    ['k@100-110 A 100'],
  ),
  difference(
    'a session ignores a null value',
    { topology: 'session updates' },
    ['a k A 100', 'a k null 100'],
    ['k@100-100 A 100', 'k@100-100 Anull 100'],
    ['k@100-100 A 100'],
  ),
  difference(
    'an unmatched record is forwarded as soon as its join window closes',
    { topology: 'stream-stream left' },
    ['a k A 100', 'a k B 102', 'a k C 109', 'b other D 111', 'b other E 113'],
    ['k A+null 100'],
    ['k A+null 100', 'k B+null 102'],
  ),
  difference(
    'a join window of zero length matches records with equal timestamps',
    { topology: 'stream-stream inner', size: 0, other: 0 },
    ['a k A 100', 'b k B 100'],
    [],
    ['k A+B 100'],
  ),
];
