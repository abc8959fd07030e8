"""Certificates and tokens for cases, made by another library than the server's."""

import base64
import datetime
import ipaddress
import json
import time

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, padding, rsa

PEM = serialization.Encoding.PEM
ISSUER, AUDIENCE = "https://issuer.example.com", "chronik"
VERSION_3, ECDSA_WITH_SHA256 = bytes.fromhex("a003020102"), bytes.fromhex("300a06082a8648ce3d040302")


def der(tag, contents):
    digits = len(contents).to_bytes((len(contents).bit_length() + 7) // 8, "big")
    return bytes([tag]) + (digits if len(contents) < 128 else bytes([128 + len(digits)]) + digits) + contents


def day(offset):
    return datetime.datetime.now(datetime.UTC) + datetime.timedelta(days=offset)


def write_private(path, content):
    path.touch(0o600)
    path.write_bytes(content)
    return path


class Authority:
    """A certificate authority in `directory`, with `ca_file` and `crl_file`."""

    def __init__(self, directory):
        directory.mkdir(parents=True)
        self.directory, self.ca_file, self.crl_file = directory, directory / "ca.crt", directory / "ca.crl"
        self.key, self.name = ec.generate_private_key(ec.SECP256R1()), x509.Name.from_rfc4514_string("CN=Test CA")
        self.ca_file.write_bytes(self._sign(self.name, self.key, (-9, 9), x509.BasicConstraints(True, None)))
        self.revoke()

    def issue(self, name, subject=None, days=(-1, 2), key=None, purpose=None):
        """Returns a file with a key and its certificate for loopback. The subject is CN=name by default."""
        key = key or ec.generate_private_key(ec.SECP256R1())
        hosts = [x509.DNSName("localhost"), x509.IPAddress(ipaddress.ip_address("127.0.0.1"))]
        extensions = [x509.SubjectAlternativeName(hosts), *([x509.ExtendedKeyUsage([purpose])] if purpose else [])]
        certificate = self._sign(x509.Name.from_rfc4514_string(subject or f"CN={name}"), key, days, *extensions)
        private = key.private_bytes(PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
        return write_private(self.directory / f"{name}.pem", private + certificate)

    def issue_version_1(self, name):
        """Like `issue`, for a certificate without extensions as OpenSSL before 3.2 makes it. The library writes none."""
        key = ec.generate_private_key(ec.SECP256R1())
        model = x509.load_pem_x509_certificate(self._sign(x509.Name.from_rfc4514_string(f"CN={name}"), key, (-1, 2)))
        signed = der(0x30, model.tbs_certificate_bytes.split(VERSION_3, 1)[1])
        signature = der(3, b"\0" + self.key.sign(signed, ec.ECDSA(hashes.SHA256())))
        certificate = x509.load_der_x509_certificate(der(0x30, signed + ECDSA_WITH_SHA256 + signature))
        private = key.private_bytes(PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
        return write_private(self.directory / f"{name}.pem", private + certificate.public_bytes(PEM))

    def revoke(self, *files):
        """Writes the revocation list with exactly these certificates."""
        builder = x509.CertificateRevocationListBuilder(self.name, day(-1), day(9))
        for file in files:
            serial = x509.load_pem_x509_certificate(file.read_bytes()).serial_number
            builder = builder.add_revoked_certificate(x509.RevokedCertificateBuilder(serial, day(-1)).build())
        signed = builder.add_extension(x509.CRLNumber(1), False).sign(self.key, hashes.SHA256())
        self.crl_file.write_bytes(signed.public_bytes(PEM))

    def _sign(self, subject, key, days, *extensions):
        builder = x509.CertificateBuilder().issuer_name(self.name).subject_name(subject).public_key(key.public_key())
        builder = builder.serial_number(x509.random_serial_number())
        builder = builder.not_valid_before(day(days[0])).not_valid_after(day(days[1]))
        for extension in extensions:
            builder = builder.add_extension(extension, isinstance(extension, x509.BasicConstraints))
        return builder.sign(self.key, hashes.SHA256()).public_bytes(PEM)


def base64url(raw):
    return base64.urlsafe_b64encode(raw).rstrip(b"=").decode()


class TokenIssuer:
    """An identity provider with one RSA key."""

    def __init__(self, key_id="first"):
        self.key_id, self.key = key_id, rsa.generate_private_key(65537, 2048)

    def jwks(self):
        modulus = base64url(self.key.public_key().public_numbers().n.to_bytes(256, "big"))
        return json.dumps({"keys": [{"kty": "RSA", "kid": self.key_id, "use": "sig", "n": modulus, "e": "AQAB"}]})

    def token(self, user, lifetime_s=600, algorithm="RS256", sign=None, **claims):
        """A claim with the value None is left out."""
        now = int(time.time())
        claims = {"sub": user, "iss": ISSUER, "aud": AUDIENCE, "iat": now, "exp": now + lifetime_s, **claims}
        claims = {name: value for name, value in claims.items() if value is not None}
        signed = ".".join(base64url(json.dumps(part).encode()) for part in ({"alg": algorithm, "kid": self.key_id}, claims))
        sign = sign or (lambda raw: self.key.sign(raw, padding.PKCS1v15(), hashes.SHA256()))
        return f"{signed}.{base64url(sign(signed.encode()))}"
