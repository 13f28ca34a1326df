// The commands that start with `millrace schema`.

import { diffSchemas, schemaText } from '@millrace/client/internal/registry/display';
import { loadSource } from '@millrace/client/internal/registry/load';
import { compatibilityLevels, registryModes } from '@millrace/client/internal/registry/schema';
import type { SchemaRegistry, SchemaVersion } from '@millrace/client/registry';
import { messageOf } from '@millrace/common/result';
import { clientOptions, jsonOption, printResult, tableOptions } from '../client/bootstrap.js';
import { listing, printable } from '../client/columns.js';
import { defineCommand, failWith } from '../command.js';
import {
  definitionOptions,
  fileArgument,
  optionalSubjectArgument,
  parseVersion,
  readDefinition,
  subjectArgument,
  versionArgument,
  withRegistry,
} from '../schema/arguments.js';
import { comment } from '../schema/declarations.js';
import { UsageError } from '../usage-error.js';

export const schemaRegister = defineCommand({
  summary: 'Add an Avro, Protobuf or JSON schema as the next version of a subject',
  example: `echo '"int"' | millrace schema register orders-value`,
  positionals: [subjectArgument, fileArgument],
  options: { ...definitionOptions, ...jsonOption, ...clientOptions },
  async run({ options, positionals: [subject = '', file = '-'] }, terminal) {
    const definition = await readDefinition(file, options);
    return withRegistry(options, terminal, async (registry) => {
      await registry.register(subject, definition);
      const { version, id, type } = await registry.lookup(subject, definition);
      const text = `${subject} version ${version} has schema ID ${id}\n`;
      return printResult(terminal, options, { subject, version, id, type }, text);
    });
  },
});

export const schemaCheck = defineCommand({
  summary: 'Test whether a schema is compatible with a subject; exits with 1 if not',
  example: `echo '"long"' | millrace schema check orders-value`,
  positionals: [subjectArgument, fileArgument],
  options: { ...definitionOptions, ...jsonOption, ...clientOptions },
  async run({ options, positionals: [subject = '', file = '-'] }, terminal) {
    const definition = await readDefinition(file, options);
    return withRegistry(options, terminal, async (registry) => {
      const { isCompatible, messages } = await registry.checkCompatibility(subject, definition);
      const level = await registry.getCompatibility(subject);
      const verdict = `${isCompatible ? 'compatible' : 'not compatible'} with ${subject} at the level ${level}`;
      const text = [verdict, ...messages.map(printable)].join('\n  ');
      terminal.out(`${options.json ? JSON.stringify({ isCompatible, level, messages }) : text}\n`);
      return isCompatible ? 'done' : 'failed';
    });
  },
});

export const schemaList = defineCommand({
  summary: 'List the subjects of the schema registry, or the versions of one',
  example: 'millrace schema list',
  positionals: [{ name: 'SUBJECT', help: 'list all versions of this subject', isOptional: true }],
  options: { ...tableOptions, ...clientOptions },
  run({ options, positionals: [name] }, terminal) {
    return withRegistry(options, terminal, async (registry) => {
      const versions = await (name === undefined ? registry.listLatest() : versionsOf(registry, name));
      const entries = versions.map(({ subject, version, id, type }) => ({ subject, version, id, type }));
      const rows = entries.map(Object.values);
      const ifEmpty = 'no subjects; add one with millrace schema register';
      return printResult(terminal, options, entries, () => listing(options, ['subject', 'version', 'id', 'type'], rows, ifEmpty));
    });
  },
});

async function versionsOf(registry: SchemaRegistry, subject: string): Promise<SchemaVersion[]> {
  return Promise.all((await registry.listVersions(subject)).map((version) => registry.getVersion(subject, version)));
}

export const schemaGet = defineCommand({
  summary: 'Print a schema',
  example: 'millrace schema get orders-value',
  positionals: [{ ...subjectArgument, isOptional: true }, versionArgument],
  options: {
    id: { kind: 'count', value: 'ID', help: 'select the schema by its ID, in place of a subject' },
    json: { kind: 'flag', short: 'j', help: 'print JSON, with the type and the references' },
    ...clientOptions,
  },
  run({ options, positionals: [subject = '', versionText] }, terminal) {
    const { id } = options;
    if ((id === undefined) === (subject === '')) throw new UsageError('name either a subject or an --id');
    const version = parseVersion(versionText);
    return withRegistry(options, terminal, async (registry) => {
      const schema = await (id === undefined ? registry.getVersion(subject, version) : registry.getSchema(id));
      return printResult(terminal, options, { id, ...schema }, () => `${schemaText(schema)}\n`);
    });
  },
});

