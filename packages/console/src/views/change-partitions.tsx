// The dialogs that add partitions to a topic and trim its records.

import type { AdminRequest, TrimmedPartition } from '@millrace/client/admin';
import { parseCount, parseTimestamp } from '@millrace/common/quantities';
import { growthRisk } from '@millrace/protocol/topic-kinds';
import { useSignal } from '@preact/signals';
import { count, counted } from '../format/numbers.js';
import { admin } from '../live/http.js';
import type { TopicMonitor } from '../live/topic-monitor.js';
import { Checkbox, Field, Select, TextInput } from '../parts/field.js';
import { NumberCells, numeric, Table } from '../parts/table.js';
import { ActionDialog } from './action-dialog.js';
import { useConsole } from './context.js';

interface PartitionsProps {
  readonly watch: TopicMonitor;
  readonly partitionsCount: number;
}

export function AddPartitions({ watch, partitionsCount, isCompacted }: PartitionsProps & { readonly isCompacted: boolean }) {
  const app = useConsole();
  const isForced = useSignal(false);
  const add = async (field: (name: string) => string) => {
    const partitions = parseCount(field('partitions').trim());
    if (partitions === undefined || partitions <= partitionsCount) throw new Error(`Enter a total above ${partitionsCount}.`);
    await admin().alterTopic({ topic: watch.name, partitions, force: isForced.value });
    app.close(`Topic ${watch.name} now has ${count(partitions)} partitions.`);
    void watch.refresh();
  };
  return (
    <ActionDialog
      title={`Add partitions to ${watch.name}`}
      action="Add"
      busyAction="Adding…"
      isDisabled={isCompacted && !isForced.value}
      onSubmit={add}
    >
      <Field label="New total" hint={`The topic has ${counted(partitionsCount, 'partition')}. Partitions cannot be removed.`}>
        <input type="text" name="partitions" inputMode="numeric" autocomplete="off" />
      </Field>
      <p>
        <b>Most keys then go to another partition</b>, while their existing records stay where they are. A consumer can therefore
        get a key's new records before its old ones, and a Streams application that reads the topic no longer finds its state.
      </p>
      {isCompacted && <Checkbox state={isForced}>Add them, although this topic is compacted and {growthRisk}</Checkbox>}
    </ActionDialog>
  );
}

const trimKinds = {
  time: { name: 'Before a time', field: 'Time', hint: 'Such as 3d (ago), 14:30 or 2026-01-31 14:30:05, in local time.' },
  offset: { name: 'Before an offset', field: 'Offset', hint: 'The first offset to keep.' },
  end: { name: 'All records', field: undefined, hint: '' },
} as const;
type TrimKind = keyof typeof trimKinds;
const kindOptions = Object.entries(trimKinds).map(([value, { name }]) => [value, name] as const);

function parseBefore(kind: TrimKind, text: string): AdminRequest<'trimTopic'>['before'] {
  if (kind === 'end') return kind;
  const number = kind === 'time' ? parseTimestamp(text, Date.now()) : parseCount(text.replaceAll(/[,_\s]/g, ''));
  if (number === undefined) throw new Error(`“${text}” is not ${kind === 'time' ? 'a time' : 'an offset'}.`);
  return kind === 'time' ? { timestamp: number } : { offset: number };
}

const trimmedCount = ({ previousLogStart = 0, logStart = 0 }: TrimmedPartition) => logStart - previousLogStart;
const rowsMax = 200;

/** Deletes a topic's oldest records in two steps: a dry run shows the new log starts, and any edit of the form discards it. */
export function TrimTopic({ watch, partitionsCount }: PartitionsProps) {
  const app = useConsole();
  const topic = watch.name;
  const form = useSignal({ kind: 'time' as TrimKind, text: '', partition: '' });
  const preview = useSignal<readonly TrimmedPartition[] | undefined>(undefined);
  const { kind, text, partition } = form.value;
  const { field, hint } = trimKinds[kind];
  const total = preview.value?.reduce((sum, each) => sum + trimmedCount(each), 0);

  const edit = (change: Partial<typeof form.value>) => {
    form.value = { ...form.value, ...change };
    preview.value = undefined;
  };

  const showPreview = async () => {
    const submitted = form.value;
    const partitions = partition === '' ? undefined : [Number(partition)];
    const planned = await admin().trimTopic({ topic, partitions, before: parseBefore(kind, text), validateOnly: true });
    if (form.value === submitted) preview.value = planned.partitions;
  };

  // The offsets of the preview are sent, so that records that have arrived since then stay.
  const trim = async (planned: readonly TrimmedPartition[]) => {
    for (const { partition: number, logStart: offset = 0 } of planned.filter((each) => trimmedCount(each) > 0)) {
      const { partitions } = await admin().trimTopic({ topic, partitions: [number], before: { offset } });
      const error = partitions[0]?.error;
      if (error) throw new Error(`Partition ${number} and those after it may not have been trimmed: ${error.message}`);
    }
    app.close(`Trimmed ${counted(total ?? 0, 'offset')} of ${topic}.`);
    void watch.refresh();
  };

  return (
    <ActionDialog
      title={`Trim ${topic}`}
      action={preview.value ? 'Delete records' : 'Preview'}
      isDangerous={preview.value !== undefined}
      isDisabled={total === 0}
      onSubmit={() => (preview.value === undefined ? showPreview() : trim(preview.value))}
    >
      <div class="pair">
        <Field label="Partition">
          <Select
            of={[['', 'All partitions'], ...Array(partitionsCount).keys()]}
            value={partition}
            onChoice={(partition) => edit({ partition })}
          />
        </Field>
        <Field label="Delete">
          <Select of={kindOptions} value={kind} onChoice={(kind: TrimKind) => edit({ kind, text: '' })} />
        </Field>
      </div>
      {field !== undefined && (
        <Field label={field} hint={hint}>
          <TextInput value={text} onText={(input) => edit({ text: input })} />
        </Field>
      )}
      {preview.value && <TrimPreview partitions={preview.value} total={total ?? 0} />}
    </ActionDialog>
  );
}

function TrimPreview({ partitions, total }: { readonly partitions: readonly TrimmedPartition[]; readonly total: number }) {
  const failures = partitions.filter(({ error }) => error !== undefined);
  return (
    <>
      <Table label="Changes" frame="short" columns={[numeric('Partition', 'Log start', 'New log start', 'Offsets deleted')]}>
        {partitions.slice(0, rowsMax).map((each) => (
          <tr key={each.partition}>
            <th scope="row" class="number">
              {each.partition}
            </th>
            <NumberCells of={[count(each.previousLogStart), count(each.logStart), count(trimmedCount(each))]} />
          </tr>
        ))}
      </Table>
      {failures[0] && (
        <p class="failure" role="alert">
          {`${counted(failures.length, 'partition')} cannot be trimmed. `}
          {`Partition ${failures[0].partition}: ${failures[0].error?.message}`}
        </p>
      )}
      <p class="muted">
        {partitions.length > rowsMax && `Showing ${rowsMax} of ${count(partitions.length)} partitions. `}
        Nothing has been changed yet. This permanently deletes {counted(total, 'offset')}, even if a group has not read them.
      </p>
    </>
  );
}
