import { subtopologiesOf } from './compile.js';
import type { Graph } from './graph.js';

/** Draws the graph as a Mermaid flowchart: topics are parallelograms, stores are cylinders, and dotted lines are state access. */
export function describe(graph: Graph): string {
  const ids = new Map<string, string>();
  const lines = ['flowchart TD'];
  const edges: string[] = [];
  const declare = (shape: string, indent = '  ') => {
    if (!ids.has(shape)) {
      ids.set(shape, `n${ids.size}`);
      lines.push(`${indent}${ids.get(shape)}${shape}`);
    }
    return ids.get(shape);
  };
  const operator = (name: string) => declare(`["${name}"]`, '    ');
  const store = (name: string) => declare(`[("${name}")]`, '    ');
  const topic = (name: string) => declare(`[/"${name}"/]`);
  for (const [id, nodes] of subtopologiesOf(graph).entries()) {
    lines.push(`  subgraph s${id}["Sub-topology ${id}"]`);
    for (const node of nodes) {
      operator(node.name);
      for (const { name } of node.stores ?? []) store(name);
    }
    lines.push('  end');
  }
  for (const global of graph.globals) edges.push(`${topic(global.topic)} --> ${store(global.name)}`);
  for (const { name, inputs, source, sink, stores = [], reads, global } of graph.nodes) {
    const id = operator(name);
    if (source) edges.push(`${topic(source.topic.name)} --> ${id}`);
    for (const input of inputs) edges.push(`${operator(input.node.name)} --> ${id}`);
    if (reads) edges.push(`${operator(reads.name)} -.-> ${id}`);
    if (global) edges.push(`${store(global.name)} -.-> ${id}`);
    for (const each of stores) edges.push(`${id} -.- ${store(each.name)}`);
    if (sink) edges.push(`${id} --> ${topic(sink.topic.name)}`);
  }
  return [...lines, ...edges.map((edge) => `  ${edge}`)].join('\n');
}
