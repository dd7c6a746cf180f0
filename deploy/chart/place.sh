# The init container: place.sh [SERVICE], with the name of the headless Service unless YIN_JOIN names other nodes. It
# ends when the node may start. Until then, the volume is free for commands that need a stopped node.
# shellcheck shell=bash

# Exists from the moment that the volume is found empty until the node may start. If a command has filled the volume
# meanwhile, the data is that of a new cluster, and deploy/kubernetes.sh removes this file.
new=/var/lib/yin/new

has_files() { [ -e "$YIN_DATA/identity.json" ] || [ -e "$YIN_DATA/state" ] || [ -e "$YIN_DATA/restoring" ]; }

# Prints why the node must not start yet.
obstacle() {
    if [ -e "/run/yin/hold/$POD_NAME" ]; then
        echo "This pod is held for maintenance. Delete the ConfigMap that names it."
    elif [ ! -e "$new" ]; then
        return 0
    elif has_files; then
        echo "This pod is getting the data of a new cluster. Once that is complete, run deploy/kubernetes.sh."
    elif [ ! -s "$YIN_TOKEN_FILE" ]; then
        echo "This pod has no data and no join token. deploy/kubernetes.sh creates an empty site. To restore a backup, see docs/guides/kubernetes.md first."
    elif [ $# -gt 0 ] && [ -z "$(ready_pods "$1")" ]; then
        echo "This pod has no data, and no voter is ready to admit it. If most volumes are lost, see docs/guides/kubernetes.md."
    fi
}

rm -rf /var/lib/yin/tmp
mkdir /var/lib/yin/tmp
has_files || touch "$new"
reported=
while reason=$(obstacle "$@") && [ -n "$reason" ]; do
    [ "$reason" = "$reported" ] || echo "$reason"
    reported=$reason
    sleep 1
done
rm -f "$new"
