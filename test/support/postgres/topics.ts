import type { Client } from '@millrace/client';
import { committedRecords } from '../connect.js';
import { RebuiltTable } from './rebuilt-table.js';

/** Rebuilds a table from the committed change events in a topic, which are JSON without a schema. */
export async function rebuildFromTopic(client: Client, topic: string): Promise<{ rows: string[]; operations: Set<string> }> {
  const table = new RebuiltTable();
  const operations = new Set<string>();
  for (const { key, value, headers } of await committedRecords(client, topic)) {
    const event = JSON.parse(value || 'null');
    table.apply({ topic, key: key || null, value: event, headers });
    if (event !== null) operations.add(event.op);
  }
  return { rows: table.rows, operations };
}
