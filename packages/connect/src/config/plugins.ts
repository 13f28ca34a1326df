// The connectors, converters, transforms and predicates of a worker. A configuration can only choose among them: it never loads
// code.

import { suggestion } from '@millrace/common/nearest';
import type { SinkConnector } from '../api/sink.js';
import type { SourceConnector } from '../api/source.js';
import type { PredicatePlugin, TransformPlugin } from '../api/transform.js';
import type { ConverterPlugin } from '../converters/converter.js';

export type Plugin = SourceConnector | SinkConnector | ConverterPlugin | TransformPlugin | PredicatePlugin;
export type PluginKind = Plugin['kind'];
export type PluginOf<Kind extends PluginKind> = Extract<Plugin, { kind: Kind }>;

export class Plugins {
  readonly all: readonly Plugin[];
  readonly #byName = new Map<string, Plugin>();

  constructor(plugins: readonly Plugin[]) {
    this.all = plugins;
    for (const plugin of plugins) {
      for (const name of namesOf(plugin)) {
        if (this.#byName.has(name)) throw new Error(`two plugins are named ${name}; load only one of them`);
        this.#byName.set(name, plugin);
      }
    }
  }

  find(name: string): Plugin | undefined {
    return this.#byName.get(name);
  }

  require<Kind extends PluginKind>(name: string, kinds: readonly Kind[]): PluginOf<Kind> {
    const candidates = this.all.filter((plugin): plugin is PluginOf<Kind> => kinds.includes(plugin.kind as Kind));
    const found = candidates.find((plugin) => plugin === this.find(name));
    if (found !== undefined) return found;
    const names = candidates.map((plugin) => plugin.name);
    throw new Error(
      `this worker has no ${kinds.join(' or ')} named ${name}${suggestion(name, names) || `; it has ${names.join(', ')}`}`,
    );
  }
}

/** Returns all names that select a plugin. As in Kafka Connect, a Java class can be named without its package. */
function namesOf({ name, aliases = [] }: Plugin): ReadonlySet<string> {
  return new Set([name, ...aliases, ...aliases.map((alias) => alias.slice(alias.lastIndexOf('.') + 1))]);
}
