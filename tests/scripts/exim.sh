#!/usr/bin/env bash
# Runs Debian's Exim on 127.0.0.1:PORT, without installing it. Needs root.
#
#   tests/scripts/exim.sh DIR PORT NEXT_PORT
#
# It demands STARTTLS, for which it creates DIR/certificate.pem, and the login yin:mail-secret. It relays all mail to
# 127.0.0.1:NEXT_PORT. Its user and its queue exist only in its own namespaces.
set -euo pipefail

source "$(dirname "${BASH_SOURCE[0]}")/../../deploy/env.sh"

tools=$YIN_CACHE/tools/exim
if [ "$$" -ne 1 ]; then
    if [ ! -e "$tools/done" ]; then
        mkdir -p "$tools"
        # The libraries that are not installed come with it.
        apt-get install --simulate --no-install-recommends exim4-daemon-light |
            awk '$1 == "Inst" && $2 ~ /^lib/ { print $2 }' | (cd "$tools" && xargs apt-get download exim4-daemon-light)
        for package in "$tools"/*.deb; do dpkg --extract "$package" "$tools"; done
        touch "$tools/done"
    fi
    exec unshare --mount --pid --kill-child "$0" "$@"
fi

mount -t tmpfs -o mode=755 tmpfs /run
cd /run
mkdir lib spool
cp "$tools/usr/sbin/exim4" .
find "$tools" -name 'lib*.so*' -exec cp {} lib \;
printf '%s\n' root:x:0:0::/root:/bin/sh Debian-exim:x:9001:9001::/run/spool:/bin/false >passwd
printf '%s\n' root:x:0: Debian-exim:x:9001: >group
mount --bind passwd /etc/passwd
mount --bind group /etc/group
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -subj /CN=localhost \
    -addext subjectAltName=DNS:localhost -addext basicConstraints=CA:FALSE -keyout key.pem -out certificate.pem
cp certificate.pem "$1"
chown 9001 key.pem spool
cat >exim.conf <<EOF
primary_hostname = relay.example
exim_path = /run/exim4
spool_directory = /run/spool
log_file_path = /run/spool/%slog
keep_environment = LD_LIBRARY_PATH
deliver_drop_privilege
tls_certificate = /run/certificate.pem
tls_privatekey = /run/key.pem
acl_smtp_rcpt = accept authenticated = *
begin routers
next:
  driver = manualroute
  route_list = * 127.0.0.1::$3
  self = send
  transport = plain
begin transports
plain:
  driver = smtp
begin authenticators
PLAIN:
  driver = plaintext
  server_advertise_condition = \${if def:tls_in_cipher}
  server_prompts = :
  server_condition = \${if eq{\$auth2:\$auth3}{yin:mail-secret}}
EOF
# The shell stays the first process, because a change of user would end the effect of --kill-child.
LD_LIBRARY_PATH=/run/lib ./exim4 -C /run/exim.conf -bdf -oX "127.0.0.1.$2" &
wait
