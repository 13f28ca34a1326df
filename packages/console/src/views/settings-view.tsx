import type { SettingDescription } from '@millrace/client/admin';
import { settingValue } from '@millrace/common/quantities';
import { settingValueText } from '@millrace/protocol/admin/setting-values';
import { useSignal } from '@preact/signals';
import { unitHint } from '../format/topic-settings.js';
import { admin, quickAdmin } from '../live/http.js';
import { Empty, LoadStatus, Options } from '../parts/basics.js';
import { Dialog } from '../parts/dialog.js';
import { Field } from '../parts/field.js';
import { SubmitForm } from '../parts/submit-form.js';
import { actionsColumn, TitledTable } from '../parts/table.js';
import { useConsole } from './context.js';
import { FilterField } from './filter.js';
import { useLoaded } from './use-loaded.js';

const sourceTexts: Readonly<Record<SettingDescription['source'], string>> = {
  temporary: 'set until a restart',
  node: 'set for this node',
  cluster: 'set for all nodes',
  static: 'given at the start',
  default: 'default',
};

const sections = [
  ['node', 'Settings that change at run time'],
  ['cluster', 'Defaults for topic configs'],
  ['never', 'Settings that need a restart'],
] as const;

/** One node's settings with the source of each value. Those that need no restart can be changed here. */
export function SettingsView() {
  const status = useConsole().cluster.status.value;
  const chosenNode = useSignal<number | undefined>(undefined);
  const filter = useSignal('');
  const editedName = useSignal<string | undefined>(undefined);
  const changesCount = useSignal(0);
  const loaded = useLoaded(
    () => quickAdmin().describeSettings({ node: chosenNode.value }),
    [chosenNode.value, changesCount.value],
  );
  const { nodeId = chosenNode.value, settings = [] } = loaded.is === 'ready' ? loaded.value : {};
  const query = filter.value.trim().toLowerCase();
  const found = settings.filter(
    ({ name, aliasOf, documentation }) => aliasOf === undefined && `${name} ${documentation}`.toLowerCase().includes(query),
  );
  const edited = settings.find(({ name }) => name === editedName.value);
  return (
    <section aria-labelledby="settings-title">
      <div class="bar">
        <h1 id="settings-title">Settings</h1>
        {status.is === 'ready' && status.value.nodes.length > 1 && (
          <select aria-label="Node" value={nodeId} onChange={(event) => (chosenNode.value = Number(event.currentTarget.value))}>
            <Options of={status.value.nodes.map((node) => [node.nodeId, `Node ${node.nodeId}`] as const)} />
          </select>
        )}
        <FilterField what="settings" placeholder="Filter by name or description" filter={filter} />
      </div>
      <LoadStatus loaded={loaded} what="settings" />
      {loaded.is === 'ready' && found.length === 0 && (
        <Empty title="No matching settings">
          <p>The filter searches names and descriptions. Clear it to see all settings.</p>
        </Empty>
      )}
      {sections.map(([kind, title]) => (
        <SettingsTable
          key={kind}
          title={title}
          settings={found.filter(({ changeable }) => changeable === kind)}
          onEdit={(name) => (editedName.value = name)}
        />
      ))}
      {edited !== undefined && nodeId !== undefined && (
        <ChangeNodeSetting
          nodeId={nodeId}
          setting={edited}
          onClose={() => (editedName.value = undefined)}
          onChanged={() => (changesCount.value += 1)}
        />
      )}
    </section>
  );
}

interface SettingsTableProps {
  readonly title: string;
  readonly settings: readonly SettingDescription[];
  readonly onEdit: (name: string) => void;
}

function SettingsTable({ title, settings, onEdit }: SettingsTableProps) {
  if (settings.length === 0) return null;
  return (
    <TitledTable class="settings" label={title} columns={['Name', 'Value', 'Source', 'Description', actionsColumn]}>
      {settings.map(({ name, value, source, documentation, changeable }) => (
        <tr key={name} class={source === 'default' ? '' : 'set'}>
          <th scope="row">
            <code>{name}</code>
          </th>
          <td title={value ?? ''}>{settingValueText(value)}</td>
          <td>{sourceTexts[source]}</td>
          <td class="prose">{documentation}</td>
          <td>
            {changeable !== 'never' && (
              <button type="button" aria-label={`Change ${name}`} onClick={() => onEdit(name)}>
                Change
              </button>
            )}
          </td>
        </tr>
      ))}
    </TitledTable>
  );
}

interface ChangeNodeSettingProps {
  readonly nodeId: number;
  readonly setting: SettingDescription;
  readonly onClose: () => void;
  /** Called after the change is committed, so that the view can refresh. */
  readonly onChanged: () => void;
}

/** The dialog that sets or deletes a setting's value, for one node or all. The controller validates the value. */
function ChangeNodeSetting({ nodeId, setting, onClose, onChanged }: ChangeNodeSettingProps) {
  const app = useConsole();
  const { name, value, source, values, changeable, documentation } = setting;
  const submit = async (field: (name: string) => string) => {
    const node = field('scope') === 'node' ? nodeId : undefined;
    const text = settingValue(name, field('value'));
    await admin().alterSettings({ node, ...(text === '' ? { reset: [name] } : { set: { [name]: text } }) });
    const target = node === undefined ? 'all nodes' : `node ${node}`;
    onClose();
    app.notify(text === '' ? `Deleted the value of ${name} for ${target}.` : `Set ${name} to ${text} for ${target}.`);
    onChanged();
  };
  return (
    <Dialog title={`Change ${name}`} onClose={onClose}>
      <SubmitForm action="Change" busyAction="Changing…" onSubmit={submit} onCancel={onClose}>
        <p>
          {documentation} {unitHint(name)}
        </p>
        <Field label="Value" hint="Leave it empty to delete the value that was set here, so that the next source applies.">
          <input
            type="text"
            name="value"
            autocomplete="off"
            spellcheck={false}
            defaultValue={changeable === 'node' && value !== null ? settingValueText(value) : (value ?? '')}
          />
        </Field>
        <Field label="Applies to" hint="A node's own value overrides the one for all nodes.">
          <select name="scope">
            <option value="all">All nodes</option>
            {changeable === 'node' && (
              <option value="node" selected={source === 'node'}>
                Node {nodeId} only
              </option>
            )}
          </select>
        </Field>
        {values.length > 0 && (
          <p class="muted">
            In order of precedence:{' '}
            {values.map((each) => `${settingValueText(each.value)} (${sourceTexts[each.source]})`).join(', ')}.
          </p>
        )}
      </SubmitForm>
    </Dialog>
  );
}
