#!/bin/sh
# Runs the millrace command with the Node.js that is packaged beside it. Links are resolved first, so that a running node keeps
# loading the files of its own release after a link has been pointed at another.
bin=$(dirname "$(readlink -f "$0")")
exec "$bin/node" "$bin/../dist/cli/main.js" "$@"
