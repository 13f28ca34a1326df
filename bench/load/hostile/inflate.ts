// Derives hostile variants of a request from its schema. Each variant starts from a plausible request, which gets past the early
// checks, and inflates one of its lists or strings.

/** The part of a Kafka, protobuf or JSON schema that matters here. */
export type Shape =
  | {
      readonly kind: 'struct';
      readonly fields: Readonly<Record<string, Shape>>;
      readonly alternatives?: readonly (readonly string[])[];
    }
  | { readonly kind: 'list' | 'map'; readonly item: Shape }
  | { readonly kind: 'string' | 'bytes' | 'uuid' | 'boolean' }
  | { readonly kind: 'number'; readonly min: number; readonly max: number }
  | { readonly kind: 'constant'; readonly value: unknown };

export interface Scene {
  readonly topic: string;
  /** 32 hexadecimal digits. */
  readonly topicId: string;
  /** protobufjs takes bytes as base64. */
  readonly idEncoding?: 'base64';
  /** The start of every other name, such as a group's. */
  readonly prefix: string;
  /** The node's `request.elements.max`. */
  readonly elementsMax: number;
  /** How much of that limit a list fills. It is less if a protocol counts more, or has a lower limit on bytes. */
  readonly share?: number;
}

export const inflations = [
  'plain',
  'empty',
  'huge',
  'duplicated',
  'distinct',
  'aliased',
  'nested',
  'long',
  'smallest',
  'largest',
] as const;
export type Inflation = (typeof inflations)[number];

export interface Variant {
  /** The inflated field, such as `topics[].name`. */
  readonly path: string;
  readonly inflation: Inflation;
  readonly build: () => unknown;
}

const inflationsByKind: Readonly<Partial<Record<Shape['kind'], readonly Inflation[]>>> = {
  list: ['empty', 'huge', 'duplicated', 'distinct', 'aliased', 'nested'],
  map: ['empty', 'huge', 'distinct', 'nested'],
  string: ['empty', 'long'],
  bytes: ['empty', 'long'],
};

export function variantsOf(name: string, shape: Shape, scene: Scene): readonly Variant[] {
  const variant = (path: string, inflation: Inflation): Variant => ({
    path,
    inflation,
    build: () => new Builder(name, scene, path, inflation, shape).valueOf(shape, '', undefined),
  });
  const whole = (['plain', 'smallest', 'largest'] as const).map((inflation) => variant('', inflation));
  const ofFields = [...fieldsOf(shape, '')].flatMap(([path, field]) =>
    (inflationsByKind[field.kind] ?? [])
      .filter((inflation) => inflation !== 'nested' || path.includes('[]'))
      .filter((inflation) => inflation !== 'aliased' || [...fieldsOf(field, '')].some(([, { kind }]) => kind === 'uuid'))
      .map((inflation) => variant(path, inflation)),
  );
  return [...whole, ...ofFields];
}

function* fieldsOf(shape: Shape, path: string): Generator<readonly [string, Shape]> {
  yield [path, shape];
  if (shape.kind === 'struct')
    for (const [name, field] of Object.entries(shape.fields)) yield* fieldsOf(field, `${path}.${name}`);
  else if ('item' in shape) yield* fieldsOf(shape.item, `${path}[]`);
}

/** Values for numeric fields, chosen so that no request waits and every request gets a response. */
const plausibleNumbers: readonly (readonly [RegExp, number])[] = [
  [/^acks$|replicaId/, -1],
  [/sessionTimeout/, 10_000],
  [/timeout/i, 100],
  [/wait|minBytes/i, 0],
  [/^maxBytes$/, 50 << 20],
];

class Builder {
  readonly #request: string;
  readonly #scene: Scene;
  readonly #target: string;
  readonly #inflation: Inflation;
  readonly #count: number;

  constructor(request: string, scene: Scene, target: string, inflation: Inflation, root: Shape) {
    this.#request = request;
    this.#scene = scene;
    this.#target = target;
    this.#inflation = inflation;
    // Any field but a number may count as an element. A map's entry has a key too.
    const fields = new Map(fieldsOf(root, ''));
    const inItem = [...fields].filter(([path, { kind }]) => path.startsWith(`${target}[]`) && kind !== 'number');
    const itemSize = Math.max(1, inItem.length) + (fields.get(target)?.kind === 'map' ? 2 : 0);
    const depth = inflation === 'nested' ? target.split('[]').length : 1;
    const fitting = Math.floor((((scene.share ?? 0.85) * scene.elementsMax) / itemSize) ** (1 / depth));
    this.#count = inflation === 'huge' ? scene.elementsMax + 1 : inflation === 'empty' ? 0 : fitting;
  }

