import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, expect, test, vi } from 'vitest';
import { registry } from '../../../ts/cli/registry.js';
import { runCommand, waitForOutput } from '../../support/cli/command.js';
import { root } from '../../support/cli/command-wrapper.js';
import { runInProcess } from '../../support/cli/in-process.js';
import { reserveHost } from '../../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll } from '../../support/node-process.mjs';
import { adminOf, initSecure, millrace, startInitialized } from '../../support/security/init.js';

// The user, acl and token commands and the login options, on a node from `millrace init --secure`. The tests run in order.

let directory: string;
let shortLivedToken: string;
let variables: Readonly<Record<string, string>>;

const run = (line: string) => millrace(...line.split(' '));

function fileWith(name: string, content: string): string {
  writeFileSync(join(directory, name), content);
  return join(directory, name);
}

removeDirectoriesAfterwards();
afterAll(killAll);
afterAll(() => void vi.unstubAllEnvs());
beforeAll(async () => {
  directory = await newDirectory();
  const [node, host] = [join(directory, 'node'), await reserveHost()];
  await initSecure(node, '--host', host, '--kafka-port', '19492', '--gateway-port', '19480');
  variables = { BOOTSTRAP: `https://${host}:19480`, SSL_CA: join(node, 'ca.pem'), USER: 'admin', PASSWORD: adminOf(node).secret };
  // The node starts with the variables of admin.env too.
  useAdminVariables();
  await startInitialized(node, '--shards', '1', '--kafka', `SASL_SSL://${host}:19492`, '--gateway', `https://${host}:19480`);
  await run('topic create orders');
});
beforeEach(useAdminVariables);

function useAdminVariables(): void {
  vi.unstubAllEnvs();
  for (const [name, value] of Object.entries(variables)) vi.stubEnv(`MILLRACE_${name}`, value);
}

test('the example in the --help of each user, acl, visitor and token command runs successfully', async () => {
  const file = fileWith('alice.password', 'alice-secret\n');
  const entries = registry.filter(({ commandName }) => /^(user|acl|token|visitor) /.test(commandName));
  expect(entries).toHaveLength(14);
  for (const { load } of entries) {
    const { example } = await load();
    let output: string[] = [];
    for (const line of example.replaceAll("'", '').replace('alice.password', file).split(' | '))
      output = [await millrace(...line.split(' ').slice(1), ...output)];
    expect(output).not.toEqual(['']);
  }
  // For a later test, so that it need not wait.
  expect(await run('token revoke --all')).toBe('revoked all tokens\n');
  shortLivedToken = await run('token create --lifetime 1');
  expect(await run('user list --tsv')).toBe('admin\tSCRAM-SHA-256,SCRAM-SHA-512\n');
  expect(await run('acl list --tsv')).toBe('User:alice\tallow\tread\tgroup\tliteral\tshipping\t*\n');
});

test('a user whose password came from stdin can do exactly what its ACLs allow', async () => {
  expect(await runCommand(['user', 'create', 'bob'], ' pass: word \n')).toMatchObject({ status: 0, stderr: '' });
  const bob = `--user bob --password-file ${fileWith('bob', ' pass: word ')}`;
  await run('acl create --principal bob --operation Write --topic ord --pattern prefixed');
  expect(await runInProcess(`produce orders ${bob}`.split(' '), 'one\n')).toMatchObject({ status: 0 });
  for (const command of ['table orders', 'user list', 'cluster log-level'])
    await expect(run(`${command} ${bob}`)).rejects.toThrow(/not authorized.*millrace acl explain/);
  await expect(run('acl explain --principal bob --operation write --operation read --topic orders')).rejects.toThrow(
    /^allowed: .* on prefixed topic ord\.\ndenied: .* because no ACL allows it\.\n$/,
  );
});

test('acl list includes the prefixes that cover a name, but acl delete removes only what is named', async () => {
  expect(await run('acl list --topic orders --tsv')).toBe('User:bob\tallow\twrite\ttopic\tprefixed\tord\t*\n');
  await expect(run('acl delete --topic orders')).rejects.toThrow('no ACL matches');
  await expect(run('acl delete --operation write')).rejects.toThrow('select the ACLs');
  expect(await run('acl delete --principal bob --dry-run')).toContain('would delete 1 ACL');
  expect(await run('acl delete --topic ord --pattern prefixed')).toContain('deleted 1 ACL');
  expect(await run('acl list --principal bob --json')).toBe('[]\n');
});

