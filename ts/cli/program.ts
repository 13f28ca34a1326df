// The location of the CLI. The path works from ts/cli, dist/cli and dist/program, which are all two levels below the root.

export const commandFile = new URL('../../dist/cli/main.js', import.meta.url);
