import { TopologyError } from '../errors.js';
import type { ErrorPolicies, GlobalDefinition, Source, StoreDefinition, TopicName } from './definitions.js';
import type { Node, Port } from './node.js';

const legalName = /^[\w.-]{1,200}$/;

/** Collects the nodes that the DSL adds, and gives out names. */
export class Graph {
  readonly policies: ErrorPolicies;
  readonly nodes: Node[] = [];
  readonly globals: GlobalDefinition[] = [];
  readonly copartitioned: (readonly TopicName[])[] = [];
  /** Partition counts that were requested for repartition topics. */
  readonly partitions = new Map<TopicName, number>();
  readonly #names = new Set<string>();
  readonly #storeTopics = new Map<StoreDefinition, readonly TopicName[]>();
  readonly #topics = new Set<string>();

  constructor(policies: ErrorPolicies) {
    this.policies = policies;
  }

  /**
   * Reserves the given name, or else one derived from the lineage, such as `orders-count`. A number is added only to tell
   * equal derived names apart, so other kinds of operators can be added and removed without renaming stores and topics.
   */
  name(given: string | undefined, derived: string): string {
    let name = given ?? derived;
    if (given !== undefined && this.#names.has(given))
      throw new TopologyError(`the name "${given}" is used twice; choose another`);
    for (let number = 2; this.#names.has(name); number++) name = `${derived}-${number}`;
    if (!legalName.test(name))
      throw new TopologyError(`the name "${name}" is invalid: use up to 200 letters, digits, ".", "_" and "-"`);
    this.#names.add(name);
    return name;
  }

  add(node: Node): Port {
    for (const other of [...node.inputs.map((input) => input.node), ...(node.reads ? [node.reads] : [])]) {
      if (!this.nodes.includes(other)) throw new TopologyError(`${node.name} uses ${other.name} of another topology`);
    }
    this.nodes.push(node);
    return { node, index: 0 };
  }

  addSource(source: Source): Port {
    if (!source.topic.isInternal) this.claimTopic(source.topic.name);
    const name = this.name(undefined, `${source.topic.name}-source`);
    return this.add({ name, inputs: [], source, operator: (_, forward) => forward });
  }

  /** Records that a processor on `topics` uses a store. All topics whose processors share the store must be co-partitioned. */
  shareStore(store: StoreDefinition, topics: readonly TopicName[]): void {
    const all = [...(this.#storeTopics.get(store) ?? []), ...topics];
    this.#storeTopics.set(store, all);
    this.copartitioned.push(all);
  }

  claimTopic(topic: string): void {
    if (this.#topics.has(topic))
      throw new TopologyError(`topic "${topic}" is read twice; keep the first stream or table in a variable and use it again`);
    this.#topics.add(topic);
  }
}