test('a token from a file or the environment is used instead of the user, and limits it', async () => {
  const token = await run('token create --read-topic orders');
  await expect(run(`user list --token-file ${fileWith('token', token)}`)).rejects.toThrow('not authorized');
  vi.stubEnv('MILLRACE_TOKEN', token);
  expect(await run('topic list')).toContain('orders');
  await expect(run('cluster log-level')).rejects.toThrow('not authorized');
  expect(await run('cluster log-level --user admin')).toMatch(/^\w+\n$/);
});

test('a token for a subject has the keys of its options, and works until the subject is revoked', async () => {
  const file = fileWith('token', await run('token create --subject ann --write-topic orders^=ann/ --write-topic orders=a=b'));
  const scope = JSON.parse(Buffer.from(readFileSync(file, 'utf8').split('.')[1] ?? '', 'base64url').toString()).limits;
  expect(scope).toMatchObject([{ operation: 'write', keyPrefixes: ['ann/'] }, { keys: ['a=b'] }]);
  expect(await run(`topic list --token-file ${file}`)).toContain('orders');
  expect(await run('token revoke --all --issuer bob')).toBe('revoked all tokens that User:bob issued\n');
  await expect(run('token revoke --all --subject ann')).rejects.toThrow('either --subject');
  expect(await run('token revoke --subject ann')).toContain('revoked the tokens that User:admin issued for ann\n');
  await expect(run(`topic list --token-file ${file}`)).rejects.toThrow('revoked');
});

test('a profile saved from the variables logs in without them, prints no secret, and is not used for an address given otherwise', async () => {
  vi.stubEnv('XDG_CONFIG_HOME', directory);
  const saved = await run('profile set prod');
  for (const name of Object.keys(variables)) vi.stubEnv(`MILLRACE_${name}`, '');
  const [users, chosen, listed] = await Promise.all(
    ['user list --profile prod', 'profile use prod', 'profile list --json'].map(run),
  );
  expect(users).toContain('admin');
  expect(`${saved}${chosen}${listed}`).not.toContain(variables['PASSWORD']);
  await Promise.all([
    expect(run('topic list')).resolves.toContain('orders'),
    expect(run(`topic list -b ${variables['BOOTSTRAP']} --ssl-ca ${variables['SSL_CA']}`)).rejects.toThrow('log in with --user'),
    expect(run('load --profile prod --kafka 127.0.0.1:1')).rejects.toThrow('its credentials are not sent there'),
  ]);
});

test('missing and wrong credentials say what to do, without showing a secret', async () => {
  await expect(run('topic list --user bob')).rejects.toThrow('no password for bob');
  await expect(run('topic list --password-file hunter2')).rejects.toThrow(
    /^millrace: cannot read the file of --password-file \(ENOENT\)\n$/,
  );
  await expect(run('user delete admin')).rejects.toThrow('delete it as another user');
  for (const [name, value] of [
    ['MILLRACE_PASSWORD', 'hunter2'],
    ['MILLRACE_USER', ''],
  ] as const) {
    vi.stubEnv(name, value);
    for (const command of ['topic list', 'cluster log-level'])
      await expect(run(command)).rejects.toThrow(/^(?!.*hunter2).*log in with --user/);
  }
});

test('acl create rejects an ACL that can never match, and warns of an unknown user', async () => {
  const deny = (line: string) => run(`acl create --permission deny --operation read ${line}`);
  await expect(deny('--principal user:bob --topic secrets')).rejects.toThrow('use User:bob');
  await expect(deny('--principal bob --topic sec*')).rejects.toThrow('use "sec" and --pattern prefixed');
  expect(await deny('--principal bobb --principal bob --topic secrets')).toMatch(/2 ACLs\n.*warning: there is no user bobb.*\n$/);
  expect(await run('acl delete --topic secrets')).toContain('deleted 2 ACLs');
});

