// Handlers of the admin API's operations on mirrors. A *mirror* continuously copies topics from another Kafka cluster into this
// one. The mirror service does that work on a worker thread. These handlers call it, audit the changes, and hide what the caller
// may not see.

import { failed } from '@millrace/common/result';
import {
  type CutOverObstacle,
  copiesSettings,
  type MirrorChange,
  type MirrorProblem,
  type MirrorService,
  type MirrorStatus,
  mirrorsTopic,
} from '@millrace/protocol/admin/mirror';
import type { Failure } from '@millrace/protocol/errors';
import { actions } from '@millrace/protocol/security/actions';
import { remoteService } from '../../../model/services.js';
import type { Access } from '../../authorization/access.js';
import { ofVisibleTopics } from '../../authorization/web-rules.js';
import { type AdminContext, type AdminHandlers, audited, mapped } from './handler.js';

const service = ({ operations }: AdminContext) => remoteService<MirrorService>(operations.services, 'mirror');

function apply(context: AdminContext, mirror: string, change: MirrorChange) {
  const { action, ...options } = change;
  return audited(context.access, `${action}-mirror`, { mirror, ...options }, service(context).change(mirror, change));
}

/** Leaves out the partitions, problems and findings that name something that the caller may not see. The verdict stays. */
function visibleStatus(access: Access, status: MirrorStatus): MirrorStatus {
  const isVisible = ({ topic, subject }: Pick<MirrorProblem, 'topic' | 'subject'>) =>
    (topic === undefined || access.allows(actions.describeTopic(topic))) &&
    (subject === undefined || access.allows(actions.readSubject(subject)));
  const visibleObstacle = (obstacle: CutOverObstacle) => {
    const isHidden = obstacle.reason === 'quotas' && !access.allows(actions.describeClusterConfigs);
    return { ...obstacle, details: isHidden ? [] : obstacle.details.filter(isVisible) };
  };
  const { cutOver, partitions, problems } = status;
  return {
    ...status,
    cutOver: cutOver && { ...cutOver, obstacles: cutOver.obstacles.map(visibleObstacle) },
    partitions: ofVisibleTopics(access, partitions),
    problems: problems.filter(isVisible),
  };
}

/**
 * The service writes ACLs, quotas and schemas as a super user, for as long as the mirror exists. With any lesser creator, a
 * source under that creator's control could grant more than the creator has, or grant it again after it was revoked. A login
 * with a token makes the node call a URL, or hand a proof of its own AWS role to the source.
 */
function checkSuperUser(access: Access): Failure | undefined {
  // Only super users may write to a service topic, whatever the ACLs say.
  if (access.check(actions.produce(mirrorsTopic)) === undefined) return undefined;
  return {
    error: 'cluster-authorization-failed',
    message: 'only a super user may create a mirror that copies ACLs, quotas or schemas, or that logs in with OAuth or IAM',
  };
}

export const mirrorHandlers = {
  listMirrors: (_, context) => mapped(service(context).list(), (mirrors) => ({ mirrors })),
  createMirror(request, context) {
    const { name, mode = 'link', source, topics, acls, quotas } = request;
    // An invalid URL may contain a password, so only its host is audited.
    const registry = source.registry && URL.parse(source.registry.url)?.host;
    const details = { mirror: name, mode, source: source.bootstrap, topics, acls, quotas, registry };
    const usesToken = source.sasl?.mechanism === 'OAUTHBEARER' || source.sasl?.mechanism === 'AWS_MSK_IAM';
    const denial = copiesSettings(request) || usesToken ? checkSuperUser(context.access) : undefined;
    const creating = denial === undefined ? service(context).create({ ...request, mode }) : failed(denial);
    return audited(context.access, 'create-mirror', details, creating);
  },
  describeMirror: ({ mirror }, context) =>
    mapped(service(context).status(mirror), (status) => visibleStatus(context.access, status)),
  async planMirrorFailback({ mirror }, context) {
    const plan = await service(context).failback(mirror);
    if (!plan.ok) return plan;
    // A plan without some of the topics or groups would copy their records twice, so nothing is filtered out.
    const { partitions, groups } = plan.value;
    const denial = context.access.checkAll([
      ...partitions.map(({ topic }) => actions.describeTopic(topic)),
      ...groups.map(({ groupId }) => actions.describeGroup(groupId)),
    ]);
    return denial === undefined ? plan : failed(denial);
  },
  deleteMirror: ({ mirror }, context) => apply(context, mirror, { action: 'delete' }),
  pauseMirror: ({ mirror }, context) => apply(context, mirror, { action: 'pause' }),
  resumeMirror: ({ mirror, acceptLoss = false }, context) => apply(context, mirror, { action: 'resume', acceptLoss }),
  promoteMirror: ({ mirror, force = false, ignore = [] }, context) =>
    apply(context, mirror, { action: 'promote', force, ignore }),
} satisfies Partial<AdminHandlers>;
