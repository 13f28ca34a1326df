// Advice for settings that are common in configurations for Kafka Connect, Debezium and the JDBC and S3 sinks, and do not exist
// here.

import { suggestion } from '@millrace/common/nearest';

const replacements = new Map([
  ['database.server.name', 'topic.prefix'],
  ['schema.whitelist', 'schema.include.list'],
  ['table.whitelist', 'table.include.list'],
  ['table.blacklist', 'table.exclude.list'],
  ['drop.tombstones', 'delete.tombstone.handling.mode'],
  ['delete.handling.mode', 'delete.tombstone.handling.mode'],
  ['table.field.event.payload.id', 'table.field.event.key'],
  ['connection.url', 'database.hostname'],
  ['connection.user', 'database.user'],
  ['connection.username', 'database.user'],
  ['connection.password', 'database.password'],
  ['pk.fields', 'primary.key.fields'],
  ['schema.evolution', 'auto.evolve'],
  ['rotate.interval.ms', 'rotate.schedule.interval.ms'],
  ['partition.duration.ms', 'path.format'],
  ['timestamp.extractor', 'timestamp.field'],
]);

const reasonsToRemove = new Map([
  ['errors.retry.timeout', 'a failed task always restarts'],
  ['errors.log.include.messages', 'bad records go to the dead-letter topic'],
  ['schema.name.adjustment.mode', 'converters always adjust the names of schemas'],
  ['table.json.payload.null.behavior', 'an expanded payload always keeps its null fields'],
  ['slot.drop.on.stop', 'a restart would lose changes; millrace connector delete --purge drops the slot'],
  ['insert.mode', 'postgres-sink upserts if the table has a key, and inserts otherwise'],
  ['pk.mode', "postgres-sink uses the table's primary key, or primary.key.fields"],
  ['storage.class', 's3-sink always writes to S3'],
  ['s3.part.size', 's3-sink uploads each file in one request'],
  ['partitioner.class', 'path.format and partition.field.name decide the directories'],
  ['locale', 'path.format has only numbers'],
  ['timezone', 'path.format is always in UTC'],
  ['schema.compatibility', 's3-sink writes each schema to its own files'],
]);

/** Returns what to append to the error for an unknown setting. It may be empty. */
export function adviceFor(name: string, declared: readonly string[]): string {
  const prefix = /^transforms\.[^.]+\./.exec(name)?.[0] ?? '';
  const reason = reasonsToRemove.get(name.slice(prefix.length));
  if (reason !== undefined) return `; remove it, because ${reason}`;
  const replacement = replacements.get(name.slice(prefix.length));
  if (replacement !== undefined && declared.includes(prefix + replacement)) return `; use ${prefix}${replacement}`;
  return suggestion(name, declared);
}
