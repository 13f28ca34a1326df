// The variants that are measured, keyed by the prefix of their metric names. Each has one label and one colour in all plots.

interface Variant {
  readonly label: string;
  /** A CSS class defined in ts/load/html/style.ts. */
  readonly colour: string;
  /** A peer's program is the same in every session, whatever changed in Millrace. */
  readonly isPeer?: true;
}

const variants: Readonly<Record<string, Variant>> = {
  ours: { label: 'Millrace', colour: 'ours' },
  buffered: { label: 'Millrace, not synced', colour: 'unsynced' },
  synced: { label: 'Millrace, synced', colour: 'unsynced' },
  other: { label: 'the other build', colour: 'bare', isPeer: true },
  bare: { label: 'bare uWebSockets.js', colour: 'bare', isPeer: true },
  kafka: { label: 'Apache Kafka', colour: 'kafka', isPeer: true },
  kcat: { label: 'kcat and Apache Kafka', colour: 'kafka', isPeer: true },
  nats: { label: 'NATS', colour: 'nats', isPeer: true },
  centrifugo: { label: 'Centrifugo', colour: 'centrifugo', isPeer: true },
  jetstream: { label: 'NATS JetStream', colour: 'jetstream', isPeer: true },
  redis: { label: 'Redis', colour: 'redis', isPeer: true },
  uws: { label: 'uWebSockets.js', colour: 'bare', isPeer: true },
};

export const peers = Object.keys(variants).filter((name) => variants[name]?.isPeer);

/** Variant names in display order. */
export const variantNames = Object.keys(variants);

export function isVariant(name: string): boolean {
  return Object.hasOwn(variants, name);
}

export function variantOf(name: string): Variant {
  return variants[name] ?? { label: name, colour: 'other' };
}

/** Sorts variants in the order of the table above, with Millrace first. */
export function compareVariants(a: string, b: string): number {
  const positionOf = (name: string) => (variantNames.includes(name) ? variantNames.indexOf(name) : variantNames.length);
  return positionOf(a) - positionOf(b);
}