export const schemaDiff = defineCommand({
  summary: 'Compare two versions of a subject',
  example: 'millrace schema diff orders-value',
  positionals: [
    subjectArgument,
    { name: 'OLD', help: 'version number (default: the one before the latest)', isOptional: true },
    { name: 'NEW', help: 'version number (default: latest)', isOptional: true },
  ],
  options: { ...jsonOption, ...clientOptions },
  run({ options, positionals: [subject = '', oldText, newText] }, terminal) {
    const oldVersion = parseVersion(oldText);
    const newVersion = parseVersion(newText);
    return withRegistry(options, terminal, async (registry) => {
      const from = oldText === undefined ? (await registry.listVersions(subject)).at(-2) : oldVersion;
      const [before, after] = await Promise.all([registry.getVersion(subject, from), registry.getVersion(subject, newVersion)]);
      const lines = diffSchemas(before, after).map(({ mark, text }) => mark + printable(text));
      const diff = `--- ${subject} version ${before.version}\n+++ ${subject} version ${after.version}\n${lines.join('\n')}\n`;
      const text = from === undefined ? `${subject} has only version ${after.version}\n` : diff;
      return printResult(terminal, options, { subject, old: before.version, new: after.version, lines }, text);
    });
  },
});

export const schemaTypes = defineCommand({
  summary: "Print TypeScript types for the values that the SDK's deserializers return",
  example: 'millrace schema types orders-value',
  positionals: [subjectArgument, versionArgument],
  options: {
    longs: { kind: 'choice', choices: ['bigint', 'number'], default: 'bigint', help: "the deserializer's option of this name" },
    ...clientOptions,
  },
  run({ options, positionals: [subject = '', versionText] }, terminal) {
    const version = parseVersion(versionText);
    return withRegistry(options, terminal, async (registry) => {
      const stored = await registry.getVersion(subject, version);
      const source = await loadSource(registry, stored);
      // The parsers are large, and `millrace --help` loads every command.
      const { typeScriptOf } = await import('../schema/typescript.js');
      const { type, schema, references } = stored;
      try {
        const literal = JSON.stringify({ type, schema, references }, undefined, 2);
        const parts = [
          comment(`Generated by "millrace schema types" from version ${stored.version} of ${subject}.`),
          typeScriptOf(type, source, { name: subject.replaceAll('.', '-'), longs: options.longs }),
          `${comment('For the options `schema` and `readerSchema`.')}export const schema = ${literal} as const;\n`,
        ];
        terminal.out(parts.join('\n'));
        return 'done';
      } catch (error) {
        return failWith(terminal, `cannot generate types for ${subject}: ${messageOf(error)}`);
      }
    });
  },
});

export const schemaCompatibility = defineCommand({
  summary: 'Show or set the compatibility level that new versions must meet',
  example: 'millrace schema compatibility orders-value --set FULL',
  positionals: [optionalSubjectArgument],
  options: {
    set: {
      kind: 'choice',
      choices: [...compatibilityLevels, 'default'],
      help: 'BACKWARD: new readers can read old data; FORWARD: the reverse; FULL: both; TRANSITIVE: against all versions',
    },
    ...jsonOption,
    ...clientOptions,
  },
  run({ options, positionals: [subject] }, terminal) {
    return withRegistry(options, terminal, async (registry) => {
      if (options.set !== undefined) await registry.setCompatibility(options.set === 'default' ? null : options.set, subject);
      const compatibility = await registry.getCompatibility(subject);
      return printResult(terminal, options, { subject, compatibility }, `${compatibility}\n`);
    });
  },
});

export const schemaMode = defineCommand({
  summary: 'Show or set whether the registry or a subject accepts changes',
  example: 'millrace schema mode orders-value --set READWRITE',
  positionals: [optionalSubjectArgument],
  options: {
    set: {
      kind: 'choice',
      choices: [...registryModes, 'default'],
      help: 'READONLY rejects changes, and IMPORT accepts schemas with given IDs',
    },
    ...jsonOption,
    ...clientOptions,
  },
  run({ options, positionals: [subject] }, terminal) {
    return withRegistry(options, terminal, async (registry) => {
      if (options.set !== undefined) await registry.setMode(options.set === 'default' ? null : options.set, subject);
      const mode = await registry.getMode(subject);
      return printResult(terminal, options, { subject, mode }, `${mode}\n`);
    });
  },
});

export const schemaDelete = defineCommand({
  summary: 'Delete a subject or one of its versions; existing records stay readable',
  example: 'millrace schema delete orders-value',
  positionals: [subjectArgument, { ...versionArgument, help: 'version number, or latest (default: all versions)' }],
  options: {
    permanent: { kind: 'flag', help: 'remove what was deleted before for good; its records can then no longer be decoded' },
    ...jsonOption,
    ...clientOptions,
  },
  run({ options, positionals: [subject = '', versionText] }, terminal) {
    const { permanent } = options;
    const chosen = versionText === undefined ? undefined : parseVersion(versionText);
    return withRegistry(options, terminal, async (registry) => {
      // A request to delete "latest" would delete another version if it were retried.
      const version = chosen === 'latest' ? (await registry.getVersion(subject, chosen, { deleted: permanent })).version : chosen;
      const deleted = await registry.delete(subject, { version, permanent });
      const versions = `version${deleted.length === 1 ? '' : 's'} ${deleted.join(', ')}`;
      const text = `${permanent ? 'permanently ' : ''}deleted ${subject} ${versions}`;
      return printResult(terminal, options, { subject, deleted, permanent }, `${text}\n`);
    });
  },
});
