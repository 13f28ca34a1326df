// Part of a mirror, which copies topics from another Kafka cluster, the *source*, until a *promotion* ends it and clients move to
// this cluster ("here"). `compare` returns *findings*, the differences that make such a move unsafe, and a function `copy` that
// removes those that it can.
//
// Compares the source's schema registry with this cluster's, and imports what is missing.
//
// 1. Records name their schema by ID, so every version keeps its ID, also a soft-deleted one.
// 2. The registry here is in IMPORT mode until the promotion, so that it assigns no ID that the source may assign later.
// 3. An ID or a version that means something else here is a conflict. Neither it nor a schema that references it is imported.
// 4. Soft deletions are followed. Nothing is deleted permanently, because copied records may still need it.

import { hash } from 'node:crypto';
import type { MirrorProblem } from '@millrace/protocol/admin/mirror';
import type { SourceMetadata } from '../../../kafka-client/cluster.js';
import { type SubjectVersion, schemasTopic } from '../../../model/schema-registry.js';
import { messageOf } from '../errors.js';
import type { MirrorPorts, NodePorts } from '../ports.js';
import { type ConfigFields, contentOf, type RegistryContents, RegistryReader, type SchemaVersion } from '../source/registry.js';
import type { Comparison, Finding } from './cut-over.js';
import { mergeSettings } from './settings-merge.js';

/** The topics in which Confluent's registry and Millrace's store schemas by default. */
const registryTopics = ['_schemas', schemasTopic];
const unsupportedConfigs = [
  'alias',
  'compatibilityGroup',
  'defaultMetadata',
  'overrideMetadata',
  'defaultRuleSet',
  'overrideRuleSet',
];
/** This many of the largest schemas fit into one listing. */
const pageLength = 50;
const referenceDepthMax = 300;

const keyOf = ({ subject, version }: SubjectVersion) => `${version}/${subject}`;
const pathOf = (subject: string) => (subject === '' ? '' : `/${encodeURIComponent(subject)}`);

/** Calls this cluster's registry. Returns undefined for the HTTP statuses in `absent`. */
async function callRegistry<T>(ports: NodePorts, route: string, body?: object, absent: readonly number[] = []) {
  const [method = '', path] = route.split(' ');
  const headers = { 'content-type': 'application/json' };
  const response = await ports.fetch(`/registry${path}`, {
    method,
    headers,
    body: body === undefined ? null : JSON.stringify(body),
  });
  if (absent.includes(response.status)) return undefined;
  const json = await response.json();
  if (response.ok) return json as T;
  throw new Error(`the registry here: ${Object(json).message ?? `HTTP ${response.status}`}`);
}

async function changeMode(ports: NodePorts, from: string, mode: string): Promise<void> {
  const current = await callRegistry<{ mode: string }>(ports, 'GET /mode');
  if (current?.mode === from) await callRegistry(ports, 'PUT /mode?force=true', { mode });
}

/** Lets clients register schemas again, unless another mirror still imports them. */
export async function endSchemaImport(ports: MirrorPorts): Promise<void> {
  const { mirror, store } = ports;
  const isNeeded = store.mirrors().some(({ source, state }) => source.registry !== undefined && state !== 'promoting');
  if (mirror.source.registry !== undefined && !isNeeded) await changeMode(ports, 'IMPORT', 'READWRITE');
}

export class SchemaSync {
  readonly #ports: MirrorPorts;
  /** Hashes of the pairs of schemas that the last comparison found equal. The registry here parses both to decide that. */
  #equalPairs = new Set<string>();

  constructor(ports: MirrorPorts) {
    this.#ports = ports;
  }

