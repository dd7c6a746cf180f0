# The init container: place.sh VOTER..., each as HOST:PORT. It ends when the node may start. Until then, the volume is
# free for commands that need a stopped node, such as `yin restore`.
# shellcheck shell=bash

# Exists from the moment that the volume is found empty until the node may start. If a command has filled the volume
# meanwhile, the data is that of a new cluster, and deploy/kubernetes.sh removes this file.
new=/var/lib/yin/new

is_cluster_ready() {
    local voter
    for voter; do
        if responds "$voter" /readyz; then return; fi
    done
    # The chart knows no voters if YIN_JOIN names others.
    [ $# -eq 0 ]
}

# Prints why the node must not start yet.
obstacle() {
    if [ -e "/run/yin/hold/$POD_NAME" ]; then
        echo "This pod is held for maintenance. Delete the ConfigMap that names it."
    elif [ ! -e "$new" ]; then
        return 0
    elif [ -e "$YIN_DATA/identity.json" ] || [ -e "$YIN_DATA/restoring" ]; then
        echo "This pod is getting the data of a new cluster. Once that is complete, run deploy/kubernetes.sh."
    elif [ ! -s "$YIN_TOKEN_FILE" ]; then
        echo "This pod has no data and no join token. For a new cluster, run deploy/kubernetes.sh."
    elif ! is_cluster_ready "$@"; then
        echo "This pod has no data, and no voter is ready to admit it. If most volumes are lost, see docs/guides/kubernetes.md."
    fi
}

rm -rf /var/lib/yin/tmp
mkdir /var/lib/yin/tmp
[ -e "$YIN_DATA/identity.json" ] || touch "$new"
reported=
while reason=$(obstacle "$@") && [ -n "$reason" ]; do
    [ "$reason" = "$reported" ] || echo "$reason"
    reported=$reason
    sleep 1
done
rm -f "$new"
