import { join } from 'node:path';
import { newDirectory } from '../support/directory.js';
import { KafkaCluster } from '../support/kafka/cluster.js';
import { type RunningNode, startNode } from '../support/node-process.mjs';
import { createTopic, newNode } from './kafka-clients.js';

/** The nodes that the client suite runs against. */
export interface Deployment {
  readonly nodes: readonly [RunningNode, ...RunningNode[]];
  /** Waits until every node knows of all topic changes so far. */
  untilMetadataApplied(): Promise<void>;
  /** Creates a topic with one partition, whose leader can then be killed. */
  prepareCrash(topic: string): Promise<Crash>;
}

interface Crash {
  /** A Kafka address that works before the crash and after the recovery. */
  readonly kafka: string;
  /** A group that the doomed node coordinates. */
  readonly group: string;
  kill(): Promise<unknown>;
  /** Does whatever an operator must do for the topic to become available again. */
  recover(): Promise<unknown>;
  end(): Promise<unknown>;
}

/** The crash uses a node of its own, and restarts it. */
export async function oneNode(options: readonly string[]): Promise<Deployment> {
  const prepareCrash = async (topic: string): Promise<Crash> => {
    const data = join(await newDirectory(), 'data');
    const noDelay = ['--group-initial-rebalance-delay-ms', '0'];
    let node = await startNode(data, noDelay);
    await createTopic(node.gateway, topic);
    const kill = () => node.kill('SIGKILL');
    const recover = async () => {
      node = await startNode(data, [...noDelay, '--kafka', node.kafka]);
    };
    return { kafka: node.kafka, group: 'readers', kill, recover, end: kill };
  };
  return { nodes: [await newNode(options)], untilMetadataApplied: async () => undefined, prepareCrash };
}

/** The crash kills the controller, which also leads the topic and coordinates the group. It stays down. */
export async function threeNodes(options: readonly string[]): Promise<Deployment> {
  const cluster = await KafkaCluster.start(options);
  const prepareCrash = async (topic: string): Promise<Crash> => {
    const { controllerId } = await cluster.metadataOf(1, []);
    const survivors = cluster.running.filter((nodeId) => nodeId !== controllerId);
    await cluster.createTopic(topic, [controllerId, ...survivors]);
    const nothing = async () => undefined;
    return {
      kafka: cluster.addressOf(Math.min(...survivors)),
      group: await cluster.groupCoordinatedBy(controllerId, 'readers'),
      kill: () => cluster.kill(controllerId),
      recover: nothing,
      end: nothing,
    };
  };
  const { processes } = cluster;
  const nodes = [processes.node(1), processes.node(2), processes.node(3)] as const;
  return { nodes, untilMetadataApplied: () => cluster.untilMetadataApplied(), prepareCrash };
}
