// The variants that are measured, keyed by the prefix of their metric names.

interface Variant {
  readonly label: string;
  /** A peer's program is the same in every session, whatever changed in Millrace. */
  readonly isPeer?: true;
}

const variants: Readonly<Record<string, Variant>> = {
  ours: { label: 'Millrace' },
  buffered: { label: 'Millrace, not synced' },
  synced: { label: 'Millrace, synced' },
  bare: { label: 'a bare node:http server', isPeer: true },
  kafka: { label: 'Apache Kafka', isPeer: true },
  kcat: { label: 'kcat and Apache Kafka', isPeer: true },
  nats: { label: 'NATS', isPeer: true },
  centrifugo: { label: 'Centrifugo', isPeer: true },
  jetstream: { label: 'NATS JetStream', isPeer: true },
  redis: { label: 'Redis', isPeer: true },
};

export const peers = Object.keys(variants).filter((name) => variants[name]?.isPeer);

/** Variant names in display order. */
const variantNames = Object.keys(variants);

export function isVariant(name: string): boolean {
  return Object.hasOwn(variants, name);
}

export function variantOf(name: string): Variant {
  return variants[name] ?? { label: name };
}

/** Sorts variants in the order of the table above, with Millrace first. */
export function compareVariants(a: string, b: string): number {
  const positionOf = (name: string) => (variantNames.includes(name) ? variantNames.indexOf(name) : variantNames.length);
  return positionOf(a) - positionOf(b);
}
