import type { NewTopic } from '@millrace/client';
import { settingValue } from '@millrace/common/quantities';
import type { TopicKind } from '@millrace/protocol/topic-kinds';

/** The raw contents of the create-topic form. */
export interface TopicForm {
  readonly name: string;
  readonly kind: TopicKind;
  readonly partitions: string;
  /** Empty for the cluster's default. */
  readonly replicationFactor: string;
  readonly durability: 'fsync' | 'buffered';
  /** One name=value config per line. */
  readonly settings: string;
}

/** A validation error for one field of the form. */
export interface FieldError {
  readonly field: keyof TopicForm;
  readonly why: string;
}

export type TopicResult =
  | { readonly isValid: true; readonly request: NewTopic & { readonly name: string } }
  | { readonly isValid: false; readonly problem: FieldError };

const invalid = (field: keyof TopicForm, why: string): TopicResult => ({ isValid: false, problem: { field, why } });

/** Validates what can be checked without the server, which reports any other errors. */
export function parseTopicForm({ name, kind, partitions, replicationFactor, durability, settings }: TopicForm): TopicResult {
  const topicName = name.trim();
  if (!/^[\w.-]{1,249}$/.test(topicName) || topicName === '.' || topicName === '..') {
    return invalid('name', 'A name must be 1 to 249 letters, digits, dots, dashes or underscores.');
  }
  const number = Number(partitions.trim());
  if (!/^\d+$/.test(partitions.trim()) || number < 1) return invalid('partitions', 'A topic needs at least 1 partition.');
  const replicas = replicationFactor.trim();
  if (!/^([1-9]\d{0,3})?$/.test(replicas))
    return invalid('replicationFactor', 'Enter a number of replicas, or nothing for the default.');
  const configs: Record<string, string> = {};
  for (const line of settings.split('\n').map((each) => each.trim())) {
    if (line === '') continue;
    const at = line.indexOf('=');
    if (at < 1) return invalid('settings', `“${line}” is not a valid setting. Enter one name=value per line.`);
    const config = line.slice(0, at).trim();
    configs[config] = settingValue(config, line.slice(at + 1));
  }
  // Omit the default, so that the node reports it as a default rather than an override.
  if (durability === 'buffered') configs['durability'] = durability;
  const replication = replicas === '' ? {} : { replicationFactor: Number(replicas) };
  return { isValid: true, request: { name: topicName, kind, partitions: number, ...replication, configs } };
}
