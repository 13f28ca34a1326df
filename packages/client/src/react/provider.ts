import { backoffMs } from '@millrace/common/async';
import { createContext, createElement, type ReactElement, type ReactNode, useContext, useEffect, useState } from 'react';
import type { Client, ConnectionChange, MillraceError } from '../core/index.js';

export type MillraceProviderProps = { readonly children?: ReactNode } & (
  | {
      /** A client that the application opens and closes. The hooks wait while it is undefined. */
      readonly client: Client | undefined;
      readonly connect?: undefined;
    }
  | {
      /**
       * Opens a client, which the provider closes when it unmounts. It is called after mounting, so never on a server, and again
       * after an error, unless that has `retriable: false`. To connect again, for example as another user, change the provider's
       * `key`.
       */
      readonly connect: () => Promise<Client>;
      readonly client?: undefined;
    }
);

export interface ConnectionStatus {
  readonly status: 'connecting' | ConnectionChange['status'];
  /** The node that the client is connected to. */
  readonly nodeId?: number | undefined;
  /** Why the client is closed, or why the last attempt to connect failed. */
  readonly error?: Error | undefined;
}

const connecting: ConnectionStatus = { status: 'connecting' };
const backoff = { initialMs: 1000, maxMs: 5000 };

// There are two contexts, so that a change of the status does not render the components that only use the client.
const ClientContext = createContext<Client | undefined | null>(null);
const StatusContext = createContext(connecting);

/** Gives a client to the hooks in its children. */
export function MillraceProvider({ client: given, connect, children }: MillraceProviderProps): ReactElement {
  const [opened, setOpened] = useState<Client>();
  const [status, setStatus] = useState(connecting);
  const client = given ?? opened;

  // biome-ignore lint/correctness/useExhaustiveDependencies: an inline `connect` is a new function in every render.
  useEffect(() => connect && openClient(connect, setOpened, setStatus), [connect === undefined]);

  useEffect(() => {
    if (client === undefined) return undefined;
    const update = (change: ConnectionChange) => setStatus({ ...change, nodeId: client.nodeId });
    update({ status: client.isConnected ? 'connected' : 'reconnecting' });
    const stopListening = client.onConnectionChange(update);
    return () => {
      stopListening();
      setStatus(connecting);
    };
  }, [client]);

  return createElement(
    ClientContext.Provider,
    { value: client },
    createElement(StatusContext.Provider, { value: status }, children),
  );
}

/** Calls `connect` until it succeeds or fails permanently. Returns a function that stops trying and closes the client. */
function openClient(
  connect: () => Promise<Client>,
  onClient: (client: Client | undefined) => void,
  onFailure: (status: ConnectionStatus) => void,
): () => void {
  let client: Client | undefined;
  let isStopped = false;
  let failuresCount = 0;
  const attempt = async () => {
    try {
      client = await connect();
    } catch (error) {
      if (isStopped) return;
      // The application's own errors, such as a failed fetch, may pass too.
      const { retriable = true } = Object(error) as Partial<MillraceError>;
      onFailure({ status: retriable ? 'connecting' : 'closed', error: error as Error });
      if (retriable) timer = setTimeout(attempt, backoffMs(backoff, failuresCount++));
      return;
    }
    if (isStopped) await client.close();
    else onClient(client);
  };
  // StrictMode mounts, unmounts and mounts again at once. The timer keeps the first mount from opening a connection.
  let timer = setTimeout(attempt);
  return () => {
    isStopped = true;
    clearTimeout(timer);
    onClient(undefined);
    void client?.close();
  };
}

/** The provider's client, or undefined until it has connected for the first time. */
export function useClient(): Client | undefined {
  const client = useContext(ClientContext);
  if (client === null) throw new Error("Millrace's hooks need a <MillraceProvider> above the component that uses them");
  return client;
}

export function useConnectionStatus(): ConnectionStatus {
  // This reports a missing provider.
  useClient();
  return useContext(StatusContext);
}
