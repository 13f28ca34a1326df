// Compiles regular expressions that come from outside, such as a consumer group's topic pattern. JavaScript's own engine
// backtracks, so a pattern like `(a+)+b` could block a thread for minutes. RE2 matches in linear time, but compiling can still be
// slow, so the limits here reject an expensive pattern before the library sees it.

import { RE2JS } from 're2js';
import { failed, ok, type Result } from './result.js';

const lengthMax = 1_000;
/** Compiling, and matching one character, both take time in proportion to the expanded length. */
const expandedLengthMax = 2_000;
/** Each class such as `\pL` copies a table of hundreds of ranges. */
const unicodeClassesMax = 16;

/**
 * Compiles a regular expression that a client or an operator wrote, or returns an error message that begins with `subject`. The
 * syntax is RE2's, and matching takes linear time.
 */
export function compileRegex(regex: string, subject: string, ignoresCase = false): Result<RE2JS, string> {
  if (regex.length > lengthMax)
    return failed(`The regular expression has ${regex.length} characters; the limit is ${lengthMax}.`);
  const rejected = (why: string) => failed(`${subject} \`${regex}\` ${why}.`);
  // Folding the case of one wide Unicode range takes many milliseconds.
  if (/-\\?[^\0-\u052f]|\\x\{/.test(regex))
    return rejected('must not use \\x{…} or a range that ends beyond U+052F; use a class such as \\pL');
  if (regex.split(/\\p/i).length - 1 > unicodeClassesMax)
    return rejected(`has more than ${unicodeClassesMax} Unicode classes; use ASCII classes such as [a-z]`);
  if (expandedLengthOf(regex) > expandedLengthMax)
    return rejected(`is too large: with its repetitions written out it may exceed ${expandedLengthMax} characters; use * or +`);
  try {
    return ok(RE2JS.compile(regex, ignoresCase ? RE2JS.CASE_INSENSITIVE : 0));
  } catch (error) {
    return rejected(`is not a valid regular expression: ${(error as Error).message}`);
  }
}

/**
 * Compiles a topic subscription pattern, in RE2 syntax as in Kafka. Returns a function that tells whether the pattern matches
 * a whole topic name, or an error message for the client.
 */
export function compileTopicRegex(regex: string, subject = 'SubscribedTopicRegex'): Result<(name: string) => boolean, string> {
  if (regex.length <= lengthMax && /[^\0-\x7f]|\\x\{/.test(regex))
    return failed(`${subject} \`${regex}\` must not use \\x{…} or characters outside ASCII, which no topic name has.`);
  const compiled = compileRegex(regex, subject);
  return compiled.ok ? ok((name) => compiled.value.testExact(name)) : compiled;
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
