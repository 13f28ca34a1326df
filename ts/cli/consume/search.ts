// `millrace consume --search`. The node searches the stored records, and this prints its pages.

import type { Client, ConsumerStart, Isolation, RecordFilter, StartPosition } from '@millrace/client';
import type { Admin, AdminRequest, FoundRecord, SearchPage } from '@millrace/client/admin';
import { isLast } from '@millrace/client/internal/core/consumer/positions';
import { readFrame } from '@millrace/client/internal/registry/framing';
import type { Inspector } from '@millrace/client/internal/registry/inspector';
import { bytesOfView } from '@millrace/protocol/admin/found-records';
import { quoted } from '@millrace/protocol/record-query';
import type { ExitReason } from '../../model/exit-codes.js';
import { withProgress } from '../client/progress.js';
import { existingTopic } from '../client/topics.js';
import type { Terminal } from '../command.js';
import { decodeFrames } from './decoding.js';
import { parseFormat, type RecordFormat } from './formats.js';
import { Output } from './output.js';

export interface SearchSettings {
  readonly search: string | undefined;
  readonly from: ConsumerStart;
  readonly until: StartPosition | undefined;
  /** An empty list means all. */
  readonly partitions: readonly number[];
  readonly filter: RecordFilter | undefined;
  readonly max: number;
  readonly isolation: Isolation;
  readonly format: RecordFormat | undefined;
  readonly inspector?: Inspector | undefined;
}

const pageCountMax = 1000;

/** Searches the topics one after the other. The command fails if a part of one could not be read or printed. */
export async function search(
  client: Client,
  admin: Admin,
  topics: readonly string[],
  settings: SearchSettings,
  terminal: Terminal,
): Promise<ExitReason> {
  const { from, max, inspector, format = parseFormat('%v\\n') } = settings;
  const output = new Output(terminal);
  let printedCount = 0;
  let undecodedCount = 0;
  let isComplete = true;
  let page: SearchPage | undefined;
  const snapshot = () => {
    const { searched = 0, total = 0 } = page?.progress ?? {};
    return { count: searched, part: total === 0 ? undefined : searched / total };
  };
  const report = (topic: string, partition: number, problem: string) => {
    isComplete = false;
    terminal.error(`millrace: ${topic} ${partition}: ${problem}\n`);
  };
  const print = async (topic: string, found: FoundRecord) => {
    const { partition, offset, truncated } = found;
    const headers = found.headers.map(({ name, value }) => ({ name, value: bytesOfView(value) }));
    const key = bytesOfView(found.key);
    const value = bytesOfView(found.value);
    const frames = {
      key: key ? readFrame(key, headers, 'key') : undefined,
      value: value ? readFrame(value, headers, 'value') : undefined,
    };
    const record = { ...found, key, value, headers: headers.map((header) => ({ ...header, name: Buffer.from(header.name) })) };
    format(output, { topic, partition, record, decoded: inspector && (await decodeFrames(inspector, frames)) });
    if (!truncated) return;
    const whole = `-p ${partition} -f ${offset} -n 1`;
    report(topic, partition, `only the start of a large record was printed; for all of it, use ${whole}`);
  };
  await withProgress(terminal, 'records searched', snapshot, async (progress) => {
    for (const topic of topics) {
      const request = await requestOf(client, topic, settings);
      // With `--from -N`, the search runs backward, so its records are printed only at its end.
      const held: FoundRecord[] = [];
      let wantedCount = isLast(from) ? from.last : max - printedCount;
      for (page = undefined; wantedCount > 0 && (page === undefined || page.cursor !== undefined);) {
        page = await admin.searchRecords({ ...request, cursor: page?.cursor, limit: Math.min(wantedCount, pageCountMax) });
        wantedCount -= page.records.length;
        held.push(...page.records);
        const isLastPage = wantedCount <= 0 || page.cursor === undefined;
        const records = isLast(from) ? (isLastPage ? held.reverse().slice(0, max - printedCount) : []) : held.splice(0);
        if (records.length + page.gaps.length > 0) progress.clear();
        for (const { partition, error } of page.gaps) report(topic, partition, `not fully searched: ${error.message}`);
        for (const found of records) await print(topic, found);
        printedCount += records.length;
        undecodedCount += page.undecodedCount;
        output.flush();
        await output.backpressure();
      }
    }
  });
  if (undecodedCount > 0)
    terminal.error(`millrace: warning: ${undecodedCount} records could not be decoded, and may match too\n`);
  return isComplete ? 'done' : 'failed';
}

/** A time in `from` or `until` selects records by their own timestamps, so that a record that was written late is found too. */
async function requestOf(client: Client, topic: string, settings: SearchSettings): Promise<AdminRequest<'searchRecords'>> {
  const { from, until, partitions: chosen, filter = {}, isolation } = settings;
  const all = [...(await existingTopic(client, topic)).partitions.keys()];
  const offsetIn = (position?: ConsumerStart) =>
    typeof position === 'object' && 'offset' in position ? position.offset : undefined;
  const timeIn = (position?: ConsumerStart) =>
    typeof position === 'object' && 'time' in position ? Number(position.time) : undefined;
  const partitions = (chosen.length > 0 ? chosen : all).map((partition) => ({
    partition,
    startOffset: offsetIn(from),
    endOffset: offsetIn(until),
  }));
  const terms = [
    ...(filter.keys ?? []).map((key) => `key=${quoted(String(key))}`),
    ...(filter.keyPrefixes ?? []).map((prefix) => `key=${quoted(String(prefix))}*`),
    ...Object.entries(filter.headers ?? {}).map(([name, value]) => `header.${quoted(name)}=${quoted(String(value))}`),
  ];
  return {
    topic,
    query: [...terms, settings.search].join(' '),
    partitions,
    fromMs: timeIn(from),
    toMs: timeIn(until),
    isolation,
    direction: isLast(from) ? 'backward' : 'forward',
  };
}