test('a short password is rejected, or gets a warning', async () => {
  await expect(run(`user create dora --new-password-file ${fileWith('dora', 'a')}`)).rejects.toThrow('at least 8 characters');
  expect(await run(`user create dora --new-password-file ${fileWith('dora', 'secret-1')}`)).toContain('fewer than 12 characters');
});

test('an unusable file is named, unless its name may be a secret', async () => {
  for (const option of ['--token-file', '--ssl-ca'])
    await expect(run(`topic list ${option} nofile`)).rejects.toThrow(`${option}, nofile (ENOENT)`);
  const token = (await run('token create')).trim();
  await expect(run(`topic list --token-file ${token}`)).rejects.toThrow(/file of --token-file \(\w+\)\n$/);
  await expect(run(`topic list --ssl-ca ${fileWith('text', 'hello')}`)).rejects.toThrow('text, holds no PEM certificate');
});

test('an expired token says to get a new one', async () => {
  const line = `topic list --token-file ${fileWith('token', shortLivedToken)}`;
  await expect.poll(() => run(line).catch(String), { timeout: 20_000 }).toMatch(/has expired; get a new one.*token create/);
});

test('a command that is allowed causes no denial', async () => {
  await run('acl create --principal dora --operation write --topic orders');
  const dora = `--user dora --password-file ${join(directory, 'dora')}`;
  expect(await runInProcess(`produce orders ${dora}`.split(' '), 'two\n')).toMatchObject({ status: 0 });
  await expect(run(`user list ${dora}`)).rejects.toThrow('not authorized');
  const deniedRequests = async () => {
    const { stdout } = await runInProcess('consume __audit_log --partition 2 --from beginning --idle-exit 0.1'.split(' '));
    return [...String(stdout).matchAll(/"principal":"User:dora".*?"request":"(.*?)"/g)].map(([, request]) => request);
  };
  await expect.poll(deniedRequests, { timeout: 20_000 }).toEqual(['listUsers']);
});

test('a web server that is not a gateway gets no credentials', async () => {
  const seen: unknown[] = [];
  const server = createServer(({ headers }, response) => {
    seen.push(headers.authorization);
    response.writeHead(401).end();
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const { port } = server.address() as AddressInfo;
  await expect(run(`topic list --bootstrap http://127.0.0.1:${port}`)).rejects.toThrow('not a Millrace gateway');
  server.close();
  expect(seen).toEqual([undefined]);
});

test('a secret that would leave the machine without TLS gets a warning', async () => {
  // Nothing listens on port 1, and 0.0.0.0 is this machine without being a loopback address.
  await expect(run('topic list --bootstrap http://0.0.0.0:1')).rejects.toThrow('the password is sent to 0.0.0.0:1 without TLS');
  await expect(run('user create carol --bootstrap http://0.0.0.0:1')).rejects.toThrow('the new password is sent to');
  for (const address of ['http://127.0.0.1:1', 'https://0.0.0.0:1'])
    await expect(run(`topic list --bootstrap ${address}`)).rejects.toThrow(/^(?!.*is sent to)/s);
});

test('on a terminal, both passwords are asked for and not echoed', async () => {
  // util-linux's script runs the command on a pseudo-terminal.
  const line = `"${process.execPath}" "${join(root, 'dist/cli/main.js')}" user set-password bob`;
  const child = spawn('script', ['-qec', line, '/dev/null'], { env: { ...process.env, MILLRACE_PASSWORD: '' } });
  let shown = '';
  child.stdout.on('data', (chunk) => {
    shown += chunk;
  });
  const closed = once(child, 'close');
  const answers = [
    [/Password for admin/, variables['PASSWORD']],
    [/New password/, 'typed at the prompt'],
    [/Repeat/, 'typed at the prompt'],
  ] as const;
  for (const [question, answer] of answers) {
    await waitForOutput(child.stdout, question);
    child.stdin.write(`${answer}\r`);
  }
  expect(await closed).toEqual([0, null]);
  expect(shown).toMatch(
    /^Password for admin: \r\nNew password for bob: \r\nRepeat it: \r\nchanged the password of bob\r\n.* --all --issuer bob\r\n$/,
  );
  expect(await run(`topic list --json --user bob --password-file ${fileWith('bob', 'typed at the prompt')}`)).toBe('[]\n');
});
