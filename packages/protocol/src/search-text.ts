// The spellings that a search treats as the same text: any case, composed or decomposed accents, and JSON escapes.
// native/src/protocol/records/prefilter.rs must know every way in which `folded` and `unescaped` can produce ASCII.

/** Each level of JSON inside a JSON string adds a level of escapes. */
export const escapeLevelsMax = 4;

const escapedCharacters: Readonly<Record<string, string>> = { b: '\b', f: '\f', n: '\n', r: '\r', t: '\t' };

/** Resolves one level of JSON escapes. The text need not be JSON, so that JSON inside a log line is found too. */
export function unescaped(text: string): string {
  if (!text.includes('\\')) return text;
  return text.replace(/\\(?:u[\da-fA-F]{4}|["\\/bfnrt])/g, (found) =>
    found.length > 2
      ? String.fromCharCode(Number.parseInt(found.slice(2), 16))
      : (escapedCharacters[found.charAt(1)] ?? found.charAt(1)),
  );
}

/** Composes letters and their accents. That takes quadratic time for a long run of accents, which no language has. */
export function composed(text: string): string {
  return /[\u0300-\uffff]/.test(text) && !/\p{M}{32}/u.test(text) ? text.normalize() : text;
}

/** Converts to composed lower case. German, Greek and Turkish have letters for which `toLowerCase` is not enough. */
export function folded(text: string): string {
  const lower = text.toLowerCase();
  // One character beyond Latin-1 in a pattern would double the memory for the program's source on every thread.
  if (!/[\xdf\u0131-\uffff]/.test(lower)) return lower;
  return composed(
    lower
      .replaceAll('ß', 'ss')
      .replaceAll('ς', 'σ')
      .replace(/\u0131|i\u0307/g, 'i'),
  );
}

/** The longest run, up to 16, of the ASCII characters in a folded text that JSON encoders do not escape. It may be empty. */
export function plainRun(text: string): string {
  return text.match(/[\w .@-]{1,16}/g)?.sort((a, b) => b.length - a.length)[0] ?? '';
}