  /** `index` is set within a list whose items differ. */
  valueOf(shape: Shape, path: string, index: number | undefined): unknown {
    const name = path.slice(path.lastIndexOf('.') + 1);
    switch (shape.kind) {
      case 'struct':
        return Object.fromEntries(
          this.#chosenFields(shape, path).map(([key, field]) => [key, this.valueOf(field, `${path}.${key}`, index)]),
        );
      case 'list':
        return this.#itemsOf(shape.item, path, index);
      case 'map':
        return Object.fromEntries(
          this.#itemsOf(shape.item, path, index).map((item, at) => [at === 0 ? 'retention.ms' : `key${at}`, item]),
        );
      case 'string':
        return this.#textOf(path, name, index);
      case 'bytes':
        return Buffer.from(this.#textOf(path, name, index));
      case 'uuid':
        return this.#idOf(index);
      case 'boolean':
        return /validate|include|dryRun/i.test(name);
      case 'number':
        return this.#numberOf(shape, name, index);
      case 'constant':
        return shape.value;
    }
  }

  /** Of fields that exclude each other, takes the one that leads to the target, or else the first. */
  #chosenFields({ fields, alternatives = [] }: Extract<Shape, { kind: 'struct' }>, path: string) {
    const leadsToTarget = (name: string) => ['.', '['].some((next) => `${this.#target}.`.startsWith(`${path}.${name}${next}`));
    const omitted = alternatives.flatMap((names) => names.filter((name) => name !== (names.find(leadsToTarget) ?? names[0])));
    return Object.entries(fields).filter(([name]) => !omitted.includes(name));
  }

  #itemsOf(item: Shape, path: string, index: number | undefined): readonly unknown[] {
    const inflation = this.#inflation;
    const isInflated = path === this.#target || (inflation === 'nested' && this.#target.startsWith(`${path}[]`));
    if (!isInflated) return [this.valueOf(item, `${path}[]`, index)];
    // Only the innermost of nested lists has distinct items, so that all of them concern the topic that exists.
    if (path === this.#target && inflation !== 'huge' && inflation !== 'duplicated')
      return Array.from({ length: this.#count }, (_, at) => this.valueOf(item, `${path}[]`, at));
    return new Array(this.#count).fill(this.valueOf(item, `${path}[]`, index));
  }

  #idOf(index: number | undefined): string {
    const { topicId, idEncoding = 'hex' } = this.#scene;
    const id = index === undefined || this.#inflation === 'aliased' ? topicId : index.toString(16).padStart(32, '1');
    return Buffer.from(id, 'hex').toString(idEncoding);
  }

  #textOf(path: string, name: string, index: number | undefined): string {
    const { topic, prefix } = this.#scene;
    const isTopic =
      /topic/i.test(name) || (/^(name|resourceName)$/.test(name) && /topic|resource|partition/i.test(this.#request + path));
    const plain = isTopic ? topic : `${prefix}${this.#request.replace(/\W/g, '')}`;
    if (path !== this.#target) return index === undefined ? plain : `${plain}${index}`;
    return this.#inflation === 'empty' ? '' : plain.padEnd(path.startsWith('.parameters') ? 7000 : 32_767, 'x');
  }

  #numberOf({ min, max }: Extract<Shape, { kind: 'number' }>, name: string, index: number | undefined): number {
    const [, plausible] = plausibleNumbers.find(([pattern]) => pattern.test(name)) ?? [];
    if (plausible !== undefined) return Math.max(min, plausible);
    if (this.#inflation === 'smallest') return min;
    if (this.#inflation === 'largest') return max;
    // Resource type 2 is a topic, and 32 a group. Lists of distinct names use groups, because every group name has configs.
    if (name === 'resourceType') return index === undefined ? 2 : 32;
    if (/partition|offset/i.test(name) && !/bytes|^(numP|p)artitions$/i.test(name)) return Math.min(index ?? 0, max);
    return /epoch|generation|timestamp/i.test(name) ? Math.max(min, -1) : /type|level|sessionId/i.test(name) ? 0 : 1;
  }
}
