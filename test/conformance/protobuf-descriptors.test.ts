import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { SchemaBudget } from '@millrace/protocol/schemas/source';
import protobufjs from 'protobufjs';
import { expect, test } from 'vitest';
import { protobuf, serializeProtobuf } from '../../ts/services/registry/protobuf/protobuf.js';
import { decodeFile } from '../../ts/services/registry/protobuf/serialized.js';
import { newDirectory, removeDirectoriesAfterwards } from '../support/directory.js';
import { canonical, sourceWith } from '../support/registry/formats.js';
import { preparePython } from './python-environment.js';

// Compares the registry's Protobuf parser and printer with protoc.

removeDirectoriesAfterwards();

/** Returns the descriptor of each file in base64. */
async function compile(folder: string, names: readonly string[]): Promise<ReadonlyMap<string, string>> {
  const output = join(await newDirectory(), 'descriptors');
  await (await preparePython()).protoc([`--proto_path=${folder}`, `--descriptor_set_out=${output}`, ...names]);
  const reader = protobufjs.Reader.create(readFileSync(output));
  const files: string[] = [];
  while (reader.pos < reader.len) files.push(Buffer.from(reader.skip(1).bytes()).toString('base64'));
  return new Map(files.map((file) => [decodeFile(file).name, file]));
}

/** Options have several valid encodings, so they are compared in the canonical text instead. */
function structureOf(descriptor: string): unknown {
  const withoutOptions = (key: string, value: unknown) => (key === 'encodedOptions' ? undefined : value);
  return JSON.parse(JSON.stringify({ ...decodeFile(descriptor), name: '' }, withoutOptions));
}

test.each(['../fixtures/registry', '../../proto'])("the files in %s equal protoc's descriptors of them", async (path) => {
  const folder = join(import.meta.dirname, path);
  const names = readdirSync(folder, { recursive: true, encoding: 'utf8' }).filter((name) => name.endsWith('.proto'));
  const texts = Object.fromEntries(names.map((name) => [name, readFileSync(join(folder, name), 'utf8')]));
  const compiled = await compile(folder, names);
  expect(compiled.size).toBeGreaterThan(2);
  for (const [name, descriptor] of compiled) {
    const text = canonical(protobuf, texts[name] ?? '', texts);
    const serialized = serializeProtobuf(sourceWith(text, texts), new SchemaBudget());
    expect(canonical(protobuf, descriptor, texts), name).toBe(text);
    expect(canonical(protobuf, serialized, texts), name).toBe(text);
    expect(structureOf(serialized), name).toEqual(structureOf(descriptor));
  }
});
