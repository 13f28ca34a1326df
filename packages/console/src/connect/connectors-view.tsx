import { type ConnectorOverview, overallState } from '@millrace/connect/admin';
import { totalOf } from '@millrace/connect/internal/control/status';
import { useEffect, useMemo } from 'preact/hooks';
import { count } from '../format/numbers.js';
import { Empty, Loading, Options } from '../parts/basics.js';
import { numeric, Table } from '../parts/table.js';
import { hashOf } from '../route.js';
import { useConsole } from '../views/context.js';
import { ConnectorDetails } from './connector-details.js';
import { ConnectorState } from './connector-state.js';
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
      {loaded.is === 'failed' && <Failure code={loaded.code} why={loaded.why} />}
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
          <select
            aria-label="Group of workers"
            value={monitor.group}
            onChange={(event) => app.navigate({ view: 'connectors', group: event.currentTarget.value })}
          >
            <Options of={monitor.groups.value} />
          </select>
        )}
        <span class="muted">{workerCount === 1 ? '1 worker' : `${workerCount} workers`}</span>
        <span class="grow" />
        <button type="button" class="main" disabled={workerCount === 0} onClick={() => app.open('create-connector')}>
          Create connector
        </button>
      </div>
      {app.dialog.value === 'create-connector' && <CreateConnector monitor={monitor} plugins={plugins} />}
    </>
  );
}

function Failure({ code, why }: { readonly code: string; readonly why: string }) {
  return code === 'unknown-topic' ? (
    <Empty title="No workers yet">
      <p>
        Connectors copy data between topics and other systems. They run in a worker, whose status topic you must be allowed to
        read.
      </p>
      <pre>millrace connect</pre>
    </Empty>
  ) : (
    <Empty title="Failed to load the connectors" isAlert>
      <p>{why}</p>
      <p>Retrying automatically.</p>
    </Empty>
  );
}

function ConnectorList({ group, connectors }: { readonly group: string; readonly connectors: readonly ConnectorOverview[] }) {
  if (connectors.length === 0) return <Empty title="No connectors yet" />;
  return (
    <Table label="Connectors" columns={['Connector', 'Class', 'State', numeric('Tasks', 'Records', 'Dead letters')]}>
      {connectors.map((connector) => (
        <tr key={connector.name}>
          <th scope="row">
            <a href={hashOf({ view: 'connectors', group, name: connector.name })}>{connector.name}</a>
          </th>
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
