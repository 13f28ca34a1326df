import { useSignal } from '@preact/signals';
import type { ComponentChildren } from 'preact';
import { useEffect } from 'preact/hooks';
import { isDenied, type Loaded, loadFailure, loading, ready } from '../live/loaded.js';
import { startPolling } from '../live/polling.js';
import { Empty, LoadStatus } from '../parts/basics.js';
import { numeric, Table } from '../parts/table.js';
import { ActionDialog, DialogButton, useDialogFor } from './action-dialog.js';
import { useConsole } from './context.js';
import { FilterField, FilterHint } from './filter.js';

/** What differs between the pages for users, ACLs and quotas. */
interface SecurityListProps<T> {
  readonly title: string;
  /** Such as "user". */
  readonly noun: string;
  /** The label for adding an item. Default: "Create". */
  readonly action?: 'Create' | 'Set';
  readonly headings: readonly string[];
  readonly cellsOf: (item: T) => readonly string[];
  readonly nameOf: (item: T) => string;
  readonly whenEmpty: string;
  readonly whenDeleted: string;
  readonly load: () => Promise<readonly T[]>;
  readonly create: (field: (name: string) => string) => Promise<unknown>;
  /** Returns warnings about the item that was just created. */
  readonly warningsFor?: (field: (name: string) => string) => Promise<readonly string[]>;
  /** Why an item cannot be deleted here, if it cannot. */
  readonly whyKept?: (item: T) => string | undefined;
  readonly remove: (item: T) => Promise<unknown>;
  /** The controls of the form that creates an item. */
  readonly children: ComponentChildren;
}

const pollIntervalMs = 5_000;
const shownMax = 200;
const participles = { Create: 'created', Set: 'set' };

/** A table that can be filtered, with dialogs to create and delete its items. */
export function SecurityList<T>(props: SecurityListProps<T>) {
  const { title, noun, action = 'Create', load } = props;
  const app = useConsole();
  const items = useSignal<Loaded<readonly T[]>>(loading);
  const filter = useSignal('');
  const warnings = useSignal<readonly string[]>([]);
  const [item, confirmDelete] = useDialogFor<T>('delete');
  const refresh = async () => {
    items.value = await load().then(ready, loadFailure);
  };
  useEffect(() => startPolling(pollIntervalMs, refresh), []);
  const finish = async (notice: string) => {
    await refresh();
    app.close(notice);
  };
  const create = async (value: (name: string) => string) => {
    await props.create(value);
    warnings.value = (await props.warningsFor?.(value)) ?? [];
    await finish(`The ${noun} was ${participles[action]}.`);
  };
  const remove = async (item: T) => {
    await props.remove(item);
    warnings.value = [];
    await finish(`The ${noun} was deleted.`);
  };

  const loaded = items.value;

  return (
    <section aria-labelledby="security-title">
      <div class="bar">
        <h1 id="security-title">{title}</h1>
        <FilterField what={`${noun}s`} placeholder="Filter" filter={filter} />
        <span class="grow" />
        <DialogButton dialog="add" label={`${action} ${noun}`} class="main" disabled={loaded.is !== 'ready'} />
      </div>
      {warnings.value.map((warning) => (
        <div key={warning} class="banner" role="alert">
          <strong>Check the new {noun}:</strong> {warning}
        </div>
      ))}
      <LoadStatus loaded={loaded} what={`${noun}s`} next={isDenied(loaded) && 'Reload this page once you have the permission.'} />
      {loaded.is === 'ready' && <Rows {...props} items={loaded.value} filter={filter.value} onDelete={confirmDelete} />}
      {app.dialog.value === 'add' && (
        <ActionDialog title={`${action} ${noun}`} action={action} onSubmit={create}>
          {props.children}
        </ActionDialog>
      )}
      {item !== undefined && (
        <ActionDialog title={`Delete ${noun}`} action="Delete" isDangerous onSubmit={() => remove(item)}>
          <strong>{props.nameOf(item)}</strong>
          <p>{props.whenDeleted}</p>
        </ActionDialog>
      )}
    </section>
  );
}

interface RowsProps<T> extends SecurityListProps<T> {
  readonly items: readonly T[];
  readonly filter: string;
  readonly onDelete: (item: T) => void;
}

function Rows<T>({ title, noun, headings, cellsOf, nameOf, whyKept, whenEmpty, items, filter, onDelete }: RowsProps<T>) {
  if (items.length === 0)
    return (
      <Empty title={`No ${noun}s yet`}>
        <p>{whenEmpty}</p>
      </Empty>
    );
  const wanted = filter.trim().toLowerCase();
  const matching = items.filter((item) => cellsOf(item).some((cell) => cell.toLowerCase().includes(wanted)));
  if (matching.length === 0) return <Empty title={`No ${noun} contains “${filter}”`} />;
  return (
    <>
      <Table label={title} columns={[headings, numeric('Action')]}>
        {matching.slice(0, shownMax).map((item) => (
          <tr key={nameOf(item)}>
            {cellsOf(item).map((cell, index) => (
              <td key={headings[index]} class="lines">
                {cell}
              </td>
            ))}
            <td class="number">
              <button
                type="button"
                aria-label={`Delete ${nameOf(item)}`}
                title={whyKept?.(item)}
                disabled={whyKept?.(item) !== undefined}
                onClick={() => onDelete(item)}
              >
                Delete
              </button>
            </td>
          </tr>
        ))}
      </Table>
      <FilterHint total={matching.length} shownMax={shownMax} />
    </>
  );
}
