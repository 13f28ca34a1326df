# Usage: issue-certificates.sh QUORUM ID=NAME,NAME… …
#
# Reads the folder of secrets from stdin as a tar archive in base64, and prints it in the same form, with new certificates for
# every node. This runs on a node, because the control machine may be unable to run millrace. The files exist only in /run.
set -euo pipefail
umask 077
folder=$(mktemp -d /run/millrace-secrets-XXXXXX)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
base64 --decode | tar --extract --no-same-owner

quorum=$1
shift
all_names=$(IFS=,; echo "${*#*=}")
for node; do
  id=${node%=*} names=${node#*=}
  if [ ! -e ca.pem ]; then
    millrace init --secure --dir . --node-id "$id" --host "$names" --quorum "$quorum"
    millrace certificate allow --dir . --host "$all_names"
  elif [ ! -e "node-$id" ]; then
    millrace init --secure --dir "node-$id" --from . --node-id "$id" --host "$names"
  else
    millrace certificate renew --dir "node-$id" --from . --host "$names"
  fi
done >/dev/null

# init leaves what a node would need to run in place.
rm -rf data node-*/data node.pem peer.pem initial-users.json
tar --create . | base64
