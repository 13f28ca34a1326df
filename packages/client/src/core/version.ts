/** Must equal the version in packages/client/package.json. A test checks this. */
export const version = '0.1.0';
