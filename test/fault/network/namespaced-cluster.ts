import { type ClusterOptions, ProcessCluster } from '../../support/cluster-process.mjs';
import { addressOf, type Network } from '../cluster/network.mjs';

/** Real nodes, each in its own namespace of a network that can block the links between them. */
export class NamespacedCluster extends ProcessCluster {
  /** The `millrace` script of another build. */
  main: string | undefined;
  readonly #network: Network;

  constructor(directory: string, network: Network, { options = [], ...settings }: ClusterOptions) {
    super(directory, '', { ...settings, options: ['--insecure', ...options] });
    this.#network = network;
  }

  override addressesOf(nodeId: number) {
    return { kafka: addressOf(nodeId, 'kafka'), gateway: addressOf(nodeId, 'gateway'), peer: addressOf(nodeId, 'peer') };
  }

  override start(nodeId: number) {
    return super.start(nodeId, { launcher: this.#network.commandOn(nodeId, []).flat(), ...(this.main && { main: this.main }) });
  }
}
