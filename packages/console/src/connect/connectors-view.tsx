import { type ConnectorOverview, overallState } from '@millrace/connect/admin';
import { totalOf } from '@millrace/connect/internal/control/status';
import { useEffect, useMemo } from 'preact/hooks';
import { count } from '../format/numbers.js';
import type { loadFailure } from '../live/loaded.js';
import { Empty, Loading, LoadStatus } from '../parts/basics.js';
import { Select } from '../parts/field.js';
import { LinkCell, numeric, Table } from '../parts/table.js';
import { DialogButton } from '../views/action-dialog.js';
import { useConsole } from '../views/context.js';
import { ConnectorDetails, ConnectorState } from './connector-details.js';
import { ConnectorsMonitor } from './connectors-monitor.js';
import { CreateConnector } from './create-connector.js';

export function ConnectorsView({ group, name }: { readonly group: string | undefined; readonly name: string | undefined }) {
  const { link } = useConsole();
  const client = link.client.value;
  // A monitor sends its HTTP requests to one node, so it is replaced when the console moves.
  const monitor = useMemo(() => client && new ConnectorsMonitor(client, group), [client, group, link.fallback.value]);
  useEffect(() => monitor?.start(), [monitor]);
  if (monitor === undefined || monitor.overview.value.is === 'loading') return <Loading what="connectors" />;
  const loaded = monitor.overview.value;
  const overview = loaded.is === 'ready' ? loaded.value : undefined;
  const selected = overview?.connectors.find((connector) => connector.name === name);
  return (
    <section aria-labelledby="connectors-title">
      {overview?.workerCount === 0 && (
        <div class="banner" role="alert">
          <strong>No worker is running.</strong> Start one with <code>millrace connect</code>.
        </div>
      )}
      {selected ? <ConnectorDetails monitor={monitor} connector={selected} /> : <Title monitor={monitor} />}
      {loaded.is === 'failed' && <Failure loaded={loaded} />}
      {overview && !selected && <ConnectorList group={monitor.group} connectors={overview.connectors} />}
    </section>
  );
}

function Title({ monitor }: { readonly monitor: ConnectorsMonitor }) {
  const app = useConsole();
  const loaded = monitor.overview.value;
  const { workerCount = 0, plugins = [] } = loaded.is === 'ready' ? loaded.value : {};
  return (
    <>
      <div class="bar">
        <h1 id="connectors-title">Connectors</h1>
        {monitor.groups.value.length > 1 && (
          <Select
            aria-label="Group of workers"
            of={monitor.groups.value}
            value={monitor.group}
            onChoice={(group) => app.navigate({ view: 'connectors', group })}
          />
        )}
        <span class="muted">{workerCount === 1 ? '1 worker' : `${workerCount} workers`}</span>
        <span class="grow" />
        <DialogButton dialog="create-connector" label="Create connector" class="main" disabled={workerCount === 0} />
      </div>
      {app.dialog.value === 'create-connector' && <CreateConnector monitor={monitor} plugins={plugins} />}
    </>
  );
}

function Failure({ loaded }: { readonly loaded: ReturnType<typeof loadFailure> }) {
  return loaded.code === 'unknown-topic' ? (
    <Empty title="No workers yet">
      <p>
        Connectors copy data between topics and other systems. They run in a worker, whose status topic you must be allowed to
        read.
      </p>
      <pre>millrace connect</pre>
    </Empty>
  ) : (
    <LoadStatus loaded={loaded} what="connectors" next="Retrying automatically." />
  );
}

function ConnectorList({ group, connectors }: { readonly group: string; readonly connectors: readonly ConnectorOverview[] }) {
  if (connectors.length === 0) return <Empty title="No connectors yet" />;
  return (
    <Table label="Connectors" columns={['Connector', 'Class', 'State', numeric('Tasks', 'Records', 'Dead letters')]}>
      {connectors.map((connector) => (
        <tr key={connector.name}>
          <LinkCell to={{ view: 'connectors', group, name: connector.name }} text={connector.name} />
          <td>{connector.config['connector.class']}</td>
          <td>
            <ConnectorState state={overallState(connector)} />
          </td>
          <td class="number">{count(connector.tasks.length)}</td>
          <td class="number">{count(totalOf(connector, 'records'))}</td>
          <td class="number">{count(totalOf(connector, 'dead_letters'))}</td>
        </tr>
      ))}
    </Table>
  );
}
