// The console's URLs. The page is chosen by the URL's hash, such as `#/topics/orders/records?partition=0`, so one HTML file
// serves every view and each can be linked to. `routeOf` parses a hash into a `Route`, and `hashOf` builds the hash for a link.

export const tabs = ['records', 'rows', 'partitions', 'groups', 'settings'] as const;
export type Tab = (typeof tabs)[number];

/** The parameters after the `?` of a URL hash. One that is undefined or empty is left out of the URL. */
export type Query = Readonly<Record<string, string | undefined>>;

/** The views whose path is only their name. */
const plainViews = [
  'overview',
  'topics',
  'groups',
  'streams',
  'schemas',
  'transactions',
  'mirrors',
  'cluster',
  'backups',
  'node',
  'settings',
  'users',
  'acls',
  'visitors',
  'quotas',
] as const;

export type Route =
  | { readonly view: 'overview'; readonly query?: Query }
  | { readonly view: 'topic'; readonly topic: string; readonly tab: Tab; readonly query?: Query }
  | { readonly view: 'group'; readonly groupId: string }
  | { readonly view: 'subject'; readonly subject: string }
  | { readonly view: 'connectors'; readonly group?: string | undefined; readonly name?: string | undefined }
  | { readonly view: Exclude<(typeof plainViews)[number], 'overview'> | 'not-found' };

/** Parses the URL hash into a route. */
export function routeOf(hash: string): Route {
  const [path = '', ...rest] = hash.split('?');
  const route = routeOfPath(path);
  const query = Object.fromEntries(new URLSearchParams(rest.join('?')));
  return (route.view === 'topic' || route.view === 'overview') && rest.length > 0 ? { ...route, query } : route;
}

export function hashOf(route: Route): string {
  const given = Object.entries(('query' in route && route.query) || {}).flatMap(([name, value]) =>
    value ? [[name, value]] : [],
  );
  return given.length === 0 ? pathOf(route) : `${pathOf(route)}?${new URLSearchParams(given)}`;
}

function routeOfPath(hash: string): Route {
  const [first = '', name = '', tab = 'records', ...more] = hash.replace(/^#?\/?/, '').split('/');
  if (more.length > 0) return { view: 'not-found' };
  if (first === '') return { view: 'overview' };
  if (first === 'connectors') return connectorsRoute(hash);
  const plain = plainViews.find((view) => view === first);
  if (plain !== undefined && name === '') return { view: plain };
  const groupId = first === 'groups' && hash.endsWith(`/${name}`) ? decoded(name) : undefined;
  if (groupId !== undefined) return { view: 'group', groupId };
  const subject = first === 'schemas' && hash.endsWith(`/${name}`) ? decoded(name) : undefined;
  if (subject !== undefined) return { view: 'subject', subject };
  const topic = decoded(name);
  if (first !== 'topics' || topic === undefined || !isTab(tab)) return { view: 'not-found' };
  return { view: 'topic', topic, tab };
}

function pathOf(route: Route): string {
  if (route.view === 'topic') return `#/topics/${encodeURIComponent(route.topic)}/${route.tab}`;
  if (route.view === 'subject') return `#/schemas/${encodeURIComponent(route.subject)}`;
  if (route.view === 'connectors') return ['#/connectors', route.group, route.name].filter(Boolean).join('/');
  if (route.view === 'group') return `#/groups/${encodeURIComponent(route.groupId)}`;
  return route.view === 'not-found' ? '#/topics' : `#/${route.view}`;
}

/** The names of groups and connectors have no characters that need escaping. */
function connectorsRoute(hash: string): Route {
  const [, group, name] = /connectors\/([\w.-]+)(?:\/([\w.-]+))?$/.exec(hash) ?? [];
  return { view: 'connectors', group, name };
}

function isTab(text: string): text is Tab {
  return (tabs as readonly string[]).includes(text);
}

function decoded(text: string): string | undefined {
  try {
    return decodeURIComponent(text);
  } catch {
    return undefined;
  }
}
