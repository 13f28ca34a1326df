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
    ...plugins.map(({ name, kind, config }) => section(`\`${name}\` (${kind})`, config)),
  ].join('\n');
}

function section(heading: string, fields: Fields): string {
  const rows = Object.entries(fields)
    .filter(([name]) => fields !== commonSettings || name !== 'name')
    .map(([name, field]) => row(name, field));
  const table = `| setting | values | default | description |\n|---|---|---|---|\n${rows.join('')}`;
  return `## ${heading}\n\n${rows.length === 0 ? 'It has no settings.\n' : table}`;
}

function row(name: string, field: Field<unknown>): string {
  const values = field.choices.map((choice) => `\`${choice}\``).join(', ') || field.type.toLowerCase();
  const fallback = String(field.default ?? '').replace(/.+/, '`$&`');
  return `| \`${name}\` | ${values} | ${field.isRequired ? 'required' : fallback} | ${field.description.replace(/[|*]/g, '\\$&')} |\n`;
}
