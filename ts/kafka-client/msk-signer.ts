// Re-exports AWS's signer of login tokens for Amazon MSK, so that tokens.ts can load it on first use. AWS's package is CommonJS,
// and a dynamic import of it would lose its named exports in the bundled program. A dynamic import of this module keeps them.

export { generateAuthTokenFromCredentialsProvider } from 'aws-msk-iam-sasl-signer-js';
