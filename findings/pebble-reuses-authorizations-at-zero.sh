#!/usr/bin/env bash
# Pebble 2.10.3 with PEBBLE_AUTHZREUSE=0 logs that it reuses authorizations "0% of the time", and still reuses them
# for about one order in a hundred: it creates a new one only if rand.Intn(100) > 0.
#
# Expected: every new order is pending, and needs a challenge.
# Why it matters: a test of challenges that sets this variable fails in 1% of its runs.
#
# Seen on 2026-12-27. Needs Go, OpenSSL and Python 3.
set -euo pipefail

work=$(mktemp -d)
pebble=
trap '[ -z "$pebble" ] || kill "$pebble"; rm -rf "$work"' EXIT
cd "$work"
CGO_ENABLED=0 GOBIN=$work go install -gcflags='all=-N -l -dwarf=false' \
    github.com/letsencrypt/pebble/v2/cmd/pebble@v2.10.3
python3 -m venv python
python/bin/pip install --quiet acme==4.0.0 >&2
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key.pem -out cert.pem -subj /CN=test \
    -addext subjectAltName=IP:127.0.0.1 2>/dev/null
port=$(python3 -c 'import socket; s = socket.socket(); s.bind(("127.0.0.1", 0)); print(s.getsockname()[1])')
echo '{"pebble": {"listenAddress": "127.0.0.1:'"$port"'", "certificate": "cert.pem", "privateKey": "key.pem",
    "keyAlgorithm": "ecdsa", "profiles": {"default": {"validityPeriod": 86400}}}}' >config.json
PEBBLE_AUTHZREUSE=0 PEBBLE_VA_ALWAYS_VALID=1 PEBBLE_VA_NOSLEEP=1 PEBBLE_WFE_NONCEREJECT=0 \
    ./pebble -config config.json >log 2>&1 &
pebble=$!
timeout 60 sh -c 'until grep -q "ACME directory available" log; do sleep 0.2; done; sleep 1'

reused=$(NO_PROXY=127.0.0.1 timeout 600 python/bin/python - "$port" <<'PYTHON'
import sys, time
import josepy
from acme import challenges, client, messages
from cryptography.hazmat.primitives.asymmetric import ec

key = josepy.JWKEC(key=ec.generate_private_key(ec.SECP256R1()))
net = client.ClientNetwork(key, alg=josepy.ES256, verify_ssl="cert.pem")
acme = client.ClientV2(client.ClientV2.get_directory(f"https://127.0.0.1:{sys.argv[1]}/dir", net), net)
acme.new_account(messages.NewRegistration.from_data(terms_of_service_agreed=True))
post = lambda url, body: net.post(url, body, new_nonce_url=acme.directory["newNonce"]).json()
new = messages.NewOrder(identifiers=[messages.Identifier(typ=messages.IDENTIFIER_FQDN, value="a.example")])

first = post(acme.directory["newOrder"], new)["authorizations"][0]
post(post(first, None)["challenges"][0]["url"], challenges.HTTP01Response())
while post(first, None)["status"] != "valid":
    time.sleep(0.1)
print(sum(post(acme.directory["newOrder"], new)["authorizations"] == [first] for _ in range(1000)))
PYTHON
)
grep -o 'authz reuse .*' log
echo "$reused of 1000 orders reused the authorization"
if [ "$reused" -gt 0 ] && [ "$reused" -lt 40 ]; then
    echo "as found"
else
    echo "this has changed" >&2
    exit 1
fi
