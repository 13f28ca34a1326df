import { type ConnectorOverview, overallState } from '@millrace/connect/admin';
import { activityOf, describeAuthor } from '@millrace/connect/internal/control/status';
import { useSignal } from '@preact/signals';
import { count } from '../format/numbers.js';
import { messageOf } from '../live/loaded.js';
import { Fact } from '../parts/basics.js';
import { NumberCells, numeric, TitledTable } from '../parts/table.js';
import { hashOf } from '../route.js';
import { ActionDialog, DialogButton } from '../views/action-dialog.js';
import { useConsole } from '../views/context.js';
import type { ConnectorsMonitor } from './connectors-monitor.js';

interface DetailsProps {
  readonly monitor: ConnectorsMonitor;
  readonly connector: ConnectorOverview;
}

export function ConnectorDetails({ monitor, connector }: DetailsProps) {
  const app = useConsole();
  const { name, state, type, topics, tasks, config, createdBy, changedBy } = connector;
  const failure = useSignal('');
  const isBusy = useSignal(false);
  const perform = async (action: 'pause' | 'resume' | 'restart') => {
    isBusy.value = true;
    failure.value = await monitor.control[action](name).then(() => '', messageOf);
    await monitor.refresh();
    isBusy.value = false;
  };
  const isRunning = state === 'RUNNING';
  const topicLinks = topics.map((topic, index) => (
    <span key={topic}>
      {index > 0 && ', '}
      <a href={hashOf({ view: 'topic', topic, tab: 'records' })}>{topic}</a>
    </span>
  ));
  return (
    <>
      <div class="bar">
        <h1 id="connectors-title">{name}</h1>
        <ConnectorState state={overallState(connector)} />
        <span class="grow" />
        <DialogButton dialog="delete" label="Delete connector" />
        <button type="button" disabled={isBusy.value || !isRunning} onClick={() => perform('restart')}>
          Restart
        </button>
        <button type="button" class="main" disabled={isBusy.value} onClick={() => perform(isRunning ? 'pause' : 'resume')}>
          {isRunning ? 'Pause' : 'Resume'}
        </button>
      </div>
      {failure.value !== '' && (
        <p class="failure" role="alert">
          {failure.value}
        </p>
      )}
      <dl class="facts">
        <Fact name="Type" value={type} />
        <Fact name="Topics" value={topics.length > 0 ? topicLinks : '–'} />
        {createdBy && <Fact name="Created by" value={describeAuthor(createdBy)} />}
        {changedBy && <Fact name="Last changed and owned by" value={describeAuthor(changedBy)} />}
      </dl>
      {tasks.length > 0 && <Tasks tasks={tasks} />}
      <Settings config={config} />
      {app.dialog.value === 'delete' && <DeleteConnector monitor={monitor} connector={connector} />}
    </>
  );
}

function Tasks({ tasks }: Pick<ConnectorOverview, 'tasks'>) {
  return (
    <>
      <TitledTable
        label="Tasks"
        columns={['Task', 'State', 'Worker', numeric('Records', 'Dead letters', 'Failures'), 'Activity']}
      >
        {tasks.map((task) => (
          <tr key={task.id}>
            <th scope="row">{task.id}</th>
            <td>
              <ConnectorState state={task.state} />
            </td>
            <td>{task.worker_id || '–'}</td>
            <NumberCells of={[count(task.records), count(task.dead_letters), count(task.failures)]} />
            <td class="prose">{activityOf(task) || '–'}</td>
          </tr>
        ))}
      </TitledTable>
      {tasks
        .filter((task) => task.trace)
        .map(({ id, trace }) => (
          <details key={id}>
            <summary class="failure">{`Task ${id}: ${trace?.split('\n')[0]}`}</summary>
            <pre class="scroll">{trace}</pre>
          </details>
        ))}
    </>
  );
}

function Settings({ config }: Pick<ConnectorOverview, 'config'>) {
  return (
    <TitledTable label="Settings" columns={['Setting', 'Value']}>
      {Object.entries(config).map(([name, value]) => (
        <tr key={name}>
          <th scope="row">{name}</th>
          <td>
            <code>{value}</code>
          </td>
        </tr>
      ))}
    </TitledTable>
  );
}

function DeleteConnector({ monitor, connector: { name, deletionWarning } }: DetailsProps) {
  const app = useConsole();
  const remove = async () => {
    await monitor.control.delete(name);
    await monitor.refresh();
    app.close(`Connector ${name} was deleted.`);
    app.navigate({ view: 'connectors', group: monitor.group });
  };
  return (
    <ActionDialog title={`Delete ${name}`} action="Delete" busyAction="Deleting…" isDangerous onSubmit={remove}>
      <p>
        This deletes the connector and its settings. Its topics, its offsets and anything that it created in another system
        remain.
      </p>
      {deletionWarning !== undefined && (
        <p class="failure" role="alert">
          {deletionWarning} To remove them together with the connector, run <code>millrace connector delete {name} --purge</code>{' '}
          instead.
        </p>
      )}
    </ActionDialog>
  );
}

const kinds: Readonly<Record<string, string>> = { RUNNING: 'connected', FAILED: 'bad', PAUSED: '', STOPPED: '' };

export function ConnectorState({ state }: { readonly state: string }) {
  return <span class={`state ${kinds[state] ?? 'warning'}`}>{state.charAt(0) + state.slice(1).toLowerCase()}</span>;
}