  async compare({ topics }: SourceMetadata, signal?: AbortSignal): Promise<Comparison> {
    const { registry } = this.#ports.mirror.source;
    if (registry === undefined) {
      const hint = 'the mirror was created without --from-registry';
      const topic = registryTopics.find((each) => topics.has(each));
      if (topic === undefined) return { findings: [], notes: [`schemas are not checked, because ${hint}`] };
      return { findings: [{ reason: 'schemas', message: `the source has a registry's topic, ${topic}, but ${hint}` }] };
    }
    const source = await new RegistryReader(registry, signal).read();
    const local = await this.#localVersions();
    const conflicts = await this.#findConflicts(source.versions, local, signal);
    const { imports, deletions } = planChanges(source.versions, local, conflicts);
    const finding = ({ subject, version, id }: SchemaVersion, text: string): Finding => ({
      reason: 'schemas',
      subject,
      message: `version ${version} of the subject ${subject}, with the ID ${id}, ${text}`,
    });
    const configs = await this.#compareConfigs(source, local);
    const findings = [
      ...[...conflicts].map(([each, conflict]) => finding(each, `cannot be copied: ${conflict}`)),
      ...imports.map((each) => finding(each, 'is not copied yet')),
      ...deletions.map((each) => finding(each, 'was deleted at the source, but not yet here')),
      ...configs.findings,
    ];
    const sourceKeys = new Set(source.versions.map(keyOf));
    const extraCount = [...local.values()].filter((each) => !each.deleted && !sourceKeys.has(keyOf(each))).length;
    const notes = extraCount === 0 ? [] : [`schema versions that exist only here, and are kept: ${extraCount}`];
    return { findings, notes, copy: async () => [...(await this.#copy(imports, deletions)), ...(await configs.copy())] };
  }

  async #localVersions(): Promise<ReadonlyMap<string, SchemaVersion>> {
    const versions = new Map<string, SchemaVersion>();
    for (let offset = 0; ; offset += pageLength) {
      const route = `GET /schemas?deleted=true&offset=${offset}&limit=${pageLength}`;
      const page = (await callRegistry<SchemaVersion[]>(this.#ports, route)) ?? [];
      for (const each of page) versions.set(keyOf(each), each);
      if (page.length < pageLength) return versions;
    }
  }

  /** Returns the reason for each version of the source that cannot be imported. */
  async #findConflicts(versions: readonly SchemaVersion[], local: ReadonlyMap<string, SchemaVersion>, signal?: AbortSignal) {
    const localById = Map.groupBy(local.values(), ({ id }) => id);
    const conflicts = new Map<SchemaVersion, string>();
    const equalPairs = new Set<string>();
    for (const each of versions) {
      signal?.throwIfAborted();
      const { id = each.id } = local.get(keyOf(each)) ?? {};
      const [holder] = localById.get(each.id) ?? [];
      if (each.subject.startsWith(':.')) conflicts.set(each, 'it is in a schema context, and the registry here has none');
      else if (id !== each.id) conflicts.set(each, `that version has the ID ${id} here`);
      else if (holder !== undefined && !(await this.#isSameSchema(each, holder, equalPairs)))
        conflicts.set(each, 'that ID belongs to another schema here');
    }
    this.#equalPairs = equalPairs;
    return conflicts;
  }

  /** Registries lay out the same schema differently, so the registry here looks up the source's text in the local subject. */
  async #isSameSchema(source: SchemaVersion, local: SchemaVersion, equalPairs: Set<string>): Promise<boolean> {
    const theirs = contentOf(source);
    const ours = JSON.stringify(contentOf(local));
    if (JSON.stringify(theirs) === ours) return true;
    const pair = hash('sha256', JSON.stringify([theirs, ours]));
    if (!this.#equalPairs.has(pair)) {
      const route = `POST /subjects${pathOf(local.subject)}?deleted=true`;
      const found = await callRegistry<SchemaVersion>(this.#ports, route, theirs, [404, 422]);
      // The registry's lookup ignores `metadata` and `ruleSet` if the request has none, and then also finds a schema that has
      // them. So where the source's schema lacks one, it is removed from the result, which then differs from a local schema that
      // has it.
      const annotations = { metadata: theirs.metadata && found?.metadata, ruleSet: theirs.ruleSet && found?.ruleSet };
      if (found === undefined || JSON.stringify(contentOf({ ...found, ...annotations })) !== ours) return false;
    }
    equalPairs.add(pair);
    return true;
  }

  async #compareConfigs(source: RegistryContents, localVersions: ReadonlyMap<string, SchemaVersion>) {
    const ports = this.#ports;
    const describe = (subject: string) =>
      subject === '' ? { message: "the registry's config" } : { subject, message: `the config of the subject ${subject}` };
    const theirs = new Map([...source.configs].map(([subject, config]) => [subject, configText(config)]));
    const local = new Map<string, string>();
    for (const subject of new Set([...theirs.keys(), ...ports.store.copiedSettings(ports.mirror, 'schemas').keys()])) {
      const config = await callRegistry<ConfigFields>(ports, `GET /config${pathOf(subject)}`, undefined, [404]);
      if (config !== undefined) local.set(subject, configText(config));
    }
    // The key '' is the whole registry's config. The registry reports BACKWARD even if nothing was set, and `mergeSettings` would
    // take that for an operator's choice and refuse to overwrite it. So it is treated as unset, unless there are local subjects
    // that the source lacks, whose level would change with it.
    const subjects = new Set(source.versions.map(({ subject }) => subject));
    const isShared = [...localVersions.values()].some(({ subject }) => !subjects.has(subject));
    if (!isShared && local.get('') === configText({ compatibilityLevel: 'BACKWARD' }) && local.get('') !== theirs.get(''))
      local.delete('');
    const merged = mergeSettings(ports, {
      kind: 'schemas',
      isCopied: true,
      source: theirs,
      local,
      describe,
      async write(changes) {
        for (const [subject, config] of changes) {
          // A PUT keeps the fields that it does not name.
          await callRegistry(ports, `DELETE /config${pathOf(subject)}`, undefined, [404]);
          if (config !== undefined) await callRegistry(ports, `PUT /config${pathOf(subject)}`, JSON.parse(config));
        }
      },
    });
    const unsupported = [...source.configs].flatMap(([subject, config]) =>
      unsupportedConfigs
        .filter((name) => (config[name] ?? '') !== '')
        .map((name): Finding => {
          const described = describe(subject);
          return { reason: 'schemas', ...described, message: `${described.message} has ${name}, which is not supported here` };
        }),
    );
    return { findings: [...unsupported, ...merged.findings], copy: merged.copy };
  }

  async #copy(imports: readonly SchemaVersion[], deletions: readonly SchemaVersion[]): Promise<readonly MirrorProblem[]> {
    const ports = this.#ports;
    const problems: MirrorProblem[] = [];
    const isActive = () => ports.store.isActive(ports.mirror);
    const change = ({ subject, id }: SchemaVersion, route: string, body?: object) =>
      callRegistry(ports, route, body).catch((error: unknown) => {
        problems.push({ kind: 'retrying', subject, message: `cannot copy the schema ${id}: ${messageOf(error)}` });
      });
    if (isActive()) await changeMode(ports, 'READWRITE', 'IMPORT');
    for (const each of imports) if (isActive()) await change(each, `POST /subjects${pathOf(each.subject)}/versions`, each);
    for (const each of deletions)
      if (isActive()) await change(each, `DELETE /subjects${pathOf(each.subject)}/versions/${each.version}`);
    return problems;
  }
}

/** The settings that this cluster's registry has, in a form that is equal for equal configs. */
function configText({ compatibilityLevel, compatibility, compatibilityPolicy, normalize }: ConfigFields): string {
  return JSON.stringify({
    compatibilityLevel: compatibilityLevel ?? compatibility ?? undefined,
    compatibilityPolicy: compatibilityPolicy ?? undefined,
    normalize: normalize === true ? true : undefined,
  });
}

/** A version is imported after those that it references, and deleted before them. Extends `conflicts` along references. */
function planChanges(
  versions: readonly SchemaVersion[],
  local: ReadonlyMap<string, SchemaVersion>,
  conflicts: Map<SchemaVersion, string>,
) {
  const byKey = new Map(versions.map((each) => [keyOf(each), each]));
  const visited = new Set<SchemaVersion>();
  const imports: SchemaVersion[] = [];
  const deletions: SchemaVersion[] = [];
  const visit = (each: SchemaVersion, depth: number): void => {
    if (visited.has(each) || depth > referenceDepthMax) return;
    visited.add(each);
    const referenced = (each.references ?? []).flatMap((reference) => byKey.get(keyOf(reference)) ?? []);
    for (const other of referenced) visit(other, depth + 1);
    if (!conflicts.has(each) && referenced.some((other) => conflicts.has(other)))
      conflicts.set(each, 'it references a version that cannot be copied');
    const { deleted } = local.get(keyOf(each)) ?? {};
    if (conflicts.has(each) || deleted === each.deleted) return;
    (deleted === false ? deletions : imports).push(each);
  };
  for (const each of versions) visit(each, 0);
  return { imports, deletions: deletions.reverse() };
}
