/** Indentation stops growing at this depth, so that a small, deeply nested record does not expand into pages of spaces. */
const depthMax = 40;

/** Matches strings, empty containers, punctuation and whitespace between tokens. */
const tokenPattern = /"[^"\\]*(?:\\.[^"\\]*)*"?|\{\s*\}|\[\s*\]|[{}[\],:]|\s+/g;

/**
 * Pretty-prints valid JSON without reparsing its values. This preserves integers above 2^53, forms such as 1.0, and
 * duplicate keys.
 */
export function indentJson(source: string): string {
  let depth = 0;
  const line = () => `\n${'  '.repeat(Math.min(depth, depthMax))}`;
  return source.replace(tokenPattern, (token) => {
    const first = token[0];
    if (first === '"') return token;
    if (first === ',') return `,${line()}`;
    if (first === ':') return ': ';
    if (first === '{' || first === '[') {
      if (token.length > 1) return first === '{' ? '{}' : '[]';
      depth += 1;
      return token + line();
    }
    if (first !== '}' && first !== ']') return '';
    depth -= 1;
    return line() + token;
  });
}
