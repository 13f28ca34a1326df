const kinds: Readonly<Record<string, string>> = { RUNNING: 'connected', FAILED: 'bad', PAUSED: '', STOPPED: '' };

export function ConnectorState({ state }: { readonly state: string }) {
  return <span class={`state ${kinds[state] ?? 'warning'}`}>{state.charAt(0) + state.slice(1).toLowerCase()}</span>;
}
