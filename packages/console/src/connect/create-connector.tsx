import { ConnectorRequestError, type PluginSummary } from '@millrace/connect/admin';
import type { FieldError } from '@millrace/connect/internal/api/config';
import { useSignal } from '@preact/signals';
import { Field, Select } from '../parts/field.js';
import { ActionDialog } from '../views/action-dialog.js';
import { useConsole } from '../views/context.js';
import type { ConnectorsMonitor } from './connectors-monitor.js';

const otherSettings = 'other settings';
const secretHint = ` Refer to it as \${env:NAME} or \${file:PATH}.`;

interface CreateProps {
  readonly monitor: ConnectorsMonitor;
  readonly plugins: readonly PluginSummary[];
}

/** A form with the settings that the chosen plugin declares. A worker validates them. */
export function CreateConnector({ monitor, plugins }: CreateProps) {
  const app = useConsole();
  const chosen = useSignal('');
  const errors = useSignal<readonly FieldError[]>([]);
  const {
    name: pluginName = '',
    description = '',
    settings = [],
  } = plugins.find(({ name }) => name === chosen.value) ?? plugins[0] ?? {};
  const problemOf = (setting: string) => errors.value.find(({ name }) => name === setting)?.message;
  const controlNames = ['name', 'connector.class', ...settings.map(({ name }) => name)];
  const otherProblems = errors.value
    .filter(({ name }) => !controlNames.includes(name))
    .map(({ name, message }) => `${name}: ${message}`);

  const create = async (field: (name: string) => string) => {
    const filled = controlNames.filter((name) => field(name) !== '').map((name) => [name, field(name)]);
    const config = Object.fromEntries([...filled, ...parseLines(field(otherSettings))]);
    await monitor.control.create(field('name'), config).catch((error: unknown) => {
      errors.value = error instanceof ConnectorRequestError ? error.errors : [];
      throw errors.value.length > 0
        ? new Error(`Correct these settings: ${errors.value.map(({ name }) => name).join(', ')}`)
        : error;
    });
    await monitor.refresh();
    app.close();
    app.navigate({ view: 'connectors', group: monitor.group, name: field('name') });
  };
  const choose = (name: string) => {
    chosen.value = name;
    errors.value = [];
  };

  return (
    <ActionDialog title="Create connector" action="Create" busyAction="Validating…" onSubmit={create}>
      <Field label="Name" problem={problemOf('name')}>
        <input name="name" required autocomplete="off" />
      </Field>
      <Field label="Class" hint={description} problem={problemOf('connector.class')}>
        <Select name="connector.class" of={plugins.map(({ name }) => name)} value={pluginName} onChoice={choose} />
      </Field>
      {settings.map((setting) => (
        <Field
          key={`${pluginName} ${setting.name}`}
          label={setting.name}
          hint={setting.description + (setting.isSecret ? secretHint : '')}
          problem={problemOf(setting.name)}
        >
          {setting.isSecret ? (
            <input name={setting.name} type="password" autocomplete="new-password" />
          ) : (
            <input
              name={setting.name}
              placeholder={setting.isRequired ? 'required' : (setting.default ?? '')}
              autocomplete="off"
            />
          )}
        </Field>
      ))}
      <Field
        label="Other settings"
        hint="One name=value on each line, such as tasks.max=2."
        problem={otherProblems.join('; ') || undefined}
      >
        <textarea name={otherSettings} rows={3} />
      </Field>
    </ActionDialog>
  );
}

function parseLines(text: string): readonly (readonly [string, string])[] {
  const lines = text.split('\n').filter((line) => line.trim() !== '');
  return lines.map((line) => {
    const [name = '', ...value] = line.split('=');
    return [name.trim(), value.join('=').trim()];
  });
}
