import { checkTopicConfigs } from '@millrace/protocol/topic-config';
import { expect, test } from 'vitest';
import { readBrokerConfig } from './broker-config-reader.js';
import { readProfile } from './hardware-profile.js';

test.each([
  [{ options: { 'express-requests': 'false' } }, '--express-requests was renamed to --fast-path'],
  [{ environment: { MILLRACE_COMMITS_MAX: '2' } }, 'MILLRACE_COMMITS_MAX was renamed to MILLRACE_JOURNAL_WRITES_MAX'],
  [
    { file: { name: 'f.json', content: { setAsideCorrupt: true } } },
    '"setAsideCorrupt" in f.json was renamed to "quarantine-corrupt"',
  ],
  [{ options: { 'page-cache': 'keep' } }, '--page-cache must be one of auto, direct, dontcache, buffered, not "keep"'],
])('a former setting name or value is rejected with the current one: %j', (sources, error) => {
  expect(readBrokerConfig(sources)).toEqual({ ok: false, error });
});

test('a hardware profile with a former setting name is rejected with the current one', () => {
  const profile = { name: 'old', about: '', isVerified: true, settings: { 'deposit-size-min': '256KiB' } };
  expect(readProfile('p.json', profile)).toEqual({
    ok: false,
    error: expect.stringContaining('"deposit-size-min" in p.json was renamed to "direct-append-size-min"'),
  });
});

test('the former durability level "replicated" is rejected with an error that names "buffered"', () => {
  expect(checkTopicConfigs({ durability: 'replicated' })).toEqual({
    ok: false,
    error: 'durability must be one of fsync, buffered, not "replicated"',
  });
});

test.each(['auto', 'native', 'library'])(
  'websocket-implementation=%s is ignored in every source, unless it is library',
  (value) => {
    const settings = { 'websocket-implementation': value };
    const rejection = value === 'library' && {
      ok: false,
      error: expect.stringContaining('"library" is not supported; remove it'),
    };
    for (const sources of [
      { options: settings },
      { environment: { MILLRACE_WEBSOCKET_IMPLEMENTATION: value } },
      { file: { name: 'f.json', content: { websocketImplementation: value } } },
      { profile: { name: 'p.json', settings } },
    ])
      expect(readBrokerConfig(sources)).toEqual(rejection || readBrokerConfig({}));
    expect(readProfile('p.json', { name: 'old', about: '', isVerified: true, settings })).toMatchObject(
      rejection || { ok: true },
    );
  },
);
