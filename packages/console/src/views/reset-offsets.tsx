import type { Client, GroupReset, GroupStatus, OffsetChange } from '@millrace/client';
import { useSignal } from '@preact/signals';
import { count } from '../format/numbers.js';
import { parseResetTarget, type ResetKind } from '../forms/reset-target.js';
import { Field, Select, TextInput } from '../parts/field.js';
import { NumberCells, numeric, Table } from '../parts/table.js';
import { ActionDialog } from './action-dialog.js';
import { useConsole } from './context.js';

const kinds: Readonly<Record<ResetKind, { readonly name: string; readonly field?: string; readonly hint?: string }>> = {
  earliest: { name: 'Earliest' },
  latest: { name: 'Latest' },
  offset: { name: 'An offset', field: 'Offset', hint: 'An offset outside a log becomes the nearer end of that log.' },
  time: { name: 'A time', field: 'Time', hint: 'Such as 14:30, 2026-01-31 14:30:05 or 15m (ago), in local time.' },
  shift: { name: 'A shift', field: 'Records', hint: 'Negative to go back, positive to skip records.' },
};
const kindOptions = Object.entries(kinds).map(([value, { name }]) => [value, name] as const);
const rowsMax = 200;

interface ResetProps {
  readonly client: Client;
  readonly status: GroupStatus;
  onReset(): void;
}

/** Resets a group's offsets in two steps: a dry run shows the changes, and any edit of the form discards it. */
export function ResetOffsets({ client, status: { groupId, partitions }, onReset }: ResetProps) {
  const app = useConsole();
  const form = useSignal({ kind: 'earliest' as ResetKind, text: '', topic: '' });
  const preview = useSignal<{ readonly reset: GroupReset; readonly changes: readonly OffsetChange[] } | undefined>(undefined);
  const problem = useSignal<string | undefined>(undefined);
  const { kind, text, topic } = form.value;
  const { field, hint = '' } = kinds[kind];
  const topics = new Set(partitions.map((each) => each.topic));

  const edit = (change: Partial<typeof form.value>) => {
    form.value = { ...form.value, ...change };
    preview.value = undefined;
    problem.value = undefined;
  };

  const showPreview = async () => {
    const submitted = form.value;
    const target = parseResetTarget(kind, text, Date.now());
    if (!target.isValid) {
      problem.value = target.why;
      return;
    }
    const reset = { to: target.to, topics: topic === '' ? undefined : [{ topic }] };
    const changes = await client.admin.resetGroupOffsets(groupId, { ...reset, dryRun: true });
    if (form.value === submitted) preview.value = { reset, changes };
  };

  const execute = async (reset: GroupReset) => {
    const { length } = await client.admin.resetGroupOffsets(groupId, reset);
    app.close(`${count(length)} ${length === 1 ? 'offset' : 'offsets'} of ${groupId} ${length === 1 ? 'was' : 'were'} reset.`);
    onReset();
  };

  return (
    <ActionDialog
      title={`Reset the offsets of ${groupId}`}
      action={preview.value ? 'Reset' : 'Preview'}
      isDangerous={preview.value !== undefined}
      onSubmit={() => (preview.value === undefined ? showPreview() : execute(preview.value.reset))}
    >
      <div class="pair">
        <Field label="Topic">
          <Select of={[['', 'All topics'], ...topics]} value={topic} onChoice={(topic) => edit({ topic })} />
        </Field>
        <Field label="Reset to">
          <Select of={kindOptions} value={kind} onChoice={(kind: ResetKind) => edit({ kind, text: '' })} />
        </Field>
      </div>
      {field !== undefined && (
        <Field label={field} hint={hint} problem={problem.value}>
          <TextInput value={text} onText={(input) => edit({ text: input })} />
        </Field>
      )}
      {preview.value && <Changes changes={preview.value.changes} />}
    </ActionDialog>
  );
}

function Changes({ changes }: { readonly changes: readonly OffsetChange[] }) {
  return (
    <>
      <Table label="Changes" frame="short" columns={['Partition', numeric('Before', 'After', 'Change')]}>
        {changes.slice(0, rowsMax).map(({ topic, partition, before = Number.NaN, after }) => (
          <tr key={`${topic} ${partition}`}>
            <th scope="row">{`${topic}-${partition}`}</th>
            <NumberCells of={[count(before), count(after), `${after > before ? '+' : ''}${count(after - before)}`]} />
          </tr>
        ))}
      </Table>
      <p class="muted">
        {changes.length > rowsMax && `Showing ${rowsMax} of ${count(changes.length)} partitions. `}
        Nothing has been changed yet. Going back repeats records, and going forward skips them.
      </p>
    </>
  );
}
