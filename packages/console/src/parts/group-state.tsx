const kinds: Readonly<Record<string, string>> = { Stable: 'connected', Empty: '' };

/** A group's state under Kafka's name. Any state but Stable and Empty is part of a rebalance. */
export function GroupState({ state }: { readonly state: string }) {
  return <span class={`state ${kinds[state] ?? 'warning'}`}>{state}</span>;
}
