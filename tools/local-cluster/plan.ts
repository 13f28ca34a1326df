import { join } from 'node:path';

/** Where the local cluster runs. */
export interface ClusterPlan {
  readonly host: string;
  /** Holds each node's data directory, log and pid file. */
  readonly directory: string;
  /** Further options of `millrace start`, for every node. */
  readonly options: readonly string[];
}

export interface NodePlan {
  readonly nodeId: number;
  readonly kafka: string;
  readonly gateway: string;
  readonly logFile: string;
  readonly pidFile: string;
  /** The arguments of the `millrace` command. */
  readonly args: readonly string[];
}

export const defaultDirectory = 'cluster-data';
const nodeIds = [1, 2, 3];
const firstPorts = { kafka: 9092, gateway: 9080, peer: 9192 };
/** Options that differ from node to node, so they cannot be passed on to all of them. */
const ownOptions = ['--node-id', '--kafka', '--gateway', '--peer', '--quorum', '--join'];

/** Takes `--host` and `--data` from the arguments, and leaves the rest for the nodes. Returns a message if they are invalid. */
export function parsePlan(args: readonly string[]): ClusterPlan | string {
  const words = args.flatMap((word) => /^(--host|--data)=(.*)$/.exec(word)?.slice(1) ?? word);
  const values = new Map<string, string>();
  const options: string[] = [];
  for (let word = words.shift(); word !== undefined; word = words.shift()) {
    const [name = ''] = word.split('=');
    if (ownOptions.includes(name)) return `${name} is set by npm run cluster; to choose it, run millrace start for each node`;
    if (word === '--host' || word === '--data') values.set(word, words.shift() ?? '');
    else options.push(word);
    if (values.get(word) === '') return `${word} needs a value`;
  }
  return { host: values.get('--host') ?? '127.0.0.1', directory: values.get('--data') ?? defaultDirectory, options };
}

export function planNodes({ host, directory, options }: ClusterPlan): readonly NodePlan[] {
  const at = (kind: keyof typeof firstPorts, nodeId: number) => `${host}:${firstPorts[kind] + nodeId - 1}`;
  const quorum = nodeIds.map((nodeId) => `${nodeId}@${at('peer', nodeId)}`).join(',');
  // By default, each node would take the whole machine.
  const shards = options.some((word) => word.split('=')[0] === '--shards') ? [] : ['--shards', '1'];
  return nodeIds.map((nodeId) => {
    const data = join(directory, `node-${nodeId}`);
    const [kafka, gateway] = [at('kafka', nodeId), at('gateway', nodeId)];
    const addresses = ['--kafka', kafka, '--gateway', gateway, '--peer', at('peer', nodeId), '--quorum', quorum];
    const args = ['start', '--node-id', String(nodeId), '--data', data, ...addresses, ...shards, ...options];
    return { nodeId, kafka, gateway, logFile: `${data}.log`, pidFile: `${data}.pid`, args };
  });
}
