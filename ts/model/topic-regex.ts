import { RE2JS } from 're2js';
import { failed, ok, type Result } from './result.js';

const lengthMax = 1_000;
/** Compiling, and matching one character, both take time in proportion to the expanded length. */
const expandedLengthMax = 2_000;
/** Each class such as `\pL` copies a table of hundreds of ranges. */
const unicodeClassesMax = 16;

/**
 * Compiles a regular expression to a test of whole topic names, or returns an error message. The syntax is
 * RE2's, as in Kafka, and the test takes linear time.
 */
export function compileTopicRegex(regex: string, subject = 'SubscribedTopicRegex'): Result<(name: string) => boolean, string> {
  if (regex.length > lengthMax)
    return failed(`The regular expression has ${regex.length} characters; the limit is ${lengthMax}.`);
  const rejected = (why: string) => failed(`${subject} \`${regex}\` ${why}.`);
  // Folding the case of one wide Unicode range takes many milliseconds.
  if (/[^\0-\x7f]|\\x\{/.test(regex)) return rejected('must not use \\x{…} or characters outside ASCII, which no topic name has');
  if (regex.split(/\\p/i).length - 1 > unicodeClassesMax)
    return rejected(`has more than ${unicodeClassesMax} Unicode classes; use ASCII classes such as [a-z]`);
  if (expandedLengthOf(regex) > expandedLengthMax)
    return rejected(`is too large: with its repetitions written out it may exceed ${expandedLengthMax} characters; use * or +`);
  try {
    const pattern = RE2JS.compile(regex);
    return ok((name) => pattern.testExact(name));
  } catch (error) {
    return rejected(`is not a valid regular expression: ${(error as Error).message}`);
  }
}

/**
 * An upper bound on the length with every `{n,m}` written out. The library has no limit that applies before it expands them.
 * This does not parse the expression, so a repetition after `)` or `\E` counts as repeating everything before it.
 */
function expandedLengthOf(regex: string): number {
  let length = 0;
  let end = 0;
  for (const { 0: text, 1: min, 2: max, index } of regex.matchAll(/\{(\d+)(?:,(\d*))?\}/g)) {
    const count = Math.min(Math.max(Number(min), Number(max ?? 0), 1), expandedLengthMax);
    length += index - end;
    length = regex.endsWith(')', index) || regex.endsWith('\\E', index) ? length * count : length + count;
    end = index + text.length;
  }
  return length + regex.length - end;
}
