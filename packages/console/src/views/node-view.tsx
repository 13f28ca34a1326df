import type { NodeReport } from '@millrace/client/admin';
import type { ComponentChildren } from 'preact';
import { useEffect } from 'preact/hooks';
import { count, size, sizeRate } from '../format/numbers.js';
import { duration } from '../format/times.js';
import { poll } from '../live/http.js';
import { Empty, Loading, LoadStatus } from '../parts/basics.js';
import { Table } from '../parts/table.js';
import { useConsole } from './context.js';
import { NodeCharts } from './history-charts.js';
import { useLoaded } from './use-loaded.js';

export function NodeView() {
  const { node } = useConsole();
  useEffect(() => node.startCountingClients(), [node]);
  const facts = node.facts.value;
  return (
    <section aria-labelledby="node-title">
      <div class="bar">
        <h1 id="node-title">Node</h1>
        <Ready />
      </div>
      <Reasons />
      {facts.is === 'ready' && <NodeCharts nodeId={facts.value.nodeId} />}
      {facts.is === 'loading' && <Loading what="node status" />}
      {facts.is === 'failed' && (
        <Empty title="The node is not responding" isAlert>
          <p>{facts.why}</p>
          <p>Retrying every second. Check that its process is running, and see its log.</p>
        </Empty>
      )}
      {facts.is === 'ready' && <Facts facts={facts.value} />}
      {facts.is === 'ready' && <BusiestClients />}
    </section>
  );
}

function Ready() {
  const readiness = useConsole().node.readiness.value;
  const [text, kind] =
    readiness.is === 'loading'
      ? ['Checking…', 'connecting']
      : readiness.is === 'failed'
        ? ['Unreachable', 'bad']
        : readiness.value.isReady
          ? ['Ready', 'connected']
          : ['Not ready', 'bad'];
  return (
    <span class={`state ${kind}`} role="status" aria-label="Readiness">
      {text}
    </span>
  );
}

function Reasons() {
  const readiness = useConsole().node.readiness.value;
  if (readiness.is !== 'ready' || readiness.value.reasons.length === 0) return null;
  return (
    <div class="banner" role="alert">
      <strong>This node is not ready:</strong>
      <ul>
        {readiness.value.reasons.map((reason) => (
          <li key={reason}>{reason}</li>
        ))}
      </ul>
    </div>
  );
}

function Facts({ facts }: { readonly facts: NodeReport }) {
  const clients = useConsole().node.clients.value;
  return (
    <div class="scroll fit">
      <table class="pairs" aria-label="Node">
        <tbody>
          <Row name="Version">{facts.version}</Row>
          <Row name="Node ID">{facts.nodeId}</Row>
          <Row name="Cluster ID">
            <code>{facts.clusterId}</code>
          </Row>
          <Row name="Uptime">{duration(facts.uptimeMs)}</Row>
          <Row name="Shards">{count(facts.shards)}</Row>
          <Row name="Kafka connections">{count(clients?.kafka)}</Row>
          <Row name="WebSocket connections">{count(clients?.webSocket)}</Row>
          <Row name="WebSocket subscriptions">{count(clients?.subscriptions)}</Row>
          <Row name="Topic data">{size(facts.dataSize)}</Row>
          <Row name="Disk free">{size(facts.diskFree)}</Row>
        </tbody>
      </table>
    </div>
  );
}

function BusiestClients() {
  const loaded = useLoaded(() => poll('listConnections'), []);
  return (
    <div class="history">
      <h2>Busiest clients</h2>
      <LoadStatus loaded={loaded} what="connections" />
      {loaded.is === 'ready' && (
        <Table
          label="Busiest clients"
          frame="short"
          columns={['Address', 'Protocol', 'User', 'Client', 'In', 'Out', 'Not reading for']}
        >
          {loaded.value.connections.map(({ address, protocol, principal, client, received, sent, blockedMs }) => (
            <tr key={address}>
              <th scope="row">{address}</th>
              <td>{protocol}</td>
              <td>{principal}</td>
              <td>{client}</td>
              <td>{sizeRate(received)}</td>
              <td>{sizeRate(sent)}</td>
              <td>{blockedMs > 0 && duration(blockedMs)}</td>
            </tr>
          ))}
        </Table>
      )}
    </div>
  );
}

function Row({ name, children }: { readonly name: string; readonly children: ComponentChildren }) {
  return (
    <tr>
      <th scope="row">{name}</th>
      <td>{children}</td>
    </tr>
  );
}
