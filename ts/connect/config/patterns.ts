import { topicNameError } from '../../model/topic-name.js';
import { type Field, field } from '../api/config.js';

export function escapeRegExp(text: string): string {
  return text.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&');
}

/** Matches whole names. `*` stands for any characters, and `?` for one. */
export function wildcardPattern(pattern: string): RegExp {
  return new RegExp(`^${escapeRegExp(pattern).replaceAll('\\*', '.*').replaceAll('\\?', '.')}$`);
}

/** A regular expression that must match the whole text, as in Java. */
export function regexField(description: string): Field<RegExp> {
  return { ...field.string(description), default: undefined, parse: (text) => new RegExp(`^(?:${text})$`) };
}

export function topicField(description: string): Field<string> {
  return field.string(description, { check: topicNameError });
}
