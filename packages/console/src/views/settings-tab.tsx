import type { Client } from '@millrace/client';
import { useSignal } from '@preact/signals';
import { byRelevance, hasEffect, readableValue } from '../format/topic-settings.js';
import { quickAdmin } from '../live/http.js';
import { isDenied } from '../live/loaded.js';
import type { TopicMonitor } from '../live/topic-monitor.js';
import { Empty, LoadStatus } from '../parts/basics.js';
import { Checkbox } from '../parts/field.js';
import { actionsColumn, Table } from '../parts/table.js';
import { ChangeSetting, isOwnSetting, type Setting } from './change-setting.js';
import { FilterField } from './filter.js';
import { useLoaded } from './use-loaded.js';

export function SettingsTab({ client, watch }: { readonly client: Client; readonly watch: TopicMonitor }) {
  const filter = useSignal('');
  const isChangedOnly = useSignal(false);
  /** The setting being edited. It is tracked by name because its value may change while the dialog is open. */
  const changing = useSignal<string | undefined>(undefined);
  const details = watch.details.value;
  if (details.is !== 'ready') return <LoadStatus loaded={details} what="settings" />;
  const query = filter.value.trim().toLowerCase();
  const found = details.value.configs
    .filter(
      ({ name, documentation, source }) =>
        (name.includes(query) || documentation.toLowerCase().includes(query)) && (!isChangedOnly.value || source === 'topic'),
    )
    .sort(byRelevance);
  // A setting that the topic sets is never folded away, so that its description can say that it has no effect.
  const listed = found.filter(({ name, source }) => hasEffect(name) || source === 'topic');
  const folded = found.filter((setting) => !listed.includes(setting));
  const edit = (name: string) => (changing.value = name);
  const editedSetting = details.value.configs.find(({ name }) => name === changing.value);
  return (
    <>
      <div class="bar">
        <FilterField what="settings" placeholder="Filter by name or description" filter={filter} />
        <Checkbox state={isChangedOnly}>Set for this topic</Checkbox>
      </div>
      {found.length === 0 && (
        <Empty title="No matching settings">
          <p>The filter searches names and descriptions. Clear it to see all settings.</p>
        </Empty>
      )}
      {listed.length > 0 && <SettingsTable label="Settings" settings={listed} onEdit={edit} />}
      {folded.length > 0 && (
        <details open={listed.length === 0}>
          <summary>Settings without effect ({folded.length}), accepted for compatibility with Kafka</summary>
          <SettingsTable label="Settings without effect" settings={folded} onEdit={edit} />
        </details>
      )}
      {editedSetting !== undefined && (
        <ChangeSetting
          key={editedSetting.name}
          owner={watch.name}
          setting={editedSetting}
          onClose={() => (changing.value = undefined)}
          alter={(configs) => client.admin.alterTopicConfigs(watch.name, configs).then(() => void watch.refresh())}
        />
      )}
    </>
  );
}

interface GroupSettingsProps {
  readonly client: Client;
  readonly groupId: string;
  readonly isQueue: boolean;
}

/** The configs that apply to a group of this type, and any others that are set on it. */
export function GroupSettings({ client, groupId, isQueue }: GroupSettingsProps) {
  const changing = useSignal<string | undefined>(undefined);
  const changesCount = useSignal(0);
  const loaded = useLoaded(
    () => quickAdmin().describeGroupConfigs(groupId, { includeDocumentation: true }),
    [groupId, changesCount.value],
  );
  const configs = loaded.is === 'ready' ? loaded.value : [];
  const settings = configs.filter((setting) => isOwnSetting(setting) || setting.name.startsWith('consumer.') !== isQueue);
  const edited = settings.find(({ name }) => name === changing.value);
  return (
    <>
      <h2>Settings</h2>
      {isDenied(loaded) ? (
        <p class="muted">To see the settings, you need the describe-configs permission on the group.</p>
      ) : (
        <LoadStatus loaded={loaded} what="settings" />
      )}
      {settings.length > 0 && <SettingsTable label="Settings" settings={settings} onEdit={(name) => (changing.value = name)} />}
      {edited !== undefined && (
        <ChangeSetting
          owner={groupId}
          setting={edited}
          alter={(changes) => client.admin.alterGroupConfigs(groupId, changes).then(() => void changesCount.value++)}
          onClose={() => (changing.value = undefined)}
        />
      )}
    </>
  );
}

interface SettingsTableProps {
  readonly label: string;
  readonly settings: readonly Setting[];
  readonly onEdit: (name: string) => void;
}

function SettingsTable({ label, settings, onEdit }: SettingsTableProps) {
  return (
    <Table class="settings" label={label} columns={['Name', 'Value', 'Source', 'Description', actionsColumn]}>
      {settings.map(({ name, value, source, documentation, isReadOnly }) => (
        <tr key={name} class={isOwnSetting({ name, value, source }) ? 'set' : ''}>
          <th scope="row">
            <code>{name}</code>
          </th>
          <td title={value}>{readableValue(name, value)}</td>
          <td>{sourceTexts[source ?? 'default']}</td>
          <td class="prose">{documentation}</td>
          <td>
            {!isReadOnly && (
              <button type="button" aria-label={`Change ${name}`} onClick={() => onEdit(name)}>
                Change
              </button>
            )}
          </td>
        </tr>
      ))}
    </Table>
  );
}

const sourceTexts = {
  default: 'default',
  node: 'set for the node',
  topic: 'set for this topic',
  group: 'set for this group',
} as const;
