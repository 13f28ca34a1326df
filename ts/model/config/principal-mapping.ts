// Kafka's `ssl.principal.mapping.rules`, which turn the subject of a client certificate into a user name.

import { compileRegex } from '@millrace/common/linear-regex';
import { failed, ok, type Result } from '@millrace/common/result';

/** Returns the user name, or `undefined` if no rule matches the subject. */
export type PrincipalMapping = (subject: string) => string | undefined;

const ruleSyntax = /\s*(?:DEFAULT|RULE:((?:\\.|[^\\/])*)\/((?:\\.|[^\\/])*)\/([LU]?))\s*(?:,|$)/y;

/** Parses a list such as `RULE:^CN=([^,]+).*$/$1/L,DEFAULT`. The first rule that matches the whole subject applies. */
export function parsePrincipalMapping(text: string): Result<PrincipalMapping, string> {
  const rules: PrincipalMapping[] = [];
  for (let at = 0; at < text.length; at = ruleSyntax.lastIndex) {
    ruleSyntax.lastIndex = at;
    const found = ruleSyntax.exec(text);
    if (found === null) return failed(`expected DEFAULT or RULE:pattern/replacement/[LU] at "${text.slice(at)}"`);
    const [, pattern, replacement = '', letterCase = ''] = found;
    const rule = pattern === undefined ? ok((subject: string) => subject) : compileRule(pattern, replacement, letterCase);
    if (!rule.ok) return rule;
    rules.push(rule.value);
  }
  return ok((subject) => rules.map((rule) => rule(subject)).find((name) => name !== undefined));
}

function compileRule(pattern: string, replacement: string, letterCase: string): Result<PrincipalMapping, string> {
  const compiled = compileRegex(pattern, 'the pattern');
  if (!compiled.ok) return compiled;
  return ok((subject) => {
    const match = compiled.value.matcher(subject);
    if (!match.matches()) return undefined;
    const name = replacement.replace(/\\(.)|\$(\d)/g, (text, escaped: string | undefined, group: string) => {
      return escaped ?? (Number(group) <= match.groupCount() ? (match.group(Number(group)) ?? '') : text);
    });
    if (letterCase === '') return name;
    return letterCase === 'L' ? name.toLowerCase() : name.toUpperCase();
  });
}
