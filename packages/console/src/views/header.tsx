import type { ConnectionState } from '../live/gateway-connection.js';
import { storedToken } from '../live/http.js';
import { type Theme, themes } from '../live/theme.js';
import { useConsole } from './context.js';
import { useVerdict } from './health.js';

const linkTexts: Readonly<Record<ConnectionState, string>> = {
  connecting: 'Connecting…',
  connected: 'Connected',
  reconnecting: 'Reconnecting…',
};
const themeTexts: Readonly<Record<Theme, string>> = { system: 'System', light: 'Light', dark: 'Dark' };

export function Header() {
  const app = useConsole();
  const { view } = app.route.value;
  const ariaCurrent = (isCurrent: boolean) => (isCurrent ? 'page' : undefined);
  return (
    <header class="header">
      <button type="button" class="skip" onClick={focusMain}>
        Skip to content
      </button>
      <a class="brand" href="#/overview">
        Millrace
      </a>
      <nav aria-label="Views">
        <a href="#/overview" aria-current={ariaCurrent(view === 'overview')}>
          Overview
        </a>
        <a href="#/topics" aria-current={ariaCurrent(view === 'topics' || view === 'topic')}>
          Topics
        </a>
        <a href="#/groups" aria-current={ariaCurrent(view === 'groups' || view === 'group' || view === 'streams')}>
          Groups
        </a>
        <a href="#/schemas" aria-current={ariaCurrent(view === 'schemas' || view === 'subject')}>
          Schemas
        </a>
        <a href="#/transactions" aria-current={ariaCurrent(view === 'transactions')}>
          Transactions
        </a>
        <a href="#/mirrors" aria-current={ariaCurrent(view === 'mirrors')}>
          Mirrors
        </a>
        <a href="#/connectors" aria-current={ariaCurrent(view === 'connectors')}>
          Connectors
        </a>
        <a href="#/cluster" aria-current={ariaCurrent(view === 'cluster')}>
          Cluster
        </a>
        <a href="#/backups" aria-current={ariaCurrent(view === 'backups')}>
          Backups
        </a>
        <a href="#/node" aria-current={ariaCurrent(view === 'node')}>
          Node
        </a>
        <a href="#/settings" aria-current={ariaCurrent(view === 'settings')}>
          Settings
        </a>
        {app.session.principal !== undefined && (
          <>
            <a href="#/users" aria-current={ariaCurrent(view === 'users')}>
              Users
            </a>
            <a href="#/acls" aria-current={ariaCurrent(view === 'acls')}>
              ACLs
            </a>
            <a href="#/visitors" aria-current={ariaCurrent(view === 'visitors')}>
              Visitors
            </a>
          </>
        )}
        <a href="#/quotas" aria-current={ariaCurrent(view === 'quotas')}>
          Quotas
        </a>
      </nav>
      <span class="grow" />
      <ClusterHealth />
      <Health />
      <span class={`state ${app.link.state.value}`} role="status" aria-label="Connection">
        {linkTexts[app.link.state.value]}
      </span>
      <Account />
      <label class="theme">
        <span class="hidden">Theme</span>
        <select value={app.theme.theme.value} onChange={(event) => choose(event.currentTarget.value)}>
          {themes.map((theme) => (
            <option key={theme} value={theme}>
              {themeTexts[theme]}
            </option>
          ))}
        </select>
      </label>
      <button
        type="button"
        class="quiet"
        aria-label="Keyboard shortcuts"
        title="Keyboard shortcuts (?)"
        onClick={() => app.open('shortcuts')}
      >
        ?
      </button>
    </header>
  );

  function choose(value: string): void {
    const theme = themes.find((one) => one === value);
    if (theme !== undefined) app.theme.choose(theme);
  }
}

/** A client that its certificate identifies has no token, so it cannot log out. */
function Account() {
  const { session } = useConsole();
  if (session.principal === undefined) return null;
  const hasToken = storedToken() !== undefined;
  return (
    <span class="account">
      {!session.isAnonymous && <span title="Logged in as">{session.principal.replace(/^User:/, '')}</span>}
      <button type="button" onClick={() => (hasToken ? session.logOut() : session.showLogin())}>
        {hasToken ? 'Log out' : 'Log in'}
      </button>
    </span>
  );
}

/** Used by a button instead of a skip link, because the URL hash holds the route. */
function focusMain(): void {
  const main = document.getElementById('main');
  main?.setAttribute('tabindex', '-1');
  main?.focus();
}

/** Shows a warning only while the cluster has a problem. The cluster view and the overview show problems themselves. */
function ClusterHealth() {
  const { route } = useConsole();
  const { worst, text, kind } = useVerdict();
  if (worst === undefined || ['cluster', 'overview'].includes(route.value.view)) return null;
  return (
    <a class={`state ${kind}`} href="#/">
      {text}
    </a>
  );
}

/** Shows a warning only while the node is not ready. */
function Health() {
  const readiness = useConsole().node.readiness.value;
  if (readiness.is !== 'ready' || readiness.value.isReady) return null;
  return (
    <a class="state bad" href="#/node">
      Node not ready
    </a>
  );
}
