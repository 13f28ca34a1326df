import { type ConnectorOverview, overallState } from '@millrace/connect/admin';
import { activityOf, describeAuthor } from '@millrace/connect/internal/control/status';
import { useSignal } from '@preact/signals';
import { count } from '../format/numbers.js';
import { messageOf } from '../live/loaded.js';
import { Fact } from '../parts/basics.js';
import { numeric, Table } from '../parts/table.js';
import { hashOf } from '../route.js';
import { ActionDialog } from '../views/action-dialog.js';
import { useConsole } from '../views/context.js';
import { ConnectorState } from './connector-state.js';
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
        <button type="button" onClick={() => app.open('delete')}>
          Delete connector
        </button>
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
      <h2>Tasks</h2>
      <Table label="Tasks" columns={['Task', 'State', 'Worker', numeric('Records', 'Dead letters', 'Failures'), 'Activity']}>
        {tasks.map((task) => (
          <tr key={task.id}>
            <th scope="row">{task.id}</th>
            <td>
              <ConnectorState state={task.state} />
            </td>
            <td>{task.worker_id || '–'}</td>
            <td class="number">{count(task.records)}</td>
            <td class="number">{count(task.dead_letters)}</td>
            <td class="number">{count(task.failures)}</td>
            <td class="prose">{activityOf(task) || '–'}</td>
          </tr>
        ))}
      </Table>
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
    <>
      <h2>Settings</h2>
      <Table label="Settings" columns={['Setting', 'Value']}>
        {Object.entries(config).map(([name, value]) => (
          <tr key={name}>
            <th scope="row">{name}</th>
            <td>
              <code>{value}</code>
            </td>
          </tr>
        ))}
      </Table>
    </>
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
