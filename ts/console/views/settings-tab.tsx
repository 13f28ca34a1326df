import { useSignal } from '@preact/signals';
import { useRef } from 'preact/hooks';
import type { Client } from '../../sdk/browser/index.js';
import type { TopicMonitor } from '../live/topic-monitor.js';
import { Empty, Loading } from '../parts/empty.js';
import { ChangeSetting } from './change-setting.js';
import { useActions } from './context.js';

export function SettingsTab({ client, watch }: { readonly client: Client; readonly watch: TopicMonitor }) {
  const filter = useSignal('');
  const isChangedOnly = useSignal(false);
  /** The setting being edited. It is tracked by name because its value may change while the dialog is open. */
  const changing = useSignal<string | undefined>(undefined);
  const field = useRef<HTMLInputElement>(null);
  useActions({ find: () => field.current?.focus() });
  const details = watch.details.value;
  if (details.is === 'loading') return <Loading what="settings" />;
  if (details.is === 'failed') {
    return (
      <Empty title="Failed to load the settings" isAlert>
        <p>{details.why}</p>
      </Empty>
    );
  }
  const query = filter.value.trim().toLowerCase();
  const found = details.value.configs.filter(
    ({ name, documentation, source }) =>
      (name.includes(query) || documentation.toLowerCase().includes(query)) && (!isChangedOnly.value || source === 'topic'),
  );
  const editedSetting = details.value.configs.find(({ name }) => name === changing.value);
  return (
    <>
      <div class="bar">
        <input
          ref={field}
          type="search"
          aria-label="Filter settings"
          placeholder="Filter by name or description"
          value={filter.value}
          onInput={(event) => (filter.value = event.currentTarget.value)}
        />
        <label>
          <input
            type="checkbox"
            checked={isChangedOnly.value}
            onChange={(event) => (isChangedOnly.value = event.currentTarget.checked)}
          />{' '}
          Set for this topic
        </label>
      </div>
      {found.length === 0 ? (
        <Empty title="No matching settings">
          <p>The filter searches names and descriptions. Clear it to see all settings.</p>
        </Empty>
      ) : (
        <div class="scroll">
          <table aria-label="Settings">
            <thead>
              <tr>
                <th scope="col">Name</th>
                <th scope="col">Value</th>
                <th scope="col">Source</th>
                <th scope="col">Description</th>
                <th scope="col">Change</th>
              </tr>
            </thead>
            <tbody>
              {found.map(({ name, value, source, documentation, isReadOnly }) => (
                <tr key={name} class={source === 'topic' ? 'set' : ''}>
                  <th scope="row">
                    <code>{name}</code>
                  </th>
                  <td>
                    <code>{value}</code>
                  </td>
                  <td>{sourceTexts[source ?? 'default']}</td>
                  <td class="prose">{documentation}</td>
                  <td>
                    {!isReadOnly && (
                      <button type="button" aria-label={`Change ${name}`} onClick={() => (changing.value = name)}>
                        Change
                      </button>
                    )}
                  </td>
                </tr>
              ))}
            </tbody>
          </table>
        </div>
      )}
      {editedSetting !== undefined && (
        <ChangeSetting
          key={editedSetting.name}
          client={client}
          topic={watch.name}
          setting={editedSetting}
          onClose={() => (changing.value = undefined)}
          onChanged={() => void watch.refresh()}
        />
      )}
    </>
  );
}

const sourceTexts = { default: 'default', node: 'set for the node', topic: 'set for this topic' } as const;
