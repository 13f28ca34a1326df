/** @jsxImportSource react */
// The application that react.long.test.ts serves with Vite. It uses every hook, with inline options, under StrictMode.
import { type Client, connect, json, text } from '@millrace/client';
import { MillraceProvider, useClient, useConnectionStatus, useKey, useStream, useTable } from '@millrace/client/react';
import { StrictMode, useEffect, useState } from 'react';
import { createRoot, hydrateRoot } from 'react-dom/client';
import { renderToString } from 'react-dom/server';

interface Props {
  readonly gateway: string;
  readonly topic: string;
  readonly keys: readonly string[];
  readonly enabled?: boolean;
}

const root = createRoot(document.body.appendChild(document.createElement('div')));

const app = {
  client: undefined as Client | undefined,
  counts: { connect: 0, table: 0, stream: 0 },
  /** What the hooks returned in each committed render. */
  renders: [] as unknown[],
  render: (props: Props | null) =>
    root.render(
      <StrictMode>
        {props && (
          <MillraceProvider key={props.gateway} connect={() => countingConnect(props.gateway)}>
            {/* The hooks mount after the client has connected, so that StrictMode subscribes twice. */}
            <Connected {...props} />
          </MillraceProvider>
        )}
      </StrictMode>,
    ),
  /** Returns the HTML that a server would send. */
  hydrate: (gateway: string) => {
    const tree = (
      <StrictMode>
        <MillraceProvider connect={() => connect(gateway)}>
          <Prerendered />
        </MillraceProvider>
      </StrictMode>
    );
    const container = document.body.appendChild(document.createElement('div'));
    container.innerHTML = renderToString(tree);
    hydrateRoot(container, tree);
    return container.innerHTML;
  },
};
Object.assign(window, { app });

async function countingConnect(gateway: string): Promise<Client> {
  app.counts.connect++;
  app.client = await connect(gateway, { connectTimeoutMs: 1000, reconnect: { maxMs: 100 } });
  for (const name of ['table', 'stream'] as const) {
    const open = app.client[name].bind(app.client) as (...args: unknown[]) => unknown;
    const counting = (...args: unknown[]) => {
      app.counts[name]++;
      return open(...args);
    };
    Object.assign(app.client, { [name]: counting });
  }
  return app.client;
}

function Prerendered() {
  const [key, setKey] = useState('a');
  const [filter, valueDeserializer] = [{ keys: [key] }, json.deserialize<number>];
  const record = { topic: 'numbers', partition: 0, offset: 0, timestamp: 0, key: null, value: 0, headers: [] };
  const values = [
    useTable<string, number>('numbers', { filter, valueDeserializer, initialData: [['a', 0]] }).data.get(key),
    useKey('numbers', key, { valueDeserializer, initialData: 0 }).value,
    useStream('numbers', { filter, valueDeserializer, windowMs: 600_000, initialData: [record] }).records[0]?.value,
  ];
  const line = `${key}:${values}`;
  useEffect(() => void app.renders.push(line));
  return (
    <button type="button" onClick={() => setKey('b')}>
      {line}
    </button>
  );
}

function Connected(props: Props) {
  return <Hooks key={String(useClient() === undefined)} {...props} />;
}

function Hooks({ topic, keys, enabled }: Props) {
  const connection = useConnectionStatus();
  const table = useTable(topic, {
    enabled,
    filter: { keys: [...keys] },
    valueDeserializer: (bytes) => json.deserialize<number>(bytes),
  });
  const key = useKey(topic, keys[0] ?? '', { enabled, valueDeserializer: (bytes) => text.deserialize(bytes, topic) });
  const stream = useStream(topic, {
    enabled,
    filter: { keys: [...keys] },
    from: 'beginning',
    limit: 3,
    valueDeserializer: (bytes) => json.deserialize<number>(bytes),
  });
  useEffect(() => {
    app.renders.push({
      keys,
      connection: [connection.status, connection.nodeId, connection.error?.name],
      table: [table.status, Object.fromEntries(table.data), table.error?.name],
      key: [key.status, key.value, key.error?.name],
      stream: [stream.status, stream.records.map(({ value }) => value), stream.error?.name],
    });
  });
  return null;
}
