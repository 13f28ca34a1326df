// AWS's package is CommonJS. A dynamic import of it would lose its named exports in the bundled program, so this module is
// imported instead.

export { generateAuthTokenFromCredentialsProvider } from 'aws-msk-iam-sasl-signer-js';
