import type { SinkSpec, StoreEntry } from '../contract.js';
import type { TaskContext } from './context.js';
import type { GlobalDefinition, Source, StoreDefinition, TopicName } from './definitions.js';

// The types of a topology's graph. The DSL adds a `Node` for each step, such as a filter or a join. When a task starts, it calls
// each node's `Operator` with the handlers of the nodes downstream, and gets back the node's own `Handler`. Passing a record on
// is then a plain function call.

/**
 * Receives one record. For an update of a table, `value` is null if the key was deleted, and `old` is the previous value.
 * The headers are those of the task's current record.
 */
export type Handler = (key: unknown, value: unknown, timestamp: number, old?: unknown) => void;

/** Reads the current value of a table's key within one task. */
export type Lookup = (context: TaskContext) => (key: unknown) => StoreEntry | undefined;

/** Creates an operator for one task. It returns a handler for each input, and gets one for each output. */
export type Operator = (context: TaskContext, forward: Handler, outputs: readonly Handler[]) => Handler | readonly Handler[];

/** One output of a node. */
export interface Port {
  readonly node: Node;
  readonly index: number;
}

/** A step of the topology. A node is always added after its inputs, so the list of nodes is in topological order. */
export interface Node {
  readonly name: string;
  readonly inputs: readonly Port[];
  readonly operator: Operator;
  readonly outputCount?: number;
  readonly source?: Source;
  readonly sink?: { readonly topic: TopicName; readonly kind: SinkSpec['kind'] };
  readonly stores?: readonly StoreDefinition[];
  /** The table that this node looks rows up in. It is placed in the same sub-topology. */
  readonly reads?: Node;
  readonly global?: GlobalDefinition;
  /** Whether the node can emit records that no input record caused. */
  readonly emitsByItself?: boolean;
  /** Whether it is a `mapAsync`, whose results can overtake each other. */
  readonly isAsync?: boolean;
  /** Whether the node has windows that stream time closes. Its operator then creates a `WindowClock` with the node's name. */
  readonly hasWindows?: boolean;
}
