export interface JsonToken {
  /** `plain` covers punctuation, whitespace and anything that is not JSON. */
  readonly kind: 'key' | 'string' | 'literal' | 'plain';
  readonly text: string;
}

/** Each token becomes a DOM node, so the text after this many is left plain. */
export const tokensMax = 10_000;

/** Matches a string, which may be cut off at the end of the text, or a number, boolean or null. */
const pattern = /"[^"\\]*(?:\\.[^"\\]*)*(?:"(?=(\s*:)?))?|-?\d[\d.eE+-]*|true|false|null/g;

/** Splits JSON, or a prefix of it, for syntax highlighting. Joining the tokens gives the source again. */
export function jsonTokens(source: string): readonly JsonToken[] {
  const tokens: JsonToken[] = [];
  let end = 0;
  for (const { 0: text, 1: colon, index } of source.matchAll(pattern)) {
    if (tokens.length + 3 > tokensMax) break;
    if (index > end) tokens.push({ kind: 'plain', text: source.slice(end, index) });
    tokens.push({ kind: !text.startsWith('"') ? 'literal' : colon === undefined ? 'string' : 'key', text });
    end = index + text.length;
  }
  if (end < source.length) tokens.push({ kind: 'plain', text: source.slice(end) });
  return tokens;
}
