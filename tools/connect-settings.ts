import type { Field, Fields } from '@millrace/connect/internal/api/config';
import { commonSettings, sinkSettings, sourceSettings } from '@millrace/connect/internal/config/common-settings';
import { loadPlugins } from '@millrace/connect/internal/worker/load-plugins';

/** The settings of the worker's built-in plugins, as Markdown. */
export async function connectSettings(): Promise<string> {
  const plugins = (await loadPlugins([])).all.filter(({ name }) => !name.endsWith('$Key'));
  return [
    "[The guide](../connect/guide.md) explains how to use these. A converter's settings start with `key.converter.` or `value.converter.`, a transform's with\n" +
      "`transforms.NAME.`, and a predicate's with `predicates.NAME.`. Each transform that ends in `$Value` also exists as `$Key`.\n",
    section('Every connector', commonSettings),
    section('Every source', sourceSettings),
    section('Every sink', sinkSettings),
    ...plugins.map(({ name, kind, config }, index) => section(`\`${name}\` (${kind})`, config, plugins.slice(0, index))),
  ].join('\n');
}

/** Settings that a plugin shares with one of the `earlier` plugins are only named. */
function section(heading: string, fields: Fields, earlier: readonly { name: string; config: Fields }[] = []): string {
  const all = Object.entries(fields).filter(([name]) => fields !== commonSettings || name !== 'name');
  const sharedWith = (other: Fields) => all.filter(([name, field]) => other[name] && row(name, other[name]) === row(name, field));
  const similar = earlier.find(({ config }) => sharedWith(config).length > 1);
  const shared = sharedWith(similar?.config ?? {});
  const rows = all.filter((entry) => !shared.includes(entry)).map(([name, field]) => row(name, field));
  const parts = [
    similar && `It shares these settings with \`${similar.name}\`: ${shared.map(([name]) => `\`${name}\``).join(', ')}.\n`,
    rows.length > 0 && `| setting | values | default | description |\n|---|---|---|---|\n${rows.join('')}`,
  ].filter(Boolean);
  return `## ${heading}\n\n${parts.join('\n') || 'It has no settings.\n'}`;
}

function row(name: string, field: Field<unknown>): string {
  const values = field.choices.map((choice) => `\`${choice}\``).join(', ') || field.type.toLowerCase();
  const fallback = String(field.default ?? '').replace(/.+/, '`$&`');
  return `| \`${name}\` | ${values} | ${field.isRequired ? 'required' : fallback} | ${field.description.replace(/[|*]/g, '\\$&')} |\n`;
}
