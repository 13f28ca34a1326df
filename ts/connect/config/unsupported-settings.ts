// Advice for settings that are common in configurations for Kafka Connect, Debezium and the JDBC sinks, and do not exist here.

import { suggestion } from '../../model/nearest.js';

const replacements = new Map([
  ['database.server.name', 'topic.prefix'],
  ['schema.whitelist', 'schema.include.list'],
  ['table.whitelist', 'table.include.list'],
  ['table.blacklist', 'table.exclude.list'],
  ['drop.tombstones', 'delete.tombstone.handling.mode'],
  ['delete.handling.mode', 'delete.tombstone.handling.mode'],
  ['connection.url', 'database.hostname'],
  ['connection.user', 'database.user'],
  ['connection.username', 'database.user'],
  ['connection.password', 'database.password'],
  ['pk.fields', 'primary.key.fields'],
  ['schema.evolution', 'auto.evolve'],
]);

const reasonsToRemove = new Map([
  ['errors.retry.timeout', 'a failed task always restarts'],
  ['errors.log.include.messages', 'bad records go to the dead-letter topic'],
  ['schema.name.adjustment.mode', 'converters always adjust the names of schemas'],
  ['insert.mode', 'postgres-sink upserts if the table has a key, and inserts otherwise'],
  ['pk.mode', "postgres-sink uses the table's primary key, or primary.key.fields"],
]);

/** Returns what to append to the error for an unknown setting. It may be empty. */
export function adviceFor(name: string, declared: readonly string[]): string {
  const reason = reasonsToRemove.get(name);
  if (reason !== undefined) return `; remove it, because ${reason}`;
  const prefix = /^transforms\.[^.]+\./.exec(name)?.[0] ?? '';
  const replacement = replacements.get(name.slice(prefix.length));
  if (replacement !== undefined && declared.includes(prefix + replacement)) return `; use ${prefix}${replacement}`;
  return suggestion(name, declared);
}
