// Clients that change and read one subject of the schema registry at the same moment, through different nodes. The responses must
// be linearizable: some order of the requests, consistent with their times, must explain them all by the rules in `apply`.

import { setTimeout as sleep } from 'node:timers/promises';
import { nodeSender } from '@millrace/client/internal/http/node';
import { registryErrorCodes as codes, schemasTopic } from '../../ts/model/schema-registry.js';
import type { SimulatedNode } from './nodes.js';
import { oneOf } from './plan.mjs';
import { Progress, type Workload, type WorkloadContext } from './workload.js';

/** The search for an order takes exponential time, so the clients move to a new subject after this many requests. */
const requestsPerSubject = 12;
const requestTimeoutMs = 4000;
const levels = ['BACKWARD', 'FORWARD', 'BACKWARD_TRANSITIVE', 'NONE'] as const;

/** Each schema is an Avro enum, written here as its symbols. It can read another if it has all of that one's symbols. */
const symbolSets = ['A', 'AB', 'AC', 'AD', 'ABC', 'ABD', 'ACD', 'ABCD'];
const canRead = (reader: string, writer: string) => [...writer].every((symbol) => reader.includes(symbol));

type Request =
  | { readonly kind: 'register'; readonly symbols: string }
  | { readonly kind: 'configure'; readonly level: (typeof levels)[number] }
  | { readonly kind: 'delete'; readonly version: number; readonly isPermanent: boolean }
  | { readonly kind: 'list' };

interface Version {
  readonly version: number;
  readonly symbols: string;
  readonly deleted: boolean;
}

interface Subject {
  readonly level: (typeof levels)[number];
  readonly versions: readonly Version[];
}

interface Operation {
  readonly request: Request;
  readonly startMs: number;
  /** Infinite without a response. The request may then take effect at any later time, or never. */
  endMs: number;
  response?: string;
}

/** The fields of a schema in a response. */
interface Row {
  readonly id: number;
  readonly schema: string;
  readonly version: number;
  readonly deleted: boolean;
}

const emptySubject: Subject = { level: 'BACKWARD', versions: [] };
const describe = (versions: readonly Version[]) =>
  `[${versions.map(({ version, symbols, deleted }) => `${version} ${symbols}${deleted ? ' deleted' : ''}`).join(', ')}]`;

/** The response and the next state, according to docs/reference/schema-registry.md. */
function apply(subject: Subject, request: Request): readonly [string, Subject] {
  const { level, versions } = subject;
  if (request.kind === 'list') return [describe(versions), subject];
  if (request.kind === 'configure') return ['done', { versions, level: request.level }];
  const live = versions.filter(({ deleted }) => !deleted);
  if (request.kind === 'register') {
    const { symbols } = request;
    const existing = live.find((each) => each.symbols === symbols);
    if (existing !== undefined) return [`version ${existing.version}`, subject];
    const checked = level === 'NONE' ? [] : level === 'BACKWARD_TRANSITIVE' ? live : live.slice(-1);
    if (!checked.every((old) => (level === 'FORWARD' ? canRead(old.symbols, symbols) : canRead(symbols, old.symbols))))
      return [`error ${codes.incompatibleSchema}`, subject];
    const version = (versions.at(-1)?.version ?? 0) + 1;
    return [`version ${version}`, { level, versions: [...versions, { version, symbols, deleted: false }] }];
  }
  const { isPermanent } = request;
  const found = versions.find(({ version }) => version === request.version);
  if (found === undefined) return [`error ${versions.length === 0 ? codes.subjectNotFound : codes.versionNotFound}`, subject];
  if (found.deleted !== isPermanent)
    return [`error ${isPermanent ? codes.versionNotSoftDeleted : codes.versionSoftDeleted}`, subject];
  const isLast = (isPermanent ? versions : live).length === 1;
  const left = versions.flatMap((each) => (each !== found ? [each] : isPermanent ? [] : [{ ...each, deleted: true }]));
  return ['done', { level: isLast ? emptySubject.level : level, versions: left }];
}

