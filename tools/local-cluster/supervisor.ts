import { developmentLogin } from '#ts/model/config/development';
import { NodeProcess } from './node-process.ts';
import { type ClusterPlan, defaultDirectory, planNodes } from './plan.ts';

/** Runs the nodes of a local cluster. A node that exits stays down until `restart`, so that the user can watch the failover. */
export class Supervisor {
  readonly #plan: ClusterPlan;
  readonly #print: (text: string) => void;
  #nodes: readonly NodeProcess[] = [];
  #phase: 'starting' | 'running' | 'stopping' = 'starting';

  constructor(plan: ClusterPlan, print: (text: string) => void) {
    this.#plan = plan;
    this.#print = print;
  }

  /** Starts all nodes. Resolves with true when they are ready, or with false as soon as one of them has exited instead. */
  async start(): Promise<boolean> {
    this.#nodes = planNodes(this.#plan).map((plan) => this.#watch(new NodeProcess(plan)));
    const allReady = Promise.all(this.#nodes.map(({ ready }) => ready));
    await Promise.race([allReady, ...this.#nodes.map(({ exited }) => exited)]);
    if (this.#phase === 'stopping' || this.#nodes.some(({ isRunning }) => !isRunning)) return false;
    this.#phase = 'running';
    this.#print(this.#summary());
    return true;
  }

  /** Starts the nodes that are down, and waits until they are ready. Returns a report, and whether all of them came up. */
  async restart(): Promise<{ readonly isDone: boolean; readonly text: string }> {
    if (this.#phase !== 'running') return { isDone: false, text: `the cluster is ${this.#phase}\n` };
    const before = this.#nodes;
    this.#nodes = before.map((node) => (node.isRunning ? node : this.#watch(new NodeProcess(node.plan))));
    const started = this.#nodes.filter((node) => !before.includes(node));
    const lines = started.map(async (node) => {
      const { nodeId } = node.plan;
      if (!(await node.ready)) return `node ${nodeId} ${await node.exited}\n`;
      const line = `node ${nodeId} is running again, with pid ${node.pid}\n`;
      this.#print(line);
      return line;
    });
    const text = (await Promise.all(lines)).join('') || 'all nodes are running\n';
    return { isDone: started.every(({ isRunning }) => isRunning), text };
  }

  async stop(signal: NodeJS.Signals): Promise<void> {
    this.#phase = 'stopping';
    for (const node of this.#nodes) node.kill(signal);
    await Promise.all(this.#nodes.map(({ exited }) => exited));
  }

  #watch(node: NodeProcess): NodeProcess {
    void node.exited.then((how) => {
      if (this.#phase === 'stopping') return;
      const { directory } = this.#plan;
      const running = this.#nodes.filter(({ isRunning }) => isRunning).map(({ plan }) => plan.nodeId);
      const command = `npm run cluster -- restart${directory === defaultDirectory ? '' : ` --data ${directory}`}`;
      const advice = `still running: ${running.join(', ') || 'none'}. To start it again: ${command}\n`;
      this.#print(`node ${node.plan.nodeId} ${how}\n${this.#phase === 'running' ? advice : ''}`);
    });
    return node;
  }

  #summary(): string {
    const rows = this.#nodes.map(({ plan: { nodeId, kafka, gateway, logFile }, pid }) => {
      return `node ${nodeId}: pid ${pid}, Kafka ${kafka}, console http://${gateway}/, log ${logFile}\n`;
    });
    const gateways = this.#nodes.map(({ plan }) => plan.gateway).join(',');
    const { username, password } = developmentLogin;
    const login = this.#plan.options.includes('--dev') ? ` MILLRACE_USER=${username} MILLRACE_PASSWORD=${password}` : '';
    return `${rows.join('')}the cluster is ready; Ctrl-C stops it. To use it: export MILLRACE_BOOTSTRAP=${gateways}${login}\n`;
  }
}
