// Settings that select names by a wildcard or a regular expression. The patterns come from users, so they run on RE2, whose time
// is linear in the input. A backtracking engine would let one pattern block every task of the worker.

import { compileRegex } from '@millrace/common/linear-regex';
import { topicNameError } from '@millrace/protocol/topic-name';
import { RE2JS } from 're2js';
import { type Field, field } from '../api/config.js';

export interface NamePattern {
  test(name: string): boolean;
}

/** Matches whole names. `*` stands for any characters, and `?` for one. */
export function wildcardPattern(pattern: string): NamePattern {
  const compiled = RE2JS.compile(RE2JS.quote(pattern).replaceAll('\\*', '.*').replaceAll('\\?', '.'));
  return { test: (name) => compiled.testExact(name) };
}

/** Compiles a setting's regular expression, in RE2 syntax. Throws if it is invalid or too large. */
export function parseRegex(text: string, ignoresCase = false): RE2JS {
  const compiled = compileRegex(text, 'The expression', ignoresCase);
  if (!compiled.ok) throw new Error(compiled.error);
  return compiled.value;
}

/** A regular expression that must match the whole text, as in Java. */
export function regexField(description: string, defaultText?: string): Field<RE2JS> {
  const fallback = defaultText === undefined ? undefined : parseRegex(defaultText);
  return {
    ...field.string(description),
    isRequired: fallback === undefined,
    default: fallback,
    parse: (text) => parseRegex(text),
  };
}

/**
 * Returns a pattern for whole topic names as the `RegExp` that the SDK expects. The SDK sends its source to the cluster and never
 * runs it.
 */
export function topicSubscription(source: string): RegExp {
  return new RegExp(`^(?:${source})$`);
}

export function subscriptionField(description: string): Field<NamePattern & { readonly subscription: RegExp }> {
  const parse = (text: string) => {
    const compiled = parseRegex(text);
    return { test: (name: string) => compiled.testExact(name), subscription: topicSubscription(text) };
  };
  return { ...field.string(description), default: undefined, parse };
}

export function topicField(description: string): Field<string> {
  return field.string(description, { check: topicNameError });
}