/** Wing and Gong's search, which skips the states that it has already ruled out. */
function isLinearizable(operations: readonly Operation[]): boolean {
  const ruledOut = new Set<string>();
  const search = (subject: Subject, left: readonly Operation[]): boolean => {
    const firstEndMs = Math.min(...left.map(({ endMs }) => endMs));
    if (firstEndMs === Number.POSITIVE_INFINITY) return true;
    const key = JSON.stringify([subject, left.map((each) => operations.indexOf(each))]);
    if (ruledOut.has(key)) return false;
    ruledOut.add(key);
    return left.some(({ request, startMs, response }, index) => {
      if (startMs > firstEndMs) return false;
      const [expected, next] = apply(subject, request);
      return (response === undefined ? next !== subject : response === expected) && search(next, left.toSpliced(index, 1));
    });
  };
  return search(emptySubject, operations);
}

export async function startSchemas({ nodes, random, report, isProducing, watch }: WorkloadContext): Promise<Workload> {
  const [progress, send] = [new Progress(), nodeSender({})];
  /** The requests to each subject, by its number. */
  const histories: Operation[][] = [];
  const schemasById = new Map<number, string>();
  const idsBySchema = new Map<string, number>();
  /** Two subjects in a row use the same enum name, and so share schemas. */
  const enumNameOf = (subject: number) => `E${subject >> 1}`;
  /** The enum names of the schemas that a permanent delete may have removed. */
  const removable = new Set<string>();
  const isRemovable = (schema: string) => removable.has(JSON.parse(schema).name);
  const counts = { 'registry responses': 0 };

  /** Sends a request once. Resolves with `undefined` if the outcome is unknown, and with null if it has reached no node. */
  const call = async (node: SimulatedNode, method: string, path: string, json?: object) => {
    const response = await send(`http://${node.address('gateway')}/registry${path}`, {
      method,
      headers: json ? { 'content-type': 'application/json' } : {},
      body: json ? JSON.stringify(json) : null,
      signal: AbortSignal.timeout(requestTimeoutMs),
    }).catch((error) => (error.isUnsent ? null : undefined));
    if (!response) return response;
    if (response.status === 503 || response.status === 504) return undefined;
    if (response.status >= 500) throw new Error(`${method} ${path} has failed: ${response.text}`);
    counts['registry responses'] += 1;
    return { body: JSON.parse(response.text) };
  };

  const checkId = ({ id, schema }: Pick<Row, 'id' | 'schema'>) => {
    const [formerSchema = schema, formerId = id] = [schemasById.get(id), idsBySchema.get(schema)];
    if (formerSchema !== schema) report.onViolation('schema-id', `the ID ${id} was given to ${formerSchema} and to ${schema}`);
    if (formerId !== id && !isRemovable(schema)) report.onViolation('schema-id', `${schema} has the IDs ${formerId} and ${id}`);
    schemasById.set(id, schema);
    idsBySchema.set(schema, id);
  };

  const routeOf = (subject: number, request: Request): readonly [method: string, path: string, json?: object] => {
    const name = `subject-${subject}-value`;
    if (request.kind === 'list') return ['GET', `/schemas?deleted=true&subjectPrefix=${name}`];
    if (request.kind === 'configure') return ['PUT', `/config/${name}`, { compatibility: request.level }];
    if (request.kind === 'delete')
      return ['DELETE', `/subjects/${name}/versions/${request.version}?permanent=${request.isPermanent}`];
    const schema = JSON.stringify({ type: 'enum', name: enumNameOf(subject), symbols: [...request.symbols] });
    return ['POST', `/subjects/${name}/versions`, { schema }];
  };

  /** Resolves with whether the node has responded. */
  const perform = async (node: SimulatedNode, subject: number, request: Request) => {
    const history = histories[subject] as Operation[];
    const operation: Operation = { request, startMs: performance.now(), endMs: Number.POSITIVE_INFINITY };
    history.push(operation);
    if (request.kind === 'delete' && request.isPermanent) removable.add(enumNameOf(subject));
    const outcome = await call(node, ...routeOf(subject, request));
    if (outcome === null) history.splice(history.indexOf(operation), 1);
    if (!outcome) return false;
    const { body } = outcome;
    operation.endMs = performance.now();
    if (body.error_code !== undefined) operation.response = `error ${body.error_code}`;
    else if (request.kind === 'list') {
      for (const row of body) checkId(row);
      operation.response = describe(body.map((row: Row) => ({ ...row, symbols: JSON.parse(row.schema).symbols.join('') })));
    } else {
      if (request.kind === 'register') checkId(body);
      operation.response = request.kind === 'register' ? `version ${body.version}` : 'done';
      progress.complete('change of the schema registry', operation.startMs);
    }
    return true;
  };

  const lookUp = async (node: SimulatedNode, id: number) => {
    const { body } = (await call(node, 'GET', `/schemas/ids/${id}`)) ?? {};
    if (body?.schema !== undefined) checkId({ id, schema: body.schema });
    else if (body !== undefined && !isRemovable(schemasById.get(id) as string))
      report.onViolation('schema-lost', `node ${node.id} reports the acknowledged ID ${id} as unknown: ${body.message}`);
  };

  const drawRequest = (subject: number): Request => {
    const kind = random.pick(['register', 'register', 'register', 'register', 'configure', 'delete', 'delete', 'list'] as const);
    if (kind === 'register') return { kind, symbols: random.pick(symbolSets) };
    if (kind === 'configure') return { kind, level: random.pick(levels) };
    // Half of the schemas are never removed, so their IDs must always resolve.
    if (kind === 'delete') return { kind, version: random.pick([1, 1, 2]), isPermanent: subject % 4 < 2 && random.chance(0.5) };
    return { kind };
  };

  /** A response is followed at once by a read through another node. */
  const changeAndRead = async (subject: number) => {
    if (!(await perform(oneOf(random, nodes), subject, drawRequest(subject))) || random.chance(0.5)) return;
    const ids = [...schemasById.keys()];
    if (ids.length === 0 || random.chance(0.5)) await perform(oneOf(random, nodes), subject, { kind: 'list' });
    else await lookUp(oneOf(random, nodes), oneOf(random, random.chance(0.7) ? ids.slice(-1) : ids));
  };

  const drive = async () => {
    // Until a node has learned that the registry's topic exists, it reports no subjects. A lookup by ID waits for that.
    for (const node of nodes) while (!(await call(node, 'GET', '/schemas/ids/1'))) await sleep(500);
    for (; isProducing(); await sleep(random.between(100, 1200))) {
      if ((histories.at(-1)?.length ?? requestsPerSubject) >= requestsPerSubject) histories.push([]);
      for (let count = 0; count < 3; count++) watch('registry client', changeAndRead(histories.length - 1));
    }
  };
  progress.expect('change of the schema registry');
  watch('registry client', drive());

  let checkedCount = 0;
  const findUnfinished = async () => {
    for (; checkedCount < histories.length; checkedCount++) {
      const [node, history] = [nodes[checkedCount % nodes.length] as SimulatedNode, histories[checkedCount] as Operation[]];
      if (!(await perform(node, checkedCount, { kind: 'list' }))) return `the registry of node ${node.id} does not respond`;
      if (isLinearizable(history)) continue;
      const lines = history.map(
        ({ request, startMs, endMs, response = 'no response' }) =>
          `\n  ${startMs.toFixed(1)} to ${endMs.toFixed(1)} ms: ${Object.values(request).join(' ')}: ${response}`,
      );
      report.onViolation('schema-history', `no order of the requests explains subject ${checkedCount}:${lines.join('')}`);
    }
    return undefined;
  };
  return { progress, topics: [schemasTopic], counts: () => counts, findUnfinished };
}
