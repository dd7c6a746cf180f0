"""A software authenticator with one passkey. Options and credentials are JSON texts, as in WebAuthn Level 3."""
import json
import os

from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from fido2.cose import ES256
from fido2.utils import sha256, websafe_decode, websafe_encode
from fido2.webauthn import AttestationObject, AttestedCredentialData, AuthenticatorData, CollectedClientData

FLAG = AuthenticatorData.FLAG


class Authenticator:
    def __init__(self, origin):
        self.origin = origin
        self.id = os.urandom(32)
        self.key = ec.generate_private_key(ec.SECP256R1())

    def create(self, options):
        options = json.loads(options)
        self.user = websafe_decode(options["user"]["id"])
        credential = AttestedCredentialData.create(bytes(16), self.id, ES256.from_cryptography_key(self.key.public_key()))
        data = AuthenticatorData.create(sha256(options["rp"]["id"].encode()), FLAG.UP | FLAG.UV | FLAG.AT, 0, credential)
        client = CollectedClientData.create("webauthn.create", options["challenge"], self.origin)
        return self.credential(clientDataJSON=client, attestationObject=AttestationObject.create("none", data, {}))

    def get(self, options):
        options = json.loads(options)
        data = AuthenticatorData.create(sha256(options["rpId"].encode()), FLAG.UP | FLAG.UV, 0)
        client = CollectedClientData.create("webauthn.get", options["challenge"], self.origin)
        signature = self.key.sign(data + client.hash, ec.ECDSA(hashes.SHA256()))
        return self.credential(clientDataJSON=client, authenticatorData=data, signature=signature, userHandle=self.user)

    def credential(self, **response):
        response = {name: websafe_encode(value) for name, value in response.items()}
        name = websafe_encode(self.id)
        return json.dumps({"id": name, "rawId": name, "type": "public-key", "response": response})
