// AWS's package is CommonJS. A dynamic import of it would lose its named exports in the bundled program, so this module is
// imported instead.

export { defaultProvider } from '@aws-sdk/credential-provider-node';
