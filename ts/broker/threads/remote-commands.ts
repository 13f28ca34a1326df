import type { Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { RecordViews } from '../../gateway/http/ports.js';
import type { ClusterCommands, NodeCommands } from '../../model/ports.js';
import type { ServiceName } from '../../model/services.js';
import type { CommandCall, CommandName } from './messages.js';
import { PendingRequests } from './requests.js';

/** Proxy that sends a data thread's commands to the cluster thread over the message port. */
export class RemoteCommands implements ClusterCommands, NodeCommands {
  readonly #requests = new PendingRequests<Result<unknown, Failure>>();
  readonly #send: (id: number, call: CommandCall) => void;

  constructor(send: (id: number, call: CommandCall) => void) {
    this.#send = send;
  }

  createTopic: ClusterCommands['createTopic'] = (...args) => this.#call('createTopic', args);
  createOffsetsTopic: ClusterCommands['createOffsetsTopic'] = (...args) => this.#call('createOffsetsTopic', args);
  createTransactionsTopic: ClusterCommands['createTransactionsTopic'] = (...args) => this.#call('createTransactionsTopic', args);
  createAuditTopic: ClusterCommands['createAuditTopic'] = (...args) => this.#call('createAuditTopic', args);
  createServiceTopic: ClusterCommands['createServiceTopic'] = (...args) => this.#call('createServiceTopic', args);
  deleteTopic: ClusterCommands['deleteTopic'] = (...args) => this.#call('deleteTopic', args);
  addPartitions: ClusterCommands['addPartitions'] = (...args) => this.#call('addPartitions', args);
  alterTopic: ClusterCommands['alterTopic'] = (...args) => this.#call('alterTopic', args);
  alterTopicDefaults: ClusterCommands['alterTopicDefaults'] = (...args) => this.#call('alterTopicDefaults', args);
  alterGroupConfigs: ClusterCommands['alterGroupConfigs'] = (...args) => this.#call('alterGroupConfigs', args);
  alterUsers: ClusterCommands['alterUsers'] = (...args) => this.#call('alterUsers', args);
  storeInitialUsers: ClusterCommands['storeInitialUsers'] = (...args) => this.#call('storeInitialUsers', args);
  createTokenKey: ClusterCommands['createTokenKey'] = (...args) => this.#call('createTokenKey', args);
  revokeSubject: ClusterCommands['revokeSubject'] = (...args) => this.#call('revokeSubject', args);
  createAcls: ClusterCommands['createAcls'] = (...args) => this.#call('createAcls', args);
  deleteAcls: ClusterCommands['deleteAcls'] = (...args) => this.#call('deleteAcls', args);
  alterQuotas: ClusterCommands['alterQuotas'] = (...args) => this.#call('alterQuotas', args);
  electLeaders: ClusterCommands['electLeaders'] = (...args) => this.#call('electLeaders', args);
  reassignPartitions: ClusterCommands['reassignPartitions'] = (...args) => this.#call('reassignPartitions', args);
  setDeparture: ClusterCommands['setDeparture'] = (...args) => this.#call('setDeparture', args);
  changeReplicationFactor: ClusterCommands['changeReplicationFactor'] = (...args) => this.#call('changeReplicationFactor', args);
  moveToShards: ClusterCommands['moveToShards'] = (...args) => this.#call('moveToShards', args);
  describeShards: ClusterCommands['describeShards'] = (...args) => this.#call('describeShards', args);
  planShardMoves: ClusterCommands['planShardMoves'] = (...args) => this.#call('planShardMoves', args);
  alterNodeConfigs: ClusterCommands['alterNodeConfigs'] = (...args) => this.#call('alterNodeConfigs', args);
  describeQuorum: ClusterCommands['describeQuorum'] = (...args) => this.#call('describeQuorum', args);
  allocateProducer: ClusterCommands['allocateProducer'] = (...args) => this.#call('allocateProducer', args);
  describeUsage: ClusterCommands['describeUsage'] = (...args) => this.#call('describeUsage', args);
  describeReassigningReplicas: ClusterCommands['describeReassigningReplicas'] = (...args) =>
    this.#call('describeReassigningReplicas', args);
  planRebalance: ClusterCommands['planRebalance'] = (...args) => this.#call('planRebalance', args);
  describeRebalance: ClusterCommands['describeRebalance'] = (...args) => this.#call('describeRebalance', args);
  startRebalance: ClusterCommands['startRebalance'] = (...args) => this.#call('startRebalance', args);
  stopRebalance: ClusterCommands['stopRebalance'] = (...args) => this.#call('stopRebalance', args);
  setLogLevel: NodeCommands['setLogLevel'] = (...args) => this.#call('setLogLevel', args);
  listConnections: NodeCommands['listConnections'] = () => this.#call('listConnections', []);
  scrub: NodeCommands['scrub'] = (...args) => this.#call('scrub', args);
  requireService = (name: ServiceName) => this.#call('requireService', [name]);
  decodeRecords: RecordViews['decode'] = (...args) => this.#call('decodeRecords', args);

  #call<T>(name: CommandName, args: readonly unknown[]): Promise<Result<T, Failure>> {
    const response = this.#requests.start((id) => this.#send(id, { name, args }));
    return response as Promise<Result<T, Failure>>;
  }

  onResponse(id: number, result: Result<unknown, Failure>): void {
    this.#requests.complete(id, result);
  }
}
