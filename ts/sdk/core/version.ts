/** Must equal the version in ts/sdk/package.json. A test checks this. */
export const version = '0.1.0';
